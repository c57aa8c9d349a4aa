/** Goal: the limits for clients apply as soon as they are changed with broker configs. Method: requests to simulated agents. */
import { assert, it } from "vitest"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { ACCEPT } from "#core/groups/shares/acknowledgements.ts"
import { TOPIC } from "../database-outage/scripted-cluster.ts"
import { GROUP, JobQueue } from "./job-queue.ts"

it("applies changed limits without a restart", () => {
  const queue = new JobQueue()
  const alter = (resourceType, resourceName, values) => {
    const configs = Object.entries(values).map(([name, value]) => ({ name, value: String(value), configOperation: 0 }))
    const body = { resources: [{ resourceType, resourceName, configs }], validateOnly: false }
    return errorName(queue.request(IncrementalAlterConfigs, 1, body).responses[0].errorCode)
  }
  const setLimits = (values) => {
    assert.equal(alter(RESOURCE_TYPES.broker, "", values), "NONE")
    queue.script.run(200)
  }
  const join = () => {
    const protocols = [{ name: "range", metadata: Buffer.alloc(0) }]
    const timeouts = { sessionTimeoutMs: 3_600_000, rebalanceTimeoutMs: 1_000 }
    const body = { groupId: "classic", memberId: "", protocolType: "consumer", protocols, ...timeouts }
    return errorName(queue.request(JoinGroup, 4, body).errorCode)
  }
  const commit = () => {
    const partitions = [{ partitionIndex: 0, committedOffset: 0, committedMetadata: "x".repeat(5_000) }]
    const body = { groupId: "g", generationIdOrMemberEpoch: -1, memberId: "", topics: [{ name: TOPIC, partitions }] }
    return errorName(queue.request(OffsetCommit, 8, body).topics[0].partitions[0].errorCode)
  }
  const lengthenLocks = () => alter(RESOURCE_TYPES.group, GROUP, { "share.record.lock.duration.ms": 900_000 })
  const partitionsOf = (name) =>
    queue.request(Metadata, 9, { topics: [{ name }], allowAutoTopicCreation: true }).topics[0].partitions.length

  assert.deepEqual(
    [join(), commit(), lengthenLocks()],
    ["INVALID_SESSION_TIMEOUT", "OFFSET_METADATA_TOO_LARGE", "INVALID_CONFIG"]
  )
  setLimits({
    "group.max.session.timeout.ms": 3_600_000,
    "offset.metadata.max.bytes": 5_000,
    "group.share.max.record.lock.duration.ms": 900_000,
    "group.share.heartbeat.interval.ms": 700,
    "group.share.max.share.sessions": 1,
    "auto.create.topics.enable": "TRUE",
    "num.partitions": 3,
    "delete.topic.enable": false
  })
  assert.deepEqual([join(), commit(), lengthenLocks()], ["MEMBER_ID_REQUIRED", "NONE", "NONE"])
  assert.equal(partitionsOf("created"), 3)
  const [deleted] = queue.request(DeleteTopics, 5, { topicNames: ["created"], timeoutMs: 5_000 }).responses
  assert.equal(errorName(deleted.errorCode), "TOPIC_DELETION_DISABLED")
  setLimits({ "auto.create.topics.enable": false })
  assert.equal(partitionsOf("missing"), 0)

  const [first, second, third] = [queue.join(0), queue.join(2), queue.join(0)]
  assert.equal(first.heartbeat().heartbeatIntervalMs, 700)
  queue.add(2)
  assert.deepEqual([first.fetch(), second.fetch(), third.fetch()], ["0-1#1", "", "SHARE_SESSION_LIMIT_REACHED"])
  assert.equal(first.acknowledge([0, 1, ACCEPT]), "NONE")
})
