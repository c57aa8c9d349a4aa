/**
 * Goal: retention deletes exactly what Kafka's rules require, in memory and in index pages, and needs few reads.
 * Method: random partitions with unordered or missing timestamps grow and are flushed to index pages. After each check,
 * the log start offset is compared with the result of a scan of all runs. Database calls are counted.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { decorated } from "#backends/metadata/store-calls.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { type Command } from "#core/log/format/command.ts"
import { type MutableLogState, type RunRef } from "#core/log/state/log-state.ts"
import { SharedPageReads } from "#core/log/tail/shared-page-reads.ts"
import { RetentionPages } from "#core/log/upkeep/retention-pages.ts"
import { findRetainedStarts, makeRetention, type Retention } from "#core/log/upkeep/retention.ts"
import { logLimits } from "#core/log/limits.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { withLimits } from "../../../support/limits.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { batchOf, commitOf, createTopicOf, genesisAt, NOW_MS, randomOf, runOf, TOPIC } from "../log-builders.ts"
import { memoryStore } from "../log-harness.ts"
import { feedUpdateOf, promotionCommandOf } from "../features/feeds/feed-builders.ts"
import { requestOf } from "../features/snapshots/snapshot-builders.ts"
import { appendEffects, appendDecided, sequencerOf } from "./index-flusher-harness.ts"
import { type RunSummary } from "#core/segment/run-summary.ts"
import { type DeleteRecords } from "#core/log/features/topics/format.ts"

interface Clock {
  nowMs: number
}

/** Starts a sequencer whose topic "orders" has one partition. `runs` records every run that is appended to it. */
const setUp = Effect.fnUntraced(function* (configs: Readonly<Record<string, string>>) {
  const store = yield* memoryStore
  const agent = yield* sequencerOf(store)
  yield* appendEffects(store, agent.state, genesisAt())
  const clock: Clock = { nowMs: NOW_MS }
  const topic = { ...createTopicOf("orders", 1, 1), configs: Object.entries(configs) }
  yield* appendDecided(store, agent.state, [topic], clock.nowMs)
  const counts = { reads: 0, commands: 0 }
  const retention = makeRetention({
    store: decorated(store, (_operation, call) => Effect.suspend(() => ((counts.reads += 1), call))),
    state: () => agent.state,
    submit: (command) => {
      counts.commands += 1
      return Effect.map(appendDecided(store, agent.state, [command], clock.nowMs), ([answer]) => answer as never).pipe(
        Effect.orDie
      )
    },
    steadyMs: () => clock.nowMs,
    intervalMs: 1_000
  })
  return { agent, clock, counts, retention, runs: [] as Array<RunRef> }
})

type World = Effect.Success<ReturnType<typeof setUp>>

const partitionOf = (state: MutableLogState) => state.topicById(TOPIC)!.partitions[0]!

let segments = 0

const append = Effect.fnUntraced(function* (
  { agent, clock, runs }: World,
  run: { readonly offsetCount: number; readonly byteLength: number; readonly maxTimestampMs: number }
) {
  const { offsetCount, byteLength, maxTimestampMs } = run
  const batches = [batchOf({ offsetCount, maxTimestampMs })]
  const commit = commitOf(++segments, [runOf(batches, { byteLength })], { createdAtMs: clock.nowMs })
  yield* appendDecided(agent.store, agent.state, [commit], clock.nowMs)
  const partition = partitionOf(agent.state)
  runs.push(partition.run(partition.runCount - 1))
  yield* agent.indexFlusher.runOnce
})

