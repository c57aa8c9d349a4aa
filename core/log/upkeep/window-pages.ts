/**
 * Writes the index pages and abort pages of one window, which is a range of log entries that are flushed together.
 *
 * The window's partitions are divided into "shares". A share is a range of partitions, in order of topic id and
 * partition, whose pages fill about one SQL statement. Shares are written concurrently, and by any agent:
 *
 *     share 1: orders/0 to orders/1999    share 2: orders/2000 to users/17    share 3: users/18
 *
 * Invariants:
 * - A partition's pages depend only on the log. They do not depend on the shares, so agents may divide the same window
 *   differently.
 * - One writer writes a partition's pages in offset order. Readers must not rely on any order above `residentOffset`,
 *   because several writers may work on the same partition.
 */
import { Effect } from "effect"
import { encodeAbortPage } from "#core/log/checkpoint/abort-page.ts"
import { encodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { logLimits } from "#core/log/limits.ts"
import { abortPageKeyOf } from "#core/log/state/generations.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { type PartitionLog } from "#core/log/state/partition-log.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type IndexPage, type MetadataError } from "#core/ports/metadata-store.ts"
import { isOvertaken, type LastPage, type Share, type Window, type WindowParts } from "./window.ts"
import { type TopicPartition } from "../format/partition.ts"
import { makeSliceCounter } from "#core/log/slice-counter.ts"

export interface WindowPlan {
  readonly shares: ReadonlyArray<Share>
  readonly runCount: number
}

/** Encoding a page takes as long as encoding this many of its runs. */
const RUNS_PER_PAGE_OVERHEAD = 4

/**
 * Divides the window into shares. The generator yields regularly, and the log state may change at each yield.
 * Partitions that are created meanwhile may be missed, which is safe because they have no runs in the window.
 */
export function* planShares(state: MutableLogState, { through }: Window): Generator<void, WindowPlan> {
  const shares: Array<{ first: PartitionLog; last: PartitionLog; runs: number; partitions: number }> = []
  let runCount = 0
  let walked = 0
  for (const topic of state.storedTopics()) {
    for (const partition of topic.partitions) {
      if (++walked % logLimits.residentRunsPerSlice === 0) yield
      const runs = partition.countThrough(through)
      if (runs === 0 && (partition.transactions?.aborts.sealedCount ?? 0) === 0) continue
      runCount += runs
      const open = shares.at(-1)
      if (open && open.runs + runs <= logLimits.indexShareRuns && open.partitions < portLimits.indexPagesPerWrite) {
        open.last = partition
        open.runs += runs
        open.partitions += 1
      } else shares.push({ first: partition, last: partition, runs, partitions: 1 })
    }
  }
  return { shares: shares.map(({ first, last }) => ({ first: keyOf(first), last: keyOf(last) })), runCount }
}

const keyOf = ({ topic, partition }: PartitionLog): TopicPartition => ({ topicId: topic.topicId, partition })

interface RunPlace extends TopicPartition {
  /** An index into the partition's runs of the window, followed by its sealed aborted transactions. */
  readonly index: number
}

/**
 * Returns an effect that writes the share's pages, and returns their number. If the effect fails or is interrupted,
 * running it again resumes after the last written page. It stops early if the window is overtaken.
 */
export const makeShareWriter = (
  parts: WindowParts,
  share: Share,
  onWritten?: (page: LastPage) => void
): Effect.Effect<number, MetadataError> => {
  let next: RunPlace | undefined = { ...share.first, index: 0 }
  let written = 0
  return Effect.gen(function* () {
    while (next !== undefined) {
      const batch: Batch = yield* encodeBatch(parts, next, share.last)
      if (isOvertaken(parts.state(), parts.window)) break
      if (batch.pages.length > 0) yield* parts.store.writeIndexPages(batch.pages)
      const last = batch.pages.at(-1)
      if (last !== undefined)
        onWritten?.({ topicId: last.topicId, partition: last.partition, baseOffset: last.baseOffset })
      written += batch.pages.length
      next = batch.next
    }
    return written
  })
}

interface Batch {
  readonly pages: ReadonlyArray<IndexPage>
  /** The place at which the next batch starts, or undefined if this batch is the last. */
  readonly next: RunPlace | undefined
}

/** Encodes the pages of one statement, in slices of a few milliseconds. */
const encodeBatch = Effect.fnUntraced(function* (
  parts: WindowParts,
  from: RunPlace,
  last: TopicPartition
): Effect.fn.Return<Batch> {
  const pages: Array<IndexPage> = []
  let bytes = 0
  const endsSlice = makeSliceCounter(logLimits.encodedRunsPerSlice)
  for (const { page, count, next } of encodePages(parts, from, last)) {
    pages.push(page)
    bytes += page.page.length
    const isFull = pages.length === portLimits.indexPagesPerWrite || bytes >= logLimits.indexPageBytesPerWrite
    if (isFull) return { pages, next }
    if (endsSlice(count + RUNS_PER_PAGE_OVERHEAD)) yield* Effect.yieldNow
  }
  return { pages, next: undefined }
})

/** Yields each page, with the number of its runs or transactions and the place after it. */
function* encodePages(
  { state, window, pageRuns }: WindowParts,
  from: RunPlace,
  last: TopicPartition
): Generator<{ readonly page: IndexPage; readonly count: number; readonly next: RunPlace }> {
  for (const log of partitionsBetween(state(), from, last)) {
    const { topicId, partition } = keyOf(log)
    let index = topicId === from.topicId && partition === from.partition ? from.index : 0
    let position: number | undefined
    // Check before every page, because the topic may have been purged, or another agent may have completed the flush.
    while (!isOvertaken(state(), window) && state().storedTopicById(topicId) === log.topic) {
      const runCount = log.countThrough(window.through)
      const aborts = log.transactions?.aborts
      if (index < runCount) {
        position ??= log.bytePositionOf(log.run(index).baseOffset)
        const runs = { topicId, partition, runCount, position, run: (at: number) => log.run(at) }
        const { page, runCount: count, runBytes } = encodeIndexPage(runs, index, pageRuns)
        index += count
        position += runBytes
        yield { page, count, next: { topicId, partition, index } }
      } else if (aborts !== undefined && index - runCount < aborts.sealedCount) {
        const { page, count } = encodeAbortPage(abortPageKeyOf(topicId, partition), aborts, index - runCount)
        index += count
        yield { page, count, next: { topicId, partition, index } }
      } else break
    }
  }
}

function* partitionsBetween(
  state: MutableLogState,
  first: TopicPartition,
  last: TopicPartition
): Generator<PartitionLog> {
  for (const { topicId, partitions } of state.storedTopics()) {
    if (topicId < first.topicId || topicId > last.topicId) continue
    const start = topicId === first.topicId ? first.partition : 0
    yield* partitions.slice(start, topicId === last.topicId ? last.partition + 1 : undefined)
  }
}
