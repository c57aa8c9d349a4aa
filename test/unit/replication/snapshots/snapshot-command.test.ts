/**
 * Goal: `meridian snapshot` is safe to repeat, explains why it fails, and leaves nothing behind if its agent or the
 * sequencer dies. Method: the command's handler on agents that share a log in memory, in virtual time.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { type CommandArguments } from "#core/server/cluster-commands.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { snapshotHandlers } from "#replication/snapshots/snapshot-command.ts"
import { listText, rangesText, sparkOptionsOf, timedOutText } from "../../../../bin/commands/snapshot/snapshot.ts"
import { runCommand } from "../../../support/cluster-commands.ts"
import { withLimits } from "../../../support/limits.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { profileWith } from "../../../samples/profiles.ts"
import { advanceUntil } from "../../../support/until.ts"
import { batchOf, commitOf, createTopicOf, runOf } from "../../log/log-builders.ts"
import { agentOf, inTime, makeWorld, setClock } from "../../log/log-harness.ts"
import { ProducerDriver } from "../../log/features/transactions/transaction-driver.ts"

/** Starts a sequencer and a second agent, which gets the commands. The topic "orders" has five records. */
const start = Effect.fnUntraced(function* (retentionCheckMs = 500) {
  yield* setClock
  yield* withLimits({ retentionCheckMs, clockSteadyMs: 1_000, logClockReadMs: 400, formatCheckMs: 50 })
  const world = yield* makeWorld
  const options = { formatUpgradeDelayMs: 0, profile: profileWith() }
  const sequencer = yield* inTime(agentOf(world, options))
  const { log } = yield* inTime(agentOf(world, options))
  for (const [index, name] of ["orders", "payments"].entries())
    yield* inTime(log.submit(createTopicOf(name, index + 1)))
  yield* inTime(log.submit(commitOf(2_000_000, [runOf([batchOf({ offsetCount: 5 })])])))
  const handlers = yield* snapshotHandlers.pipe(
    Effect.provideService(CommitLog, log),
    Effect.provideService(MetadataStore, world.store)
  )
  const send = (args: CommandArguments) =>
    runCommand(handlers, "snapshot", args).pipe(
      Effect.catch(({ reason, message }) => Effect.succeed(`${reason}: ${message}`)),
      Effect.provide(new LogCollector().layer)
    )
  const createArguments = { action: "create", name: "daily", topics: ["orders"] }
  /** Opens a transaction that has records in "orders". */
  const stall = Effect.gen(function* () {
    const producer = new ProducerDriver(log.state as MutableLogState, 2, "stalled")
    yield* inTime(log.submit(producer.commands.init()))
    yield* inTime(log.submit(producer.commands.produce(0) as never))
    return producer
  })
  return {
    world,
    sequencer,
    log,
    stall,
    run: (args: CommandArguments) => inTime(send(args)),
    create: (changes: CommandArguments = {}) => send({ ...createArguments, ...changes })
  }
})

