/**
 * Mirrors Kafka 0.11, 2.8 and 3.9, with records of each format and codec that the version supports, the broker's
 * retention, a group and an ACL. The mirror must detect a topic that was recreated during a pause, even if topics have
 * no ids.
 */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { Effect } from "effect"
import { type Admin } from "kafkajs"
import { type Cluster } from "#core/client/cluster.ts"
import { fetchGroupOffsets, listGroups } from "#core/client/admin/groups.ts"
import { deleteTopic } from "#core/client/admin/topics.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type OldVersion, oldVersions, startOldKafka } from "../../peers/apache-kafka/old-kafka.ts"
import { until } from "../../support/until.ts"
import { type Cluster as Playground, freePorts } from "../harness.ts"
import { applyMirror, askMirror, SOON_READY, untilStatus } from "./mirror-commands.ts"
import { adminOf } from "./mirror-source.ts"
import { checkRecords, clusterAt, codecsOf, readBatches, run, stepDeadlineMs, writeBatches } from "./source-reader.ts"
import { type SystemTest } from "../system-test.ts"

/** An ACL in Kafka's numeric codes. It allows the user to write to the topic with this literal name. */
const ACL = {
  resourceType: 2,
  resourceName: "format-2",
  resourcePatternType: 3,
  principal: "User:shop",
  host: "*",
  operation: 4,
  permissionType: 3
}
const topicResource = 2
const NONE_TO_LZ4 = [0, 1, 2, 3]
const ZSTD = 4

/** Maps a topic to each message format that the version can write. Kafka 3 ignores `message.format.version`. */
const formatsOf = (version: OldVersion): Readonly<Record<string, string | undefined>> =>
  version.startsWith("3.")
    ? { "format-2": undefined }
    : { "format-0": "0.9.0.1", "format-1": "0.10.2", "format-2": undefined }

const topicsOf = (version: OldVersion) =>
  Object.entries(formatsOf(version)).map(([name, format]) => ({
    name,
    configs: format === undefined ? {} : { "message.format.version": format },
    codecs: format === undefined && !version.startsWith("0.") ? [...NONE_TO_LZ4, ZSTD] : NONE_TO_LZ4
  }))

/** Commits offsets for a group without members, as Flink does, and checks that the client can read them. */
const checkGroups = Effect.fnUntraced(function* (cluster: Cluster, topic: string) {
  const groupId = "readers"
  const partitions = [{ partitionIndex: 0, committedOffset: 42, committedMetadata: "half" }]
  for (let errorCode: number | undefined; errorCode !== errorCodes.NONE; yield* Effect.sleep(100)) {
    const { from } = cluster.view()!
    const found = yield* cluster.request(from, { api: FindCoordinator, versionMax: 3, body: { key: groupId } })
    if (found.errorCode !== errorCodes.NONE) continue
    const body = { groupId, topics: [{ name: topic, partitions }] }
    const answer = yield* cluster.request(found, { api: OffsetCommit, versionMax: 8, body })
    errorCode = answer.topics[0]!.partitions[0]!.errorCode
  }
  const groups = yield* listGroups(cluster, stepDeadlineMs)
  assert.deepEqual(
    groups.map((group) => group.groupId),
    [groupId]
  )
  const offsets = yield* fetchGroupOffsets(cluster, [...groups, { ...groups[0]!, groupId: "nobody" }])
  assert.deepEqual(offsets.get(groupId), [{ topic, partition: 0, offset: 42, metadata: "half" }])
  assert.deepEqual(offsets.get("nobody"), [])
})

const propertiesOf = (version: OldVersion) => ({
  "log.retention.ms": "-1",
  "delete.topic.enable": "true",
  "auto.create.topics.enable": "false",
  "super.users": "User:ANONYMOUS",
  "authorizer.class.name": `kafka.security.${version.startsWith("0.") ? "auth.SimpleAclAuthorizer" : "authorizer.AclAuthorizer"}`
})

/** The differences that those properties and the old formats cause. */
const differencesOf = (version: OldVersion): ReadonlyArray<string> => [
  ...["auto.create.topics.enable", "log.retention.ms", "super.users"].map((name) => `broker/${name}`),
  "topic/message.format.version",
  ...(version.startsWith("0.") ? ["not-compared/quotas"] : [])
]

const at = <A, E, R>(bootstrap: string, use: (cluster: Cluster) => Effect.Effect<A, E, R>): Promise<A> =>
  run(Effect.flatMap(clusterAt(bootstrap), use))

