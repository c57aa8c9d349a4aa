/**
 * Checks that retention keeps up with 100,000 partitions over a distant database. Every call takes 65 ms on the test
 * clock, and all partitions have expired pages.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { decorated } from "#backends/metadata/store-calls.ts"
import { encodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { type LogState, type RunRef } from "#core/log/state/log-state.ts"
import { NO_SNAPSHOTS } from "#core/log/features/snapshots/snapshots.ts"
import { writePages } from "#core/log/tail/bulk-pages.ts"
import { makeRetention } from "#core/log/upkeep/retention.ts"
import { limits } from "#core/model/limits.ts"
import { idOf, NOW_MS, TOPIC } from "../log-builders.ts"
import { memoryStore } from "../log-harness.ts"
import { type LogStart } from "#core/log/features/topics/format.ts"

const CALL_MS = 65
const PARTITIONS = 100_000
/** The test checks this share of the partitions, which is still several groups of concurrent checks. */
const SAMPLE = 1 / 25
/** With 100,000 partitions, the index flusher writes a page for each partition about every 20 s. */
const PAGE_MS = 20_000
const PAGES_EXPIRED = limits.retentionCheckMs / PAGE_MS
const PAGES = PAGES_EXPIRED + 5

const runOf = (offset: number): RunRef => {
  const timeMs = NOW_MS + offset * PAGE_MS
  const stored = { bucketSet: "quorum", ackedBuckets: ["east"], segmentBytes: 100, blockOffsets: [0, 100] }
  const segment = {
    segmentId: idOf("segment", offset),
    seq: offset + 1,
    createdAtMs: timeMs,
    appendTimeMs: timeMs,
    ...stored
  }
  const place = { segment, byteOffset: 0, byteLength: 100, crc: 0, excluded: [] }
  return { ...place, baseOffset: offset, nextOffset: offset + 1, maxTimestampMs: timeMs, timestampType: "create" }
}

/** Returns a log state with one topic, whose records are all in index pages. */
const stateOf = (partitionCount: number, configs: Readonly<Record<string, string>>): LogState => {
  const topic = {
    topicId: TOPIC,
    name: "wide",
    configs: new Map(Object.entries(configs)),
    partitions: [] as Array<object>
  }
  const offsets = { logStartOffset: 0, logStartPosition: 0, residentOffset: PAGES, highWatermark: PAGES }
  const sizes = { writtenBytes: 100 * PAGES, sizeBytes: 100 * PAGES, runCount: 0, rewrittenRanges: [] }
  topic.partitions = Array.from({ length: partitionCount }, (_, partition) => ({
    topic,
    partition,
    ...offsets,
    ...sizes
  }))
  return {
    formatLevel: 5,
    topics: () => [topic],
    configsOf: () => new Map(),
    snapshots: NO_SNAPSHOTS
  } as unknown as LogState
}

describe("retention with 100,000 partitions over a distant database", () => {
  const cases = {
    time: { "retention.ms": String((PAGES - PAGES_EXPIRED) * PAGE_MS) },
    size: { "retention.ms": "-1", "retention.bytes": String((PAGES - PAGES_EXPIRED) * 100) }
  }
  for (const [limit, configs] of Object.entries(cases)) {
    it.effect(`enforces a limit on ${limit} within a third of the check interval`, () =>
      Effect.gen(function* () {
        const partitions = PARTITIONS * SAMPLE
        const store = yield* memoryStore
        for (let offset = 0; offset < PAGES; offset++) {
          const run = runOf(offset)
          const runs = { topicId: TOPIC, runCount: 1, run: () => run, position: 100 * offset }
          const pages = Array.from(
            { length: partitions },
            (_, partition) => encodeIndexPage({ ...runs, partition }, 0).page
          )
          yield* writePages(store, pages)
        }
        const state = stateOf(partitions, configs)
        const moved: Array<LogStart> = []
        const { runOnce } = makeRetention({
          store: decorated(store, (_operation, call) => Effect.delay(call, CALL_MS)),
          state: () => state,
          submit: ({ starts }) =>
            Effect.delay(
              Effect.sync(() => (moved.push(...starts), { starts: [] })),
              CALL_MS
            ),
          steadyMs: () => NOW_MS + PAGES * PAGE_MS,
          intervalMs: limits.retentionCheckMs
        })
        const check = yield* Effect.forkChild(Effect.andThen(runOnce, Clock.currentTimeMillis))
        while (check.pollUnsafe() === undefined) {
          // The callers of a result resume in slices, which take no time on the test clock.
          yield* Effect.repeat(Effect.yieldNow, { times: 30 })
          yield* TestClock.adjust(CALL_MS)
        }
        assert.isBelow((yield* Fiber.join(check)) / SAMPLE, limits.retentionCheckMs / 3)
        assert.equal(new Set(moved.map(({ partition }) => partition)).size, partitions)
        assert.deepEqual(new Set(moved.map(({ offset }) => offset)), new Set([PAGES_EXPIRED]))
      })
    )
  }
})
