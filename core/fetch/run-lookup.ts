/** Finds runs and byte positions by offset, whether they are in memory or in index pages. It reads no bucket. */
import { Effect } from "effect"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { type IndexPages, type IndexPageUnreadable } from "./index-pages.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"
import { bytePositionInPage, type DecodedPage } from "#core/log/checkpoint/index-page.ts"

/** Works like `pages.load`, but costs less for a cached page. */
export const readPageAt = (
  pages: IndexPages["Service"],
  partition: PartitionState,
  offset: number
): Effect.Effect<DecodedPage, IndexPageUnreadable> => {
  const cached = pages.cached(partition, offset)
  return cached === undefined ? pages.load(partition, offset) : Effect.succeed(cached)
}

/** The offset must be between the partition's log start and its high watermark. */
export const loadRunAt = Effect.fnUntraced(function* (
  pages: IndexPages["Service"],
  partition: PartitionState,
  offset: number
): Effect.fn.Return<RunRef, IndexPageUnreadable> {
  if (offset >= partition.residentOffset) return partition.run(partition.runIndexOf(offset))
  const { runs } = pages.cached(partition, offset) ?? (yield* pages.load(partition, offset))
  return runs.run(runs.runIndexOf(offset))
})

/** Visits the runs that have live offsets in the range, in offset order. */
export const visitRuns = Effect.fnUntraced(function* (
  pages: IndexPages["Service"],
  partition: PartitionState,
  { baseOffset, nextOffset }: OffsetRange,
  visit: (run: RunRef) => void
): Effect.fn.Return<void, IndexPageUnreadable> {
  const endOffset = Math.min(nextOffset, partition.highWatermark)
  for (let offset = Math.max(baseOffset, partition.logStartOffset); offset < endOffset;) {
    const run = yield* loadRunAt(pages, partition, offset)
    visit(run)
    offset = Math.max(run.nextOffset, partition.logStartOffset)
  }
})

/** Returns the total size of all runs before the run that contains the offset, using the log state or an index page. */
export const readBytePosition = (
  pages: IndexPages["Service"],
  state: PartitionState,
  offset: number
): Effect.Effect<number, IndexPageUnreadable> => {
  if (offset >= state.residentOffset) return Effect.succeed(state.bytePositionOf(offset))
  return Effect.map(
    readPageAt(pages, state, offset),
    (page) => bytePositionInPage(page, offset) ?? state.logStartPosition
  )
}