export const mirrorsOfOld = oldVersions.map((version): SystemTest => ({
  name: `mirror: takes over from Kafka ${version}`,
  needs: ["meridian", "kafka"],
  deadlineMs: 500_000,
  run: async (context) => {
    const { dir, onEnd, say, startCluster } = context
    const kafka = await startOldKafka({
      version,
      dir: join(dir, "kafka"),
      port: await freePorts(),
      properties: propertiesOf(version)
    })
    onEnd(kafka.stop)
    const copy = await startCluster({
      settings: {
        ...SOON_READY,
        "acl.mode": "enforce",
        "allow.anonymous.http": "true",
        "super.users": "User:ANONYMOUS"
      }
    })
    const topics = await at(kafka.bootstrap, (source) =>
      Effect.forEach(topicsOf(version), (topic) =>
        Effect.map(writeBatches(source, topic, topic.codecs), (count) => ({ ...topic, count }))
      )
    )
    await at(kafka.bootstrap, (source) =>
      Effect.andThen(writeBatches(source, { name: "anew" }, [0]), checkGroups(source, "format-2"))
    )
    const [there, here] = [await adminOf(kafka.bootstrap, context), await adminOf(copy.bootstrapOfAll, context)]
    await there.createAcls({ acl: [ACL] })

    await applyMirror(copy, kafka.bootstrap, { acls: {}, accept: differencesOf(version) })
    await untilStatus(
      copy,
      "all is copied",
      (status) => status.topics.length > topics.length && status.lag?.records === 0
    )
    const verified = await askMirror(copy, "verify", "old")
    say(verified.trim().replaceAll("\n", "; "))
    await checkRecreation({ bootstrap: kafka.bootstrap, admin: there }, copy)
    await askMirror(copy, "promote", "old", "--allow-active-clients")

    for (const { name, codecs, count } of topics) {
      assert.match(verified, new RegExp(`^${name}: equal \\(${count} records`, "m"))
      const batches = await at(copy.bootstrap[0]!, (cluster) => readBatches(cluster, name, count))
      checkRecords(batches, count, name === "format-0" ? "none" : "kept")
      assert.deepEqual(codecsOf(batches), codecs)
    }
    const [positions] = await here.fetchOffsets({ groupId: "readers" })
    assert.deepEqual(positions?.partitions, [{ partition: 0, offset: "42", metadata: "half" }])
    const resources = [{ type: topicResource, name: "format-2", configNames: ["retention.ms"] }]
    const described = await here.describeConfigs({ resources, includeSynonyms: false })
    assert.equal(described.resources[0]?.configEntries[0]?.configValue, "-1")
    assert.equal((await here.describeAcls(ACL)).resources.length, 1)
  }
}))

async function checkRecreation(
  source: { readonly bootstrap: string; readonly admin: Admin },
  copy: Playground
): Promise<void> {
  await askMirror(copy, "pause", "old")
  // The command returns when the pause is in the log. Each agent stops copying when it has applied that entry.
  await untilStatus(copy, "no agent copies", ({ topics: [anew] }) => anew?.partitions[0]?.agent === undefined)
  await at(source.bootstrap, (cluster) => deleteTopic(cluster, "anew", stepDeadlineMs))
  const topics = [{ topic: "anew", numPartitions: 1, replicationFactor: 1 }]
  await until("the topic is recreated", stepDeadlineMs, () =>
    source.admin.createTopics({ topics, waitForLeaders: false })
  )
  // The records themselves must differ. A topic config such as LogAppendTime cannot be relied on here, because Kafka
  // 0.11 may still be deleting the old topic's configs, and then deletes those of the new topic.
  const count = await at(source.bootstrap, (cluster) => writeBatches(cluster, { name: "anew" }, [0, 0], 1_000))
  await askMirror(copy, "resume", "old")
  await untilStatus(copy, "the copy stops", ({ topics: [anew] }) =>
    /truncated or recreated/.test(anew?.partitions[0]?.trouble ?? "")
  )
  await assert.rejects(askMirror(copy, "promote", "old"), /mirror restart old --topic anew/)
  await askMirror(copy, "restart", "old", "--topic", "anew")
  await untilStatus(copy, "the new topic is copied", ({ topics: [anew] }) => anew?.partitions[0]?.nextOffset === count)
  await askMirror(copy, "verify", "old", "--topic", "anew")
}
