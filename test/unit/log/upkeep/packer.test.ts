/**
 * Goal: inline runs reach a bucket soon and exactly once, whatever happens to the buckets or to the sequencer.
 * Method: agents with real commit logs share a database and a segment store in memory, in virtual time.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber, Latch, Layer } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { isPackId } from "#core/log/features/inline/format.ts"
import { logLimits } from "#core/log/limits.ts"
import { SequencerView } from "#core/log/sequenced-log.ts"
import * as Packer from "#core/log/upkeep/packer.ts"
import { limits } from "#core/model/limits.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { QuorumNotReached, SegmentStore } from "#core/ports/segment-store.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { withLimits } from "../../../support/limits.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { observedMetrics } from "../../bin/observed-metrics.ts"
import {
  initProducerOf,
  inlineCommitOf,
  setInlineOf,
  MARKER_BYTES,
  residentRunsOf,
  transactionOf
} from "../features/inline/inline-builders.ts"
import { batchOf, commitOf, createTopicOf, runOf, TOPIC } from "../log-builders.ts"
import {
  agentOf,
  type AgentOptions,
  entropyOf,
  inTime,
  type LogAgent,
  makeWorld,
  nowMs,
  setClock
} from "../log-harness.ts"

const INTERVAL_MS = 200

/** Records the PUTs of all agents. A PUT waits until `gate` is open, and fails while `isDown` is set. */
const makeBuckets = () => {
  const buckets = {
    puts: [] as Array<string>,
    repeated: new Set<string>(),
    gate: Latch.makeUnsafe(true),
    isDown: false,
    ageMs: 0
  }
  const store = SegmentStore.of({
    write: Effect.fnUntraced(function* ({ segmentId }, _chunks, options) {
      if (options?.mayExist === true) buckets.repeated.add(segmentId)
      buckets.puts.push(segmentId)
      yield* buckets.gate.await
      if (buckets.isDown) return yield* new QuorumNotReached({ segmentId, needed: 2, acked: [], failures: ["down"] })
      return { ackedBuckets: ["east", "west"] }
    }),
    read: () => Effect.die("the packer reads nothing")
  })
  return { buckets, store }
}

/** Starts two agents with packers. The first one is the sequencer. */
const startCluster = Effect.fnUntraced(function* (options: AgentOptions = {}) {
  yield* setClock
  yield* withLimits({ packIntervalMs: INTERVAL_MS, packRetryMs: INTERVAL_MS })
  const world = yield* makeWorld
  const { buckets, store } = makeBuckets()
  const logs = new LogCollector()
  const startAgent = Effect.gen(function* () {
    const agent = yield* agentOf(world, { ...options, formatUpgradeDelayMs: 10 })
    const { metrics, observed } = observedMetrics()
    const services = Layer.mergeAll(
      Layer.succeed(CommitLog, { ...agent.log, nowMs: () => agent.log.nowMs() - buckets.ageMs }),
      Layer.succeed(SequencerView, agent.view),
      Layer.succeed(SegmentStore, store),
      Layer.succeed(Entropy, entropyOf(100 + world.agents)),
      Layer.succeed(Metrics, metrics),
      logs.layer
    )
    yield* Layer.build(Layer.provide(Packer.layer({ bucketSet: "quorum" }), services))
    return { ...agent, observed }
  })
  const first = yield* startAgent
  yield* inTime(first.log.submit(createTopicOf("orders")))
  yield* until(() => first.log.state.formatLevel === FORMAT_LEVEL)
  const second = yield* startAgent
  yield* inTime(first.log.submit(initProducerOf(first.log.state)))
  return { world, buckets, logs, first, second }
})

const wait = (ms: number) => inTime(Effect.sleep(ms))

const until = Effect.fnUntraced(function* (isDone: () => boolean) {
  for (let waitedMs = 0; !isDone(); waitedMs += 10) {
    assert.isBelow(waitedMs, 10_000, `still waiting for ${String(isDone)}`)
    yield* wait(10)
  }
})

const transact = ({ log }: LogAgent) => inTime(Effect.forEach(transactionOf(log.state), log.submit))
const isPacked = ({ log }: LogAgent): boolean => log.state.unpacked.entries.length === 0
const markerSegments = ({ log }: LogAgent): ReadonlyArray<string> =>
  residentRunsOf(log.state.topicById(TOPIC)!.partitions[0]!).map(({ segment }) => segment.segmentId)

