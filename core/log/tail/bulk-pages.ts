/**
 * Reads, writes and deletes any number of index pages.
 *
 * One call to the database handles a limited number of pages (core/ports/limits.ts), and takes a round trip, which may
 * cross regions. These functions divide their input into such calls, keep several calls in flight, and continue until
 * the work is complete. They do not retry. After a failure, some of the calls may have taken effect, and the caller can
 * safely repeat the whole operation.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { logLimits } from "../limits.ts"
import { sizedGroupsOf } from "#core/model/collections/sized-groups.ts"
import { portLimits } from "#core/ports/limits.ts"
import {
  type IndexPage,
  type IndexPageRange,
  isFullPageRead,
  type MetadataCalls,
  type MetadataError,
  type PartitionOffset
} from "#core/ports/metadata-store.ts"

type PageList = ReadonlyArray<IndexPage>
type PageReader = Pick<MetadataCalls, "readIndexPages">

/**
 * Returns one complete list of pages for each range, in the order of the ranges. The caller limits the size of the
 * result with the number of ranges and their `pagesMax`.
 */
export const readPageRanges = (
  store: PageReader,
  ranges: ReadonlyArray<IndexPageRange>
): Effect.Effect<ReadonlyArray<PageList>, MetadataError> =>
  Effect.map(
    Effect.forEach(chunksOf(ranges, portLimits.indexRangesPerRead), (group) => readCompletely(store, group), {
      concurrency: logLimits.bulkPageCallsInFlight
    }),
    (groups) => groups.flat()
  )

const readCompletely = Effect.fnUntraced(function* (store: PageReader, ranges: ReadonlyArray<IndexPageRange>) {
  const complete: Array<PageList> = []
  /** The pages that have been read so far of the first incomplete range. */
  let started: PageList = []
  while (complete.length < ranges.length) {
    const remaining = ranges.slice(complete.length)
    const last = started.at(-1)
    // A list that was cut continues at its own last page, which the database therefore returns a second time.
    if (last !== undefined) {
      const pagesMax = remaining[0]!.pagesMax - started.length + 1
      remaining[0] = { ...remaining[0]!, fromOffset: last.baseOffset, pagesMax }
    }
    const lists: ReadonlyArray<PageList> = yield* store.readIndexPages(remaining)
    const following = lists[0]!.filter(({ baseOffset }) => baseOffset > (last?.baseOffset ?? -1))
    complete.push([...started, ...following].slice(0, ranges[complete.length]!.pagesMax), ...lists.slice(1))
    const mayBeCut = isFullPageRead(lists) && complete.at(-1)!.length < ranges[complete.length - 1]!.pagesMax
    started = mayBeCut ? complete.pop()! : []
  }
  return complete
})

/** Writes the pages with put-if-absent, in no particular order. */
export const writePages = (
  store: Pick<MetadataCalls, "writeIndexPages">,
  pages: PageList
): Effect.Effect<void, MetadataError> =>
  Effect.forEach(splitIntoWrites(pages), (group) => store.writeIndexPages(group), {
    concurrency: logLimits.bulkPageCallsInFlight,
    discard: true
  })

type PageKeys = ReadonlyArray<Pick<IndexPage, "topicId" | "partition" | "baseOffset">>

export const hasPages = Effect.fnUntraced(function* (
  store: PageReader,
  pages: PageKeys
): Effect.fn.Return<boolean, MetadataError> {
  const ranges = pages.map(({ topicId, partition, baseOffset }) => {
    return { topicId, partition, fromOffset: baseOffset, toOffset: baseOffset + 1, pagesMax: 1 }
  })
  const lists = yield* readPageRanges(store, ranges)
  return lists.every(([found], index) => found?.baseOffset === pages[index]!.baseOffset)
})

const splitIntoWrites = (pages: PageList): ReadonlyArray<PageList> =>
  sizedGroupsOf(pages, ({ page }) => page.length, {
    size: logLimits.indexPageBytesPerWrite,
    itemsMax: portLimits.indexPagesPerWrite
  })

/**
 * Deletes all pages of each partition that extend beyond the partition's offset. A deletion takes one call for each
 * partition, and waits for the standby even if it finds nothing. The last pages are therefore read first, and show which
 * partitions need one. The caller limits the memory for those pages with the number of partitions.
 */
export const cutPagesAfter = Effect.fnUntraced(function* (
  store: Pick<MetadataCalls, "readIndexPages" | "cutIndexPages">,
  ends: ReadonlyArray<PartitionOffset>
): Effect.fn.Return<void, MetadataError> {
  const lastPages = yield* readPageRanges(
    store,
    ends.map(({ topicId, partition }) => {
      return { topicId, partition, fromOffset: Number.MAX_SAFE_INTEGER, toOffset: Number.MAX_SAFE_INTEGER, pagesMax: 1 }
    })
  )
  const exceeded = ends.filter(({ offset }, index) => lastPages[index]!.some(({ nextOffset }) => nextOffset > offset))
  yield* Effect.forEach(exceeded, (end) => store.cutIndexPages(end), {
    concurrency: logLimits.bulkPageCallsInFlight,
    discard: true
  })
})

/** Deletes all pages of each partition that end at or before the partition's offset. */
export const deletePagesBefore = (
  store: Pick<MetadataCalls, "deleteIndexPagesBefore">,
  below: ReadonlyArray<PartitionOffset>
): Effect.Effect<void, MetadataError> =>
  Effect.forEach(chunksOf(below, portLimits.indexRangesPerDelete), (group) => deleteCompletely(store, group), {
    concurrency: logLimits.bulkPageDeletesInFlight,
    discard: true
  })

const deleteCompletely = Effect.fnUntraced(function* (
  store: Pick<MetadataCalls, "deleteIndexPagesBefore">,
  below: ReadonlyArray<PartitionOffset>
) {
  for (let first = 0; first < below.length;) {
    first += (yield* store.deleteIndexPagesBefore(below.slice(first))).completed
  }
})