describe("the cluster command snapshot", () => {
  it.effect("creates, lists, shows and deletes a snapshot, and can repeat each step", () =>
    Effect.gen(function* () {
      const { log, run, create } = yield* start()
      assert.include(yield* inTime(create()), { outcome: "taken" })
      yield* inTime(log.submit(commitOf(2_000_001, [runOf([batchOf()])])))
      const shown = yield* run({ action: "show", name: "daily" })
      assert.deepNestedInclude(shown, { "topics[0].partitions[0]": { partition: 0, startOffset: 0, endOffset: 5 } })
      assert.deepEqual<unknown>(yield* inTime(create()), { outcome: "existed", snapshot: shown })
      assert.include(yield* inTime(create({ topics: ["*s"] })), "already exists with other topics")
      assert.include(yield* inTime(create({ topics: ["or*", "orders"] })), { outcome: "existed" })
      assert.nestedInclude(yield* run({ action: "list" }), { "snapshots[0].partitionCount": 2 })
      for (const existed of [true, false])
        assert.deepEqual(yield* run({ action: "delete", name: "daily" }), { existed })
      assert.include(yield* run({ action: "show", name: "daily" }), 'invalid: there is no snapshot "daily"')
    })
  )

  it.effect("replaces an expired snapshot that the sequencer has not deleted yet", () =>
    Effect.gen(function* () {
      const { log, create } = yield* start(300_000)
      yield* inTime(create({ ttlMs: 1_000 }))
      yield* inTime(log.submit(commitOf(2_000_001, [runOf([batchOf({ offsetCount: 1 })])])))
      yield* TestClock.adjust(1_500)
      assert.lengthOf(log.state.snapshots.taken, 1)
      const created = yield* inTime(create())
      assert.nestedInclude(created, { outcome: "taken", "snapshot.topics[0].partitions[0].endOffset": 6 })
    })
  )

  it.effect("does not return the snapshot of a periodic job's previous run, which is about to expire", () =>
    Effect.gen(function* () {
      const { create } = yield* start()
      yield* inTime(create({ ttlMs: 8_000 }))
      assert.include(yield* inTime(create({ ttlMs: 8_000 })), { outcome: "existed" })
      yield* TestClock.adjust(4_500)
      assert.include(yield* inTime(create({ ttlMs: 8_000 })), "expires in less than half of --ttl")
    })
  )

  it.effect("names the argument that is wrong", () =>
    Effect.gen(function* () {
      const { create } = yield* start()
      for (const [changes, expected] of [
        [{ action: "drop" }, "action:"],
        [{ name: "two words" }, "name:"],
        [{ name: "x".repeat(101) }, "name:"],
        [{ topics: [] }, "topics:"],
        [{ topics: ["orders", 7] }, "topics.1:"],
        [{ topics: ["order"] }, '--topic: there is no topic "order"'],
        [{ ttlMs: 31 * 86_400_000 }, "ttlMs:"],
        [{ waitMs: 0.5 }, "waitMs:"]
      ] as const) {
        assert.include(yield* inTime(create(changes)), `invalid: ${expected}`)
      }
    })
  )

  it.effect("waits for an open transaction, and then for another caller's snapshot", () =>
    Effect.gen(function* () {
      const { log, create, stall } = yield* start()
      const producer = yield* stall
      const callers = yield* Effect.forkChild(
        Effect.all([create(), create(), create({ name: "other" })], { concurrency: "unbounded" })
      )
      yield* TestClock.adjust(1_000)
      assert.isEmpty(log.state.snapshots.taken)
      yield* inTime(log.submit(producer.commands.end("committed")))
      for (const created of yield* inTime(Fiber.join(callers))) assert.include(created, { outcome: "taken" })
      const ends = log.state.snapshots.taken.map(({ name, topics }) => `${name} ${topics[0]!.endOffsets[0]}`)
      assert.deepEqual(ends, [
        `daily ${log.state.topicByName("orders")!.partitions[0]!.highWatermark}`,
        ends[0]!.replace("daily", "other")
      ])
    })
  )

  it.effect("names the transactional id that does not end in time", () =>
    Effect.gen(function* () {
      const { log, create, stall } = yield* start()
      yield* stall
      assert.deepInclude(yield* inTime(create({ waitMs: 300 })), {
        outcome: "timed-out",
        transactionalIds: ["stalled"]
      })
      assert.isUndefined(log.state.snapshots.pending)
    })
  )

  it.effect("leaves no pending snapshot if the command ends early and the sequencer dies", () =>
    Effect.gen(function* () {
      const { world, sequencer, log, create, stall } = yield* start()
      yield* stall
      const command = yield* Effect.forkChild(create())
      yield* advanceUntil("the snapshot is pending", () => log.state.snapshots.pending !== undefined)
      yield* Fiber.interrupt(command)
      world.peers.set(sequencer.name, "gone")
      yield* advanceUntil("the snapshot is abandoned", () => log.state.snapshots.pending === undefined)
      assert.isEmpty(log.state.snapshots.taken)
    })
  )

  it.effect("leaves a snapshot to the sequencer, which deletes it after its expiry", () =>
    Effect.gen(function* () {
      const { log, create } = yield* start()
      yield* inTime(create({ ttlMs: 3_000 }))
      const { expiresAtMs } = log.state.snapshots.taken[0]!
      yield* advanceUntil("the snapshot is deleted", () => log.state.snapshots.taken.length === 0)
      assert.closeTo(log.databaseMs() - expiresAtMs, 500, 500)
    })
  )
})

describe("the output of meridian snapshot", () => {
  const head = { name: "daily", takenAt: "2026-03-01T02:00:00.125Z", expiresAt: "2026-03-02T02:00:00.125Z" }
  const ranges = {
    ...head,
    topics: [
      { topic: "__proto__", isMirror: true, partitions: [{ partition: 0, startOffset: 0, endOffset: 0 }] },
      {
        topic: "orders",
        isMirror: false,
        partitions: [
          { partition: 0, startOffset: 3, endOffset: 10 },
          { partition: 1, startOffset: 0, endOffset: 7 }
        ]
      }
    ]
  }

  it("has the options of Spark's Kafka source", () =>
    assert.deepEqual(sparkOptionsOf(ranges), {
      assign: '{"__proto__":[0],"orders":[0,1]}',
      startingOffsets: '{"__proto__":{"0":0},"orders":{"0":3,"1":0}}',
      endingOffsets: '{"__proto__":{"0":0},"orders":{"0":10,"1":7}}',
      "kafka.isolation.level": "read_committed"
    }))

  it("shows the ranges, and warns about a mirror topic", () => {
    assert.match(rangesText(ranges), /taken at 2026-03-01T02:00:00Z.*\n__proto__ is or was a mirror topic/)
    assert.match(rangesText(ranges), /orders +0 +3 +10\n/)
  })

  it("shortens long lists of topics and of transactions", () => {
    assert.include(listText([{ ...head, topics: ["a", "b", "c", "d", "e"], partitionCount: 5 }]), "a, b, c and 2 more")
    const waitedFor = { transactionCount: 12, transactionalIds: ["a", "b"], compactedTopics: [] }
    assert.include(timedOutText("daily", waitedFor), "because 12 transactions did not end (a, b and 10 more)")
  })
})