describe("the packer", () => {
  it.effect("writes nothing while idle, packs the first markers at once, and combines later markers", () =>
    Effect.gen(function* () {
      const { buckets, first, second } = yield* startCluster()
      yield* wait(2 * INTERVAL_MS)
      assert.deepEqual(buckets.puts, [])
      yield* transact(first)
      assert.lengthOf(buckets.puts, 1)
      for (let count = 0; count < 3; count += 1) yield* transact(first)
      assert.lengthOf(buckets.puts, 1)
      yield* wait(3 * INTERVAL_MS)
      const [one, two] = buckets.puts
      assert.deepEqual(buckets.puts.map(isPackId), [true, true])
      for (const agent of [first, second]) assert.deepEqual(markerSegments(agent), [one, two, two, two])
    })
  )

  it.effect("waits longer if there are only records, but packs a later marker after the usual interval", () =>
    Effect.gen(function* () {
      const { buckets, first, second } = yield* startCluster()
      yield* withLimits({ recordPackIntervalMs: 5 * INTERVAL_MS })
      yield* inTime(first.log.submit(setInlineOf(first.log.state, "true")))
      const produce = (number: number) =>
        inTime(second.log.submit(inlineCommitOf(number, [{ value: "v" }], { createdAtMs: second.log.nowMs() })))
      yield* Effect.forEach([1, 2], produce)
      yield* wait(3 * INTERVAL_MS)
      assert.lengthOf(buckets.puts, 1)
      yield* wait(3 * INTERVAL_MS)
      assert.lengthOf(buckets.puts, 2)
      yield* produce(3)
      yield* wait(INTERVAL_MS)
      yield* transact(first)
      assert.lengthOf(buckets.puts, 3)
    })
  )

  it.effect("does not wait for the interval when a pack is full", () =>
    Effect.gen(function* () {
      const { buckets, first } = yield* startCluster()
      yield* withLimits({ packIntervalMs: 60_000, packBytes: 4 * MARKER_BYTES, packBytesMax: 4 * MARKER_BYTES })
      for (const puts of [1, 1, 2]) {
        yield* transact(first)
        yield* wait(20)
        assert.lengthOf(buckets.puts, puts)
      }
    })
  )

  it.effect("does not wait for the interval after a pack that could not include all waiting runs", () =>
    Effect.gen(function* () {
      const { buckets, first } = yield* startCluster()
      yield* withLimits({ segmentBatchesMax: 2 })
      for (let count = 0; count < 3; count += 1) yield* transact(first)
      yield* until(() => buckets.puts.length > 1)
      yield* wait(20)
      assert.lengthOf(buckets.puts, 3)
    })
  )

  it.effect("defers a pack that the index flush waits for, and writes it first when the buckets are back", () =>
    Effect.gen(function* () {
      const indexFlusher = { residentRunsMax: 4, intervalMs: 10 }
      const { buckets, logs, first, second } = yield* startCluster({ indexFlusher })
      buckets.isDown = true
      yield* transact(first)
      for (let number = 1; number <= 20; number += 1) {
        const commit = commitOf(number, [runOf([batchOf()])], {
          bucketSet: "local=west",
          createdAtMs: first.log.nowMs()
        })
        yield* inTime(second.log.submit(commit))
      }
      const [deferred] = second.log.state.unpacked.deferred.values()
      assert.isAbove(first.log.state.topicById(TOPIC)!.partitions[0]!.residentOffset, 1)
      assert.deepEqual(second.observed("meridian_unpacked_bytes"), [{ value: deferred!.bytes.length }])
      assert.include(logs.events("Info"), "pack.deferred")

      yield* transact(first)
      buckets.puts.length = 0
      buckets.isDown = false
      yield* until(() => second.log.state.unpacked.waitingSinceMs === undefined)
      assert.deepEqual([buckets.puts[0], new Set(buckets.puts).size], [deferred!.segmentId, 2])
      assert.isTrue(buckets.repeated.has(deferred!.segmentId), "an earlier attempt may have left a copy")
    })
  )

  it.effect("reports a lasting failure once, shows it in the metrics of every agent, and recovers", () =>
    Effect.gen(function* () {
      const { buckets, logs, first, second } = yield* startCluster()
      buckets.isDown = true
      yield* transact(first)
      yield* wait(2_000)
      assert.deepEqual(logs.events("Warn"), ["pack.failed"])
      assert.isAtMost(buckets.puts.length, 2_000 / INTERVAL_MS + 1)
      assert.deepEqual(second.observed("meridian_unpacked_bytes"), [{ value: 2 * MARKER_BYTES }])
      assert.closeTo(second.observed("meridian_unpacked_age_seconds")[0]!.value, 2, 0.1)
      buckets.isDown = false
      yield* until(() => isPacked(second))
      assert.equal(new Set(buckets.puts).size, buckets.puts.length, "a segment id is never reused")
      assert.deepEqual(markerSegments(second), [buckets.puts.at(-1)])
      assert.deepEqual(logs.events("Info"), ["task.recovered"])
      assert.deepEqual(
        [...second.observed("meridian_unpacked_bytes"), ...second.observed("meridian_unpacked_age_seconds")],
        [{ value: 0 }, { value: 0 }]
      )
    })
  )

  it.effect("logs an internal error and continues", () =>
    Effect.gen(function* () {
      const { logs, first } = yield* startCluster()
      yield* Effect.scoped(
        Effect.gen(function* () {
          yield* withLimits({ segmentBatchesMax: 1 })
          yield* transact(first)
          yield* until(() => logs.events("Warn").length > 0)
        })
      )
      assert.include(logs.fieldsOf("pack.failed")[0]!.why, "must fit into one segment")
      yield* until(() => isPacked(first))
    })
  )

  it.effect("writes a new pack if the previous one was too old to be committed", () =>
    Effect.gen(function* () {
      const { buckets, first } = yield* startCluster()
      buckets.ageMs = limits.orphanHorizonMs + 1_000
      yield* transact(first)
      buckets.ageMs = 0
      yield* until(() => isPacked(first))
      assert.lengthOf(buckets.puts, 2)
      assert.deepEqual(markerSegments(first), [buckets.puts[1]])
    })
  )

  it.effect("continues on the successor, and the deposed sequencer's late pack changes nothing", () =>
    Effect.gen(function* () {
      const { buckets, logs, first, second } = yield* startCluster()
      buckets.gate.closeUnsafe()
      yield* transact(first)
      yield* wait(500)
      yield* inTime(first.view.handOver)
      yield* until(() => buckets.puts.length === 2)
      assert.isTrue(second.view.isActing())
      buckets.gate.openUnsafe()
      yield* until(() => isPacked(first) && isPacked(second))
      yield* wait(2 * INTERVAL_MS)
      assert.lengthOf(buckets.puts, 2)
      for (const agent of [first, second]) assert.deepEqual(markerSegments(agent), [buckets.puts[1]])
      assert.deepEqual(logs.events("Warn"), [])
    })
  )

  it.effect("releases the markers of a purged topic without a PUT", () =>
    Effect.gen(function* () {
      const { buckets, first } = yield* startCluster()
      yield* transact(first)
      yield* transact(first)
      yield* inTime(first.log.submit({ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }))
      const { deletedAtMs } = first.log.state.keptTopics.get(TOPIC)!
      yield* inTime(first.log.submit({ kind: "purge-topic", topicId: TOPIC, deletedAtMs }))
      assert.isFalse(isPacked(first))
      yield* until(() => isPacked(first))
      assert.lengthOf(buckets.puts, 1)
    })
  )

  it.effect("unblocks segment commits that wait for the index flush, even if they fill the agent's queue", () =>
    Effect.gen(function* () {
      const indexFlusher = { keepEntries: 1, keepMs: 0, residentRunsMax: 2, intervalMs: 50 }
      const { buckets, first } = yield* startCluster({ indexFlusher })
      buckets.gate.closeUnsafe()
      for (let count = 0; count < 3; count += 1) yield* transact(first)
      yield* withLimits({ commandsUnresolved: 3 })
      const createdAtMs = yield* nowMs
      const commits = [1, 2, 3].map((n) => first.log.submit(commitOf(n, [runOf([batchOf()])], { createdAtMs })))
      const committing = yield* Effect.forkChild(Effect.all(commits, { concurrency: "unbounded" }))
      yield* wait(500)
      assert.equal(first.view.unresolved(), 3)
      buckets.gate.openUnsafe()
      yield* until(() => first.view.unresolved() === 0)
      const results = yield* inTime(Fiber.join(committing))
      assert.deepEqual(
        results.map(({ runs }) => runs[0]![0]!.baseOffset),
        [3, 4, 5]
      )
    })
  )
})

