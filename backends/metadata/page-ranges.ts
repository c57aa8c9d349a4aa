/**
 * The order in which all adapters delete a topic's index pages, and the limits of bulk calls for the adapters that
 * handle one partition at a time [pure].
 *
 * The SQLite thread loads this file and must not load Effect, so types are imported with `import type`.
 */
import { portLimits } from "#core/ports/limits.ts"
import type {
  DeletedPages,
  IndexPage,
  IndexPageCursor,
  IndexPageRange,
  PartitionOffset
} from "#core/ports/metadata-store.ts"

/** Collects the pages of the ranges in order, and stops after the page that makes the result full. */
export const collectPages = (
  ranges: ReadonlyArray<IndexPageRange>,
  pagesOf: (range: IndexPageRange) => Iterable<IndexPage>
): Array<Array<IndexPage>> => {
  const lists: Array<Array<IndexPage>> = []
  let pages = 0
  let bytes = 0
  for (const range of ranges) {
    const list: Array<IndexPage> = []
    lists.push(list)
    for (const page of pagesOf(range)) {
      list.push(page)
      pages += 1
      bytes += page.page.length
      if (pages >= portLimits.indexPagesPerRead || bytes >= portLimits.indexPageBytesPerRead) return lists
    }
  }
  return lists
}

/** Deletes the pages of one partition after the other, until the limit for one call is reached. */
export const deleteInOrder = (
  below: ReadonlyArray<PartitionOffset>,
  deletePages: (at: PartitionOffset, pagesMax: number) => number
): DeletedPages => {
  let pages = 0
  for (const [index, at] of below.entries()) {
    pages += deletePages(at, portLimits.indexPagesPerDelete - pages)
    if (pages === portLimits.indexPagesPerDelete) return { pages, completed: index }
  }
  return { pages, completed: below.length }
}

export const BEFORE_FIRST_PAGE: IndexPageCursor = { partition: -1, baseOffset: -1 }

const comparePages = (left: IndexPageCursor, right: IndexPageCursor): number =>
  left.partition - right.partition || left.baseOffset - right.baseOffset

/**
 * Returns the cursor of the last page. The pages must be sorted first, because SQL returns deleted rows in no
 * particular order.
 */
export const lastPageOf = (pages: ReadonlyArray<IndexPageCursor>): IndexPageCursor | undefined => {
  const last = pages.toSorted(comparePages).at(-1)
  return last && { partition: last.partition, baseOffset: last.baseOffset }
}
