/**
 * Writes the new index pages of a rewrite before its swap, and deletes the superseded (hidden) pages after the swap.
 *
 * Both operations depend only on the log. They can therefore be repeated, even by an agent that was frozen for any
 * length of time.
 */
import { Effect } from "effect"
import { encodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { spansOf } from "#core/log/features/rewrites/format.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type HiddenPages, type OpenRewrite, runsOfRewrite } from "#core/log/features/rewrites/rewrites.ts"
import { bytesOfGeneration, pageKeyOf } from "#core/log/state/generations.ts"
import { deletePagesBefore, readPageRanges, writePages } from "#core/log/tail/bulk-pages.ts"
import { type IndexPage, type MetadataStore } from "#core/ports/metadata-store.ts"

type Store = MetadataStore["Service"]

/** Builds the new index pages of a plan that is sealed but not yet swapped in this log state. */
export const pagesOfRewrite = (state: LogState, rewrite: OpenRewrite): ReadonlyArray<IndexPage> => {
  const runsByKey = runsOfRewrite(rewrite)
  const pages: Array<IndexPage> = []
  for (const [key, { topicId, partition: index, generation }] of spansOf(rewrite.plan)) {
    const partition = state.storedTopicById(topicId)?.partitions[index]
    if (partition === undefined) continue
    const runs = runsByKey.get(key)!
    const all = { ...pageKeyOf(topicId, index, generation), runCount: runs.length, run: (at: number) => runs[at]! }
    let position = bytesOfGeneration(partition, generation)
    for (let first = 0; first < runs.length;) {
      const { page, runCount, runBytes } = encodeIndexPage({ ...all, position }, first)
      pages.push(page)
      first += runCount
      position += runBytes
    }
  }
  return pages
}

/**
 * Writes the pages, reads them back, and returns the pages that are missing or differ. The database can have a
 * different page for the same offsets only if it has lost log entries but kept their pages.
 */
export const writeVerifiedPages = Effect.fnUntraced(function* (store: Store, pages: ReadonlyArray<IndexPage>) {
  yield* writePages(store, pages)
  const lastOffsets = pages.map(({ topicId, partition, nextOffset }) => {
    return { topicId, partition, fromOffset: nextOffset - 1, toOffset: nextOffset, pagesMax: 1 }
  })
  const stored = yield* readPageRanges(store, lastOffsets)
  return pages.filter(({ page }, index) => {
    const [found] = stored[index]!
    return found === undefined || Buffer.compare(found.page, page) !== 0
  })
})

export const deleteHiddenPages = (store: Store, hidden: ReadonlyArray<HiddenPages>) =>
  deletePagesBefore(
    store,
    hidden.flatMap(({ topicId, partition, generations, offset }) =>
      generations.map((generation) => ({ ...pageKeyOf(topicId, partition, generation), offset }))
    )
  )