/** Computes the log start offset by applying Kafka's rules to all runs. */
const expectedStart = (
  { agent, clock, runs }: World,
  { retentionMs, retentionBytes }: { readonly retentionMs: number; readonly retentionBytes: number }
): number => {
  const { logStartOffset } = partitionOf(agent.state)
  const live = runs.filter((run) => run.nextOffset > logStartOffset)
  const timeOf = (run: RunRef) => (run.maxTimestampMs >= 0 ? run.maxTimestampMs : run.segment.appendTimeMs)
  const young = retentionMs < 0 ? 0 : live.findIndex((run) => clock.nowMs - timeOf(run) <= retentionMs)
  let surplus = live.reduce((sum, run) => sum + run.byteLength, 0) - retentionBytes
  let large = 0
  while (retentionBytes >= 0 && large < live.length && surplus - live[large]!.byteLength >= 0) {
    surplus -= live[large]!.byteLength
    large += 1
  }
  const first = Math.max(young < 0 ? live.length : young, large)
  return Math.max(logStartOffset, live[first]?.baseOffset ?? runs.at(-1)!.nextOffset)
}

describe("retention", () => {
  const bounds = [
    { retentionMs: 40_000, retentionBytes: -1 },
    { retentionMs: -1, retentionBytes: 6_000 },
    { retentionMs: 60_000, retentionBytes: 9_000 },
    { retentionMs: 0, retentionBytes: 0 }
  ]
  for (const [seed, bound] of bounds.entries()) {
    it.effect(`matches a full scan with limits of ${bound.retentionMs} ms and ${bound.retentionBytes} bytes`, () =>
      Effect.gen(function* () {
        const world = yield* setUp({
          "retention.ms": String(bound.retentionMs),
          "retention.bytes": String(bound.retentionBytes)
        })
        const { agent, clock, retention } = world
        const random = randomOf(seed)
        let moved = 0
        let paged = 0
        for (let n = 0; n < 300; n += 1) {
          clock.nowMs += Math.floor(random() * 2_000)
          const lag = random() < 0.1 ? 30_000 : 2_000
          const maxTimestampMs = random() < 0.2 ? -1 : clock.nowMs - Math.floor(random() * lag)
          const byteLength = 1 + Math.floor(random() * 300)
          yield* append(world, { offsetCount: 1 + Math.floor(random() * 4), byteLength, maxTimestampMs })
          if (random() > 0.15) continue
          // After this pause, many runs expire at once.
          if (random() < 0.2) clock.nowMs += 30_000
          const partition = partitionOf(agent.state)
          const before = partition.logStartOffset
          const expected = expectedStart(world, bound)
          if (expected > before && before < partition.residentOffset) paged += 1
          yield* retention.runOnce
          assert.equal(partition.logStartOffset, expected, `entry ${agent.state.seq}`)
          if (expected > before) moved += 1
          const live = world.runs.filter((run) => run.nextOffset > expected)
          assert.equal(
            partition.sizeBytes,
            live.reduce((sum, run) => sum + run.byteLength, 0)
          )
        }
        assert.isAbove(moved, 10)
        assert.isAbove(paged, 5, "also over pages")
      })
    )
  }

  it.effect.each([{ "retention.ms": "2500" }, { "retention.bytes": "300" }])(
    "with %o stops at each snapshot, and a new snapshot omits records that only an older one keeps",
    (configs) =>
      Effect.gen(function* () {
        const world = yield* setUp(configs)
        const { agent, clock, counts, retention } = world
        const { store, state } = agent
        const submit = (command: Command) => appendDecided(store, state, [command], clock.nowMs)
        const write = Effect.fnUntraced(function* (count: number) {
          for (let written = 0; written < count; written += 1) {
            yield* append(world, { offsetCount: 1, byteLength: 100, maxTimestampMs: (clock.nowMs += 1_000) })
          }
        })
        const take = Effect.fnUntraced(function* (name: string) {
          const parts = { store, state: () => state, steadyMs: () => clock.nowMs }
          const startOffsets = yield* findRetainedStarts(parts, state.topicById(TOPIC)!)
          yield* submit(requestOf(name, { topics: [{ topicId: TOPIC, startOffsets }] }))
          yield* submit({ kind: "settle-snapshot" })
        })
        const startAfterDeleting = Effect.fnUntraced(function* (name: string) {
          yield* submit({ kind: "delete-snapshot", snapshotId: state.snapshots.named(name)!.snapshotId })
          yield* retention.runOnce
          return partitionOf(state).logStartOffset
        })
        yield* submit({ kind: "raise-format", level: FORMAT_LEVEL })
        yield* write(2)
        yield* take("first")
        yield* write(6)
        yield* take("second")
        yield* write(6)
        yield* retention.runOnce
        assert.deepEqual([partitionOf(state).logStartOffset, counts], [0, { reads: 0, commands: 0 }])
        assert.equal(yield* startAfterDeleting("first"), 5)
        assert.equal(partitionOf(state).sizeBytes, 900)
        assert.equal(yield* startAfterDeleting("second"), 11)
      })
  )

  it.effect("stops at the first record that the reverse feed has not sent, and advances with the feed", () =>
    Effect.gen(function* () {
      const world = yield* setUp({ "retention.ms": "1" })
      const { store, state } = world.agent
      const startAfter = Effect.fnUntraced(function* (command: Command) {
        yield* appendDecided(store, state, [command], world.clock.nowMs)
        yield* world.retention.runOnce
        return partitionOf(state).logStartOffset
      })
      yield* startAfter({ kind: "raise-format", level: FORMAT_LEVEL })
      for (let run = 0; run < 6; run++) yield* append(world, { offsetCount: 1, byteLength: 100, maxTimestampMs: 0 })
      assert.equal(yield* startAfter(promotionCommandOf(state, { offsets: [2] })), 2)
      assert.equal(yield* startAfter({ kind: "advance-feed", updates: [feedUpdateOf({ offset: 4 })] }), 4)
      assert.equal(yield* startAfter(promotionCommandOf(state, { isFedBack: false })), 6)
    })
  )

  it.effect("deletes nothing from compacted topics or topics without retention limits", () =>
    Effect.gen(function* () {
      for (const configs of [
        { "cleanup.policy": "compact", "retention.ms": "1" },
        { "retention.ms": "-1", "retention.bytes": "-1" }
      ]) {
        const world = yield* setUp(configs)
        yield* append(world, { offsetCount: 1, byteLength: 9_000, maxTimestampMs: 0 })
        world.clock.nowMs += 10 * 365 * 86_400_000
        yield* world.retention.runOnce
        assert.equal(partitionOf(world.agent.state).logStartOffset, 0)
        assert.deepEqual(world.counts, { reads: 0, commands: 0 })
      }
    })
  )
})