describe("the commit of a pack", () => {
  /** Commits one inline record, which the packer then writes to the buckets at once. */
  const start = Effect.gen(function* () {
    const { buckets, first } = yield* startCluster()
    const { log } = first
    yield* inTime(log.submit(setInlineOf(log.state, "true")))
    const produce = (number: number) =>
      log.submit(inlineCommitOf(number, [{ value: "v" }], { createdAtMs: log.nowMs() }))
    yield* produce(1)
    yield* wait(INTERVAL_MS)
    assert.lengthOf(buckets.puts, 1)
    return { first, produce }
  })

  it.effect("shares the entry of the next inline commit, and does not delay it", () =>
    Effect.gen(function* () {
      const { first, produce } = yield* start
      const { seq, unpacked } = first.log.state
      assert.equal(unpacked.firstSeq, seq)
      yield* produce(2)
      assert.equal(first.log.state.seq, seq + 1)
      assert.equal(first.log.state.unpacked.firstSeq, seq + 1)
    })
  )

  it.effect("gets an entry of its own if no command arrives", () =>
    Effect.gen(function* () {
      const { first } = yield* start
      yield* wait(logLimits.upkeepWaitMs)
      assert.isTrue(isPacked(first))
    })
  )

  it.effect("does not wait if the last inline commit is old", () =>
    Effect.gen(function* () {
      const { first } = yield* start
      yield* wait(logLimits.upkeepWaitMs)
      yield* transact(first)
      yield* wait(20)
      assert.isTrue(isPacked(first))
    })
  )
})
