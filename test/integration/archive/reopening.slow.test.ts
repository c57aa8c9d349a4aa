/**
 * Goal: after a clean stop, no record, offset or topic is acknowledged through a database that a rebuild may have replaced.
 * Method: an agent restarts while it can write segments, but cannot read the archive.
 */
import { createServer } from "node:net"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { WRITES_ARE_HELD } from "#core/ports/write-hold.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { AlterShareGroupOffsets } from "#core/protocol/api/91-alter-share-group-offsets.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { ARCHIVE_PREFIX, claimKeyOf } from "#replication/archive/layout.ts"
import { parseMirrorDocument } from "#replication/mirror/document/mirror-document.ts"
import { mirrorConfigs, mirrorResource } from "#replication/mirror/mirrors-in-log.ts"
import { listenInScope } from "../../support/local-server.ts"
import { untilStepped } from "../../support/until.ts"
import { REGIONS } from "../cluster.ts"
import { connected } from "../connected-clients.ts"
import { createTopic } from "../region-reads.ts"
import { startFirstAgent } from "./archived-cluster.ts"

const BATCH = buildBatch({ records: [{ key: null, value: Buffer.from("order") }], timestampMs: 1_000 })

const produce = ({ agent }) =>
  Effect.flatMap(connected(agent.port), (client) =>
    Effect.promise(async () => (await client.produce("orders", BATCH)).errorCode)
  )

/** Returns the error code of an offset commit, and the error messages of a topic's creation and a share group's reset. */
const change = ({ agent }) =>
  Effect.flatMap(connected(agent.port), (client) =>
    Effect.promise(async () => {
      const partitions = [{ partitionIndex: 0, committedOffset: 1, committedMetadata: null }]
      const committed = await client.request(OffsetCommit, 9, {
        groupId: "g",
        memberId: "",
        topics: [{ name: "orders", partitions }]
      })
      const topics = [{ name: "new", numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] }]
      const created = await client.request(CreateTopics, 7, { topics, timeoutMs: 5_000 })
      const reset = await client.request(AlterShareGroupOffsets, 0, {
        groupId: "workers",
        topics: [{ topicName: "orders", partitions: [{ partitionIndex: 0, startOffset: 0 }] }]
      })
      return [committed.topics[0]!.partitions[0]!.errorCode, created.topics[0]!.errorMessage, reset.errorMessage]
    })
  )

const untilAccepted = (started) =>
  untilStepped(
    "a record is accepted",
    Effect.map(Effect.delay(produce(started), 500), (code) => code === errorCodes.NONE)
  )

const stopCleanly = Effect.gen(function* () {
  const cluster = yield* startFirstAgent
  yield* Effect.promise(() => createTopic([cluster.first.agent], "orders"))
  yield* cluster.first.stop
  const hideArchive = () => cluster.faults.add({ keyPrefix: ARCHIVE_PREFIX, fault: { kind: "bucket-vanished" } })
  return { ...cluster, hideArchive }
})

it.effect("records wait for the archive after each clean stop, but not at the start of a further agent", () =>
  Effect.gen(function* () {
    const { start, hideArchive } = yield* stopCleanly
    for (let round = 0; round < 2; round++) {
      const showToFirst = hideArchive()
      const first = yield* start(REGIONS[0])
      assert.strictEqual(yield* produce(first), errorCodes.NOT_ENOUGH_REPLICAS)
      showToFirst()
      yield* untilAccepted(first)
      const showToSecond = hideArchive()
      const second = yield* start(REGIONS[1])
      yield* untilAccepted(second)
      showToSecond()
      yield* Effect.andThen(second.stop, first.stop)
    }
  })
)

it.effect("offset commits and administrative changes wait too", () =>
  Effect.gen(function* () {
    const { start, hideArchive } = yield* stopCleanly
    const showArchive = hideArchive()
    const started = yield* start(REGIONS[0])
    assert.deepEqual(yield* change(started), [errorCodes.COORDINATOR_NOT_AVAILABLE, WRITES_ARE_HELD, WRITES_ARE_HELD])
    showArchive()
    yield* untilAccepted(started)
    assert.deepEqual(yield* change(started), [errorCodes.NONE, null, null])
  })
)

it.effect("a mirror does not connect to its source during the wait", () =>
  Effect.gen(function* () {
    const { start, hideArchive } = yield* stopCleanly
    let connections = 0
    const port = yield* listenInScope(createServer(() => connections++))
    const document = parseMirrorDocument(
      `{ name: old, source: { bootstrap: '127.0.0.1:${port}' }, topics: { include: [a] } }`
    )
    const withoutMirrors = yield* start(REGIONS[0])
    yield* changeConfigs(withoutMirrors.agent, mirrorResource("old"), () => mirrorConfigs(document, undefined))
    yield* withoutMirrors.stop
    const showArchive = hideArchive()
    yield* Effect.delay(produce(yield* start(REGIONS[0], { isRewriting: true })), 3_000)
    assert.strictEqual(connections, 0)
    showArchive()
    yield* untilStepped(
      "the mirror connects",
      Effect.sync(() => connections > 0)
    )
  })
)

it.effect("an agent of a replaced database acknowledges no record before it stops", () =>
  Effect.gen(function* () {
    const { start, hideArchive, stores, logs } = yield* stopCleanly
    for (const { store } of stores) yield* store.put(claimKeyOf(2), [Buffer.alloc(32)])
    const showArchive = hideArchive()
    assert.strictEqual(yield* produce(yield* start(REGIONS[0])), errorCodes.NOT_ENOUGH_REPLICAS)
    showArchive()
    yield* untilStepped(
      "the agent stops",
      Effect.sync(() => logs.events().includes("database.replaced"))
    )
  })
)