/** Appends enough runs, one second apart, to fill many index pages. */
const fill = Effect.fnUntraced(function* (world: World, runs: number) {
  for (let n = 0; n < runs; n += 1) {
    world.clock.nowMs += 1_000
    yield* append(world, { offsetCount: 10, byteLength: 100, maxTimestampMs: world.clock.nowMs })
  }
  const { residentOffset } = partitionOf(world.agent.state)
  assert.isAbove(residentOffset / 10 / 3, 50, "pages")
})

const readsOf = Effect.fnUntraced(function* ({ counts }: { readonly counts: { reads: number } }, retention: Retention) {
  const { reads } = counts
  yield* retention.runOnce
  return counts.reads - reads
})

const slow = new MetadataError({
  reason: "TimedOut",
  outcome: "definite",
  operation: "findIndexPage",
  cause: "slow"
})

describe("a retention check", () => {
  it.effect("reads a few pages however many it deletes, and none if nothing can have changed", () =>
    Effect.gen(function* () {
      const world = yield* setUp({ "retention.ms": "1000000", "retention.bytes": "-1" })
      const { clock, retention, counts } = world
      yield* withLimits({ retentionScanPages: 4 })
      yield* fill(world, 300)
      assert.isAtMost(yield* readsOf(world, retention), 2, "the first look")
      assert.equal(partitionOf(world.agent.state).logStartOffset, 0)
      assert.equal(yield* readsOf(world, retention), 0, "an idle partition")
      clock.nowMs += 850_000
      assert.isAtMost(yield* readsOf(world, retention), 7)
      assert.equal(partitionOf(world.agent.state).logStartOffset, 1_490)
      assert.equal(yield* readsOf(world, retention), 0)
      assert.equal(counts.commands, 1)
    })
  )

  it.effect("does not skip backwards from an offset that a merge has put inside a run", () =>
    Effect.gen(function* () {
      const world = yield* setUp({})
      yield* withLimits({ retentionScanPages: 0 })
      yield* fill(world, 300)
      const { store, state } = world.agent
      const reads = new SharedPageReads({ store, purpose: "background", callsMax: 1, scope: yield* Effect.scope })
      const pages = new RetentionPages({ reads, search: store.findIndexPage, mayBeDeleted: true }, partitionOf(state))
      const endOffset = pages.partition.residentOffset
      assert.equal(yield* pages.skipOlder({ fromOffset: 5, endOffset, timestampMs: 0 }), 5)
    })
  )

  it.effect("also reads only a few pages for a size limit", () =>
    Effect.gen(function* () {
      const world = yield* setUp({ "retention.ms": "-1", "retention.bytes": "10050" })
      yield* fill(world, 300)
      assert.isAtMost(yield* readsOf(world, world.retention), 12)
      const partition = partitionOf(world.agent.state)
      assert.deepEqual([partition.logStartOffset, partition.sizeBytes], [1_990, 10_100])
      assert.equal(yield* readsOf(world, world.retention), 0)
    })
  )

  it.effect("reads a limited number of pages if recent commits mix old and missing timestamps", () =>
    Effect.gen(function* () {
      const world = yield* setUp({ "retention.ms": "1000000", "retention.bytes": "-1" })
      for (let n = 0; n < 400; n += 1) yield* append(world, { offsetCount: 1, byteLength: 1, maxTimestampMs: 5 })
      yield* append(world, { offsetCount: 1, byteLength: 1, maxTimestampMs: -1 })
      for (let n = 0; n < 20; n += 1) yield* append(world, { offsetCount: 1, byteLength: 1, maxTimestampMs: 5 })
      const partition = partitionOf(world.agent.state)
      assert.isAtMost(yield* readsOf(world, world.retention), 2 * logLimits.retentionPagesPerCheck)
      assert.isAbove(partition.logStartOffset, logLimits.retentionPagesPerCheck)
      assert.isAtMost(partition.logStartOffset, 3 * logLimits.retentionPagesPerCheck, "runs of so many pages")
      for (let look = 0; look < 5; look += 1) yield* world.retention.runOnce
      assert.equal(partition.logStartOffset, 400, "the one without a timestamp stays")
    })
  )

  it.effect("keeps records whose pages are missing or damaged", () =>
    Effect.gen(function* () {
      const world = yield* setUp({ "retention.ms": "1000", "retention.bytes": "-1" })
      yield* fill(world, 300)
      const { agent, clock } = world
      clock.nowMs += 10_000_000
      const blind = (page: Uint8Array | undefined) =>
        makeRetention({
          store: {
            ...agent.store,
            readIndexPages: (ranges) =>
              Effect.map(agent.store.readIndexPages(ranges), (lists) =>
                lists.map((rows) => (page === undefined ? [] : rows.map((row) => ({ ...row, page }))))
              )
          },
          state: () => agent.state,
          submit: () => Effect.die(new Error("nothing is deleted")),
          steadyMs: () => clock.nowMs,
          intervalMs: 1
        })
      yield* blind(undefined).runOnce
      yield* blind(new Uint8Array(30)).runOnce
      assert.equal(partitionOf(agent.state).logStartOffset, 0)
    })
  )

  for (const isDeleted of [true, false]) {
    it.effect(
      `treats missing pages as ${isDeleted ? "normal if the topic is deleted" : "an error if the topic exists"}`,
      () => {
        const logs = new LogCollector()
        return Effect.gen(function* () {
          const world = yield* setUp({ "retention.ms": "1000", "retention.bytes": "-1" })
          yield* fill(world, 300)
          const { agent, clock } = world
          const readIndexPages = () =>
            isDeleted
              ? appendDecided(
                  agent.store,
                  agent.state,
                  [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }],
                  clock.nowMs
                ).pipe(Effect.orDie, Effect.as([[]]))
              : Effect.succeed([[]])
          yield* makeRetention({
            store: { ...agent.store, readIndexPages },
            state: () => agent.state,
            submit: () => Effect.die(new Error("nothing is deleted")),
            steadyMs: () => clock.nowMs + 10_000_000,
            intervalMs: 1
          }).runOnce
          assert.lengthOf(logs.entries, isDeleted ? 0 : 1)
        }).pipe(Effect.provide(logs.layer))
      }
    )
  }

  it.effect("continues with other partitions if one cannot be read", () =>
    Effect.gen(function* () {
      const world = yield* setUp({ "retention.ms": "1000", "retention.bytes": "-1" })
      yield* fill(world, 300)
      const { agent, clock } = world
      const others = [2, 3, 4, 5].map((topic) => ({
        ...createTopicOf(`other-${topic}`, topic, 1),
        configs: [["retention.ms", "1000"]] as const
      }))
      yield* appendDecided(agent.store, agent.state, others, clock.nowMs)
      const runs = others.map(({ topicId }) => runOf([batchOf()], { topicId }))
      yield* appendDecided(
        agent.store,
        agent.state,
        [commitOf(++segments, runs, { createdAtMs: clock.nowMs })],
        clock.nowMs
      )
      clock.nowMs += 10_000_000
      const startsWhere = (readIndexPages: () => Effect.Effect<never, MetadataError>) => {
        const found: Array<string> = []
        const submit = ({ starts }: DeleteRecords) => {
          for (const { topicId } of starts) found.push(topicId)
          return Effect.succeed({ starts: [] })
        }
        const parts = {
          store: { ...agent.store, readIndexPages },
          state: () => agent.state,
          steadyMs: () => clock.nowMs,
          intervalMs: 1
        }
        return Effect.as(Effect.exit(makeRetention({ ...parts, submit }).runOnce), found)
      }
      const ids = others.map(({ topicId }) => topicId)
      assert.deepEqual(yield* startsWhere(() => Effect.fail(slow)), ids)
      assert.deepEqual(yield* startsWhere(() => Effect.die(new Error("a defect"))), ids)
    })
  )

  it.effect("stops after several unreadable partitions, and the next check continues after them", () =>
    Effect.gen(function* () {
      const { agent, clock } = yield* setUp({ "retention.ms": "1000" })
      const partitions = logLimits.retentionFailuresMax
      const topics = [
        createTopicOf("large", 2, partitions),
        createTopicOf("a-first", 3, 1),
        createTopicOf("z-last", 4, 1)
      ].map((topic) => ({ ...topic, configs: [["retention.ms", "1000"]] as const }))
      const [large, first, last] = topics.map(({ topicId }) => topicId)
      yield* appendDecided(agent.store, agent.state, topics, clock.nowMs)
      const commit = (runs: ReadonlyArray<RunSummary>) =>
        appendDecided(agent.store, agent.state, [commitOf(++segments, runs, { createdAtMs: clock.nowMs })], clock.nowMs)
      for (let n = 0; n < 30; n += 1) {
        yield* commit(
          Array.from({ length: partitions }, (_, partition) => runOf([batchOf()], { topicId: large!, partition }))
        )
        yield* agent.indexFlusher.runOnce
      }
      yield* commit([first!, last!].map((topicId) => runOf([batchOf()], { topicId })))
      clock.nowMs += 10_000_000
      const found: Array<string> = []
      const { runOnce } = makeRetention({
        store: { ...agent.store, readIndexPages: () => Effect.fail(slow) },
        state: () => agent.state,
        submit: ({ starts }) => {
          for (const { topicId } of starts) found.push(topicId)
          return Effect.succeed({ starts: [] })
        },
        steadyMs: () => clock.nowMs,
        intervalMs: 1
      })
      assert.strictEqual(yield* Effect.flip(runOnce), slow)
      assert.deepEqual(found.splice(0), [first, last])
      yield* runOnce
      assert.deepEqual(found.splice(0), [last])
      yield* Effect.flip(runOnce)
      assert.deepEqual(found, [first, last], "from the beginning again")
    })
  )
})
