/**
 * Presents a partition's index pages as one sequence, regardless of their generations (generations.ts). It omits the
 * runs that a rewrite has replaced, and converts the byte positions of each generation to positions in the partition.
 *
 * Invariant: an agent whose log state lags gets either the pages that were current at its seq, or no pages. A timestamp
 * query would skip deleted pages without noticing. After the query, a search therefore reads the first page of the
 * searched range. Superseded pages are deleted from the lowest offset upwards, so if that page still exists, the query
 * skipped nothing.
 */
import { Effect } from "effect"
import { type DecodedPage } from "#core/log/checkpoint/index-page.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { generationAt, type GenerationSpan } from "#core/log/state/generations.ts"
import { type IndexPageQuery, type IndexPageSearch } from "#core/ports/metadata-store.ts"

/** Reads the stored pages of one partition. */
export interface PageReads<E> {
  readonly find: (generation: number, query: IndexPageQuery) => Effect.Effect<DecodedPage | undefined, E>
  /** Fails if the database has no page that contains the offset. */
  readonly at: (generation: number, offset: number) => Effect.Effect<DecodedPage, E>
}

/**
 * Returns the part of a stored page that no rewrite has superseded. The page must overlap the offset range of its
 * generation, which is the second argument.
 */
export const currentPart = (page: DecodedPage, { baseOffset, positionShift }: GenerationSpan): DecodedPage => {
  if (page.baseOffset >= baseOffset && positionShift === 0) return page
  const hidden = page.baseOffset >= baseOffset ? 0 : page.runs.runIndexOf(baseOffset)
  const position =
    page.position === undefined
      ? undefined
      : Math.max(0, page.position + page.runs.byteLengthOf(0, hidden) + positionShift)
  if (hidden === 0) return { ...page, position }
  const runs = page.runs.capture()
  runs.dropFirst(hidden)
  let maxTimestampMs = Number.NEGATIVE_INFINITY
  for (let index = 0; index < runs.runCount; index += 1) {
    maxTimestampMs = Math.max(maxTimestampMs, runs.run(index).maxTimestampMs)
  }
  return { ...page, baseOffset: runs.baseOffset, maxTimestampMs, position, runs }
}

/** Reads the current page that contains the offset. */
export const readCurrentPage = <E>(
  reads: Pick<PageReads<E>, "at">,
  partition: PartitionState,
  offset: number
): Effect.Effect<DecodedPage, E> =>
  Effect.suspend(() => {
    const span = generationAt(partition, offset)
    return Effect.map(reads.at(span.generation, offset), (page) => currentPart(page, span))
  })

/**
 * Searches the pages from `fromOffset`, which must be the start of a page. A `since` query returns the first page with
 * a timestamp at or after the given one. A `largest-timestamp` query returns the first page with the largest timestamp.
 * The returned page may lie above `residentOffset`. It starts below `fromOffset` if a merge has joined the runs on both
 * sides of that offset since the caller chose it.
 */
export const searchPages = Effect.fnUntraced(function* <E>(
  reads: PageReads<E>,
  partition: PartitionState,
  query: IndexPageSearch
): Effect.fn.Return<DecodedPage | undefined, E> {
  const { rewrittenRanges, residentOffset } = partition
  let best: DecodedPage | undefined
  for (let fromOffset = query.fromOffset; fromOffset < Infinity;) {
    const span = generationAt({ rewrittenRanges }, fromOffset)
    const found = yield* reads.find(span.generation, { ...query, fromOffset })
    // Also read the span's first page, because the query misses that page if it starts below `fromOffset`.
    const hasFirst = fromOffset < residentOffset
    const first = hasFirst ? yield* reads.at(span.generation, fromOffset) : undefined
    for (const stored of [first, found]) {
      // Pages beyond the span belong to a rewrite that readers do not use yet. A lower generation holds their records.
      if (stored === undefined || stored.baseOffset >= span.nextOffset) continue
      const page = currentPart(stored, { ...span, baseOffset: fromOffset })
      if (query.kind === "since" && (stored === found || page.maxTimestampMs >= query.timestampMs)) return page
      if (query.kind !== "since" && (best === undefined || page.maxTimestampMs > best.maxTimestampMs)) best = page
    }
    fromOffset = span.nextOffset
  }
  return best
})
