/**
 * Goal: an operator's change is in the archive when its response arrives, it still works while the buckets are down, and
 * the regular requests of applications never wait for the archive.
 * Method: agents on real sockets and a stepped clock. The archive's PUTs are slow or hang, and the client uses an agent
 * that is not the sequencer.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { type LogState } from "#core/log/state/log-state.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { DeleteAcls } from "#core/protocol/api/31-delete-acls.ts"
import { AlterConfigs } from "#core/protocol/api/33-alter-configs.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { AlterUserScramCredentials } from "#core/protocol/api/51-alter-user-scram-credentials.ts"
import { DeleteShareGroupOffsets } from "#core/protocol/api/92-delete-share-group-offsets.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { ARCHIVE_PREFIX } from "#replication/archive/layout.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { type Fault } from "../../fakes/faulty-object-store.ts"
import { steppedClock } from "../../support/stepped-clock.ts"
import { startCluster } from "../cluster.ts"
import { connected } from "../connected-clients.ts"
import { type KafkaClient } from "../kafka-client.ts"
import { clusterCommand, configureTopic, produce } from "../requests.ts"
import { fetchShare, startShareGroup } from "../share-requests.ts"
import { readArchive, untilArchived } from "./archived-cluster.ts"

const SETTINGS = { "acl.mode": "enforce", "super.users": "User:ANONYMOUS", "auto.create.topics.enable": true }

const start = Effect.fnUntraced(function* (fault: Fault) {
  const nowMs = yield* steppedClock
  const { agents, stores, faults } = yield* startCluster({ settings: SETTINGS })
  yield* untilArchived(stores)
  for (const plan of faults.values()) plan.add({ operation: "put", keyPrefix: ARCHIVE_PREFIX, fault })
  yield* Effect.addFinalizer(() => Effect.sync(() => faults.forEach((plan) => plan.clear())))
  const { port, log } = agents[2]!
  const client = yield* connected(port)
  /** Returns how long the request took. */
  const time = (request: (client: KafkaClient) => Promise<unknown>) =>
    Effect.promise(async () => {
      const startMs = nowMs()
      await request(client)
      return nowMs() - startMs
    })
  return { time, stores, state: log.state }
})

const produceOne = (client: KafkaClient): Promise<number> =>
  produce(client, "a", { records: [{ key: null, value: Buffer.from("x") }], timestampMs: Date.now() })

const ACL = { operation: 3, permissionType: 3 }

const CHANGES: Readonly<Record<string, (client: KafkaClient, state: LogState) => Promise<unknown>>> = {
  CreateTopics: (client) => client.createTopic("a"),
  CreatePartitions: (client) =>
    client.request(CreatePartitions, 3, {
      topics: [{ name: "a", count: 2, assignments: null }],
      timeoutMs: 30_000,
      validateOnly: false
    }),
  IncrementalAlterConfigs: (client) => configureTopic(client, "a", { "retention.ms": 3_600_000 }),
  AlterConfigs: (client) =>
    client.request(AlterConfigs, 2, {
      resources: [{ resourceType: 2, resourceName: "a", configs: [] }],
      validateOnly: false
    }),
  DeleteRecords: async (client) => {
    await produceOne(client)
    await client.request(DeleteRecords, 2, {
      topics: [{ name: "a", partitions: [{ partitionIndex: 0, offset: 1 }] }],
      timeoutMs: 30_000
    })
  },
  AlterShareGroupOffsets: (client) => startShareGroup(client, "a"),
  DeleteShareGroupOffsets: (client) =>
    client.request(DeleteShareGroupOffsets, 0, { groupId: "workers", topics: [{ topicName: "a" }] }),
  "the first fetch of a share group": (client, state) => fetchShare(client, state.topicByName("a")!.topicId, 0, 0),
  CreateAcls: (client) =>
    client.request(CreateAcls, 3, {
      creations: [{ resourceType: 2, resourceName: "a", principal: "User:ann", host: "*", ...ACL }]
    }),
  DeleteAcls: (client) =>
    client.request(DeleteAcls, 3, {
      filters: [{ resourceTypeFilter: 2, resourceNameFilter: "a", principalFilter: null, hostFilter: null, ...ACL }]
    }),
  AlterClientQuotas: (client) =>
    client.request(AlterClientQuotas, 1, {
      entries: [
        {
          entity: [{ entityType: "user", entityName: "ann" }],
          ops: [{ key: "producer_byte_rate", value: 1_000, remove: false }]
        }
      ],
      validateOnly: false
    }),
  AlterUserScramCredentials: (client) =>
    client.request(AlterUserScramCredentials, 0, {
      deletions: [],
      upsertions: [
        { name: "ann", mechanism: 1, iterations: 4_096, salt: Buffer.alloc(16, 1), saltedPassword: Buffer.alloc(32, 2) }
      ]
    }),
  "a cluster command": (client) =>
    clusterCommand(client, "store-users", {
      users: [{ user: "ann", credentials: [] }],
      replaces: true,
      isDryRun: false
    }),
  DeleteTopics: (client) => client.deleteTopic("a")
}

describe("the wait for the archive", () => {
  it.effect("ends with each kind of change in the archive", () =>
    Effect.gen(function* () {
      const { time, stores, state } = yield* start({ kind: "delay", ms: 300 })
      for (const [name, change] of Object.entries(CHANGES)) {
        const seqBefore = state.seq
        assert.isBelow(yield* time((client) => change(client, state)), archiveLimits.changeWaitMs, name)
        const { seq } = state
        assert.isAbove(seq, seqBefore, `${name} changes the log`)
        assert.isAtLeast((yield* readArchive(stores))!.state.seq, seq, name)
      }
    })
  )

  it.effect("does not delay applications, and delays only the first change while the buckets hang", () =>
    Effect.gen(function* () {
      const { time, state } = yield* start({ kind: "hang", when: "before" })
      const applicationMs = yield* time(async (client) => {
        await client.request(Metadata, 12, {
          topics: [{ name: "a", topicId: UUID_ZERO }],
          allowAutoTopicCreation: true
        })
        await produceOne(client)
        assert.strictEqual((await client.fetch("a", { offset: 0 })).highWatermark, 1)
        const topics = [{ name: "a", partitions: [{ partitionIndex: 0, committedOffset: 1, committedMetadata: null }] }]
        const committed = await client.request(OffsetCommit, 9, { groupId: "g", memberId: "", topics })
        assert.strictEqual(committed.topics[0]!.partitions[0]!.errorCode, errorCodes.NONE)
      })
      assert.isBelow(applicationMs, archiveLimits.changeWaitMs / 2)
      const firstMs = yield* time((client) => client.createTopic("b"))
      assert.closeTo(firstMs, archiveLimits.changeWaitMs, archiveLimits.changeWaitMs / 4)
      assert.isBelow(yield* time((client) => client.createTopic("c")), archiveLimits.changeWaitMs / 4)
      assert.includeMembers(
        state.topics().map(({ name }) => name),
        ["a", "b", "c"]
      )
    })
  )
})
