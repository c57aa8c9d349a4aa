/**
 * Measures the CPU time of flushing one window at full size: npm run bench -- index-flush
 *
 * The sequencer always divides the window into shares. It can delegate the segment lists and the pages. The database
 * only counts what it receives, and `index-pages` measures its costs.
 */
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { makeListsWriter } from "#core/log/upkeep/window-lists.ts"
import { makeShareWriter, planShares } from "#core/log/upkeep/window-pages.ts"
import { type WindowParts } from "#core/log/upkeep/window.ts"
import { type IndexPage } from "#core/ports/metadata-store.ts"
import { batchOf, commitOf, createTopicOf, runOf, settle, stateWithTopic } from "../../unit/log/log-builders.ts"
import { type BenchmarkOptions, type Figures, printTable, rounded, threadCpuMs } from "../benchmark.ts"

/** A window has about 200,000 runs if the agents have 1 GiB, and 1,000,000 if they have 4 GiB. */
const WINDOWS = [
  { partitions: 30_000, runs: 200_000 },
  { partitions: 100_000, runs: 200_000 },
  { partitions: 100_000, runs: 1_000_000 }
]
const PARTITIONS_PER_TOPIC = 500

/** Each segment has a run in every partition of one topic. */
const stateWith = (partitions: number, runs: number): MutableLogState => {
  const state = stateWithTopic()
  const topics = Array.from({ length: partitions / PARTITIONS_PER_TOPIC }, (_, n) =>
    createTopicOf(`topic-${n}`, 2 + n, PARTITIONS_PER_TOPIC)
  )
  settle(state, topics)
  for (let segment = 0; state.residentRuns < runs; segment += 1) {
    const { topicId } = topics[segment % topics.length]!
    const ofTopic = Array.from({ length: PARTITIONS_PER_TOPIC }, (_, partition) =>
      runOf([batchOf()], { topicId, partition, byteOffset: partition * 1_000 })
    )
    const segmentBytes = PARTITIONS_PER_TOPIC * 1_000
    settle(state, [commitOf(segment, ofTopic, { segmentBytes, blockOffsets: [0, segmentBytes] })])
  }
  return state
}

/** Returns the work's result, its CPU time, and the longest CPU time for which it kept other fibers waiting. */
const measure = Effect.fnUntraced(function* <A, E>(work: Effect.Effect<A, E>) {
  const startMs = threadCpuMs()
  const fiber = yield* Effect.forkChild(work)
  let sliceMs = 0
  for (let beforeMs = startMs; fiber.pollUnsafe() === undefined; beforeMs = threadCpuMs()) {
    yield* Effect.yieldNow
    sliceMs = Math.max(sliceMs, threadCpuMs() - beforeMs)
  }
  return { result: yield* fiber.pollUnsafe()!, cpuMs: threadCpuMs() - startMs, sliceMs }
})

const measureWindow = Effect.fnUntraced(function* (state: MutableLogState) {
  const written = { statements: 0, rows: 0, bytes: 0 }
  const writeIndexPages = (pages: ReadonlyArray<IndexPage>) =>
    Effect.map(Effect.yieldNow, () => {
      written.statements += 1
      written.rows += pages.length
      for (const { page } of pages) written.bytes += page.length
    })
  const store = { writeIndexPages, writeSegmentLists: () => Effect.void } as unknown as WindowParts["store"]
  const window = { after: 0, through: state.seq }
  const parts = { shard: 0, store, state: () => state, window, pageRuns: logLimits.indexPageRuns }
  const plan = yield* measure(inSlices(planShares(state, window)))
  const lists = yield* measure(makeListsWriter(parts))
  const concurrency = logLimits.bulkPageCallsInFlight
  const pages = yield* measure(
    Effect.forEach(plan.result.shares, (share) => makeShareWriter(parts, share), { concurrency })
  )
  const microsPerRun = (cpuMs: number): number => rounded((cpuMs * 1_000) / state.residentRuns, 2)
  return {
    statements: written.statements,
    rows: written.rows,
    bytesPerRun: rounded(written.bytes / state.residentRuns, 0),
    sharesMicros: microsPerRun(plan.cpuMs),
    listsMicros: microsPerRun(lists.cpuMs),
    pagesMicros: microsPerRun(pages.cpuMs),
    longestSliceMs: rounded(Math.max(plan.sliceMs, lists.sliceMs, pages.sliceMs), 0)
  }
})

export const run = async ({ quick }: BenchmarkOptions): Promise<Figures> => {
  const figures: Record<string, Figures> = {}
  const counts = ["partitions", "runs", "statements", "rows", "bytes per run"]
  const rows = [[...counts, "shares, µs per run", "lists, µs", "pages, µs", "longest slice, ms"]]
  for (const { partitions, runs } of quick ? [{ partitions: 1_000, runs: 10_000 }] : WINDOWS) {
    const measured = await Effect.runPromise(measureWindow(stateWith(partitions, runs)))
    figures[`${partitions}/${runs}`] = measured
    rows.push([partitions, runs, ...Object.values(measured)].map(String))
  }
  printTable(rows)
  return figures
}
