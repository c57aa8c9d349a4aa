/**
 * The index pages of the in-memory metadata store (memory.ts).
 *
 * The benchmark of a large cluster keeps millions of pages here. A lookup by offset is therefore a binary search, and
 * no call visits the partitions that it does not concern.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import {
  type DeletedPages,
  type IndexPage,
  type IndexPageCursor,
  type IndexPageQuery,
  type IndexPageRange,
  type PageCut,
  type PartitionOffset
} from "#core/ports/metadata-store.ts"
import { BEFORE_FIRST_PAGE, collectPages, deleteInOrder } from "./page-ranges.ts"
import { countWhile } from "#core/model/collections/sorted-values.ts"

type PageKey = Pick<IndexPage, "topicId" | "partition">

interface StoredPage extends Pick<IndexPage, "baseOffset" | "nextOffset" | "maxTimestampMs"> {
  /** The page's bytes in Latin-1. A string cannot be modified, and takes much less memory than a small buffer. */
  readonly bytes: string
}

interface StoredTopic {
  /** The pages of each partition, sorted by base offset. */
  readonly partitions: Map<number, Array<StoredPage>>
  /** The keys of `partitions` in ascending order. A purge sorts them, and a new partition invalidates them. */
  sortedPartitions: ReadonlyArray<number> | undefined
}

export class MemoryPages {
  private readonly topics = new Map<Uuid, StoredTopic>()

  write(pages: ReadonlyArray<IndexPage>): void {
    for (const written of pages) {
      const { baseOffset, nextOffset, maxTimestampMs, page } = written
      const known = this.pagesToExtend(written)
      const at = countThrough(known, baseOffset)
      if (known[at - 1]?.baseOffset === baseOffset) continue
      const bytes = Buffer.from(page.buffer, page.byteOffset, page.length).toString("latin1")
      known.splice(at, 0, { baseOffset, nextOffset, maxTimestampMs, bytes })
    }
  }

  find(wanted: PageKey & { readonly query: IndexPageQuery }): IndexPage | undefined {
    const found = choosePage(this.pagesOf(wanted), wanted.query)
    return found && rowOf(wanted, found)
  }

  read(ranges: ReadonlyArray<IndexPageRange>): ReadonlyArray<ReadonlyArray<IndexPage>> {
    return collectPages(ranges, (range) => {
      if (range.search !== undefined) return [this.find({ ...range, query: range.search }) ?? []].flat()
      const pages = this.pagesOf(range)
      const first = Math.max(0, countThrough(pages, range.fromOffset) - 1)
      const end = countThrough(pages, Math.max(range.fromOffset, range.toOffset - 1))
      return pages
        .slice(first, Math.min(end, first + range.pagesMax))
        .values()
        .map((page) => rowOf(range, page))
    })
  }

  cut({ toOffset = Infinity, ...at }: PageCut): number {
    const pages = this.pagesOf(at)
    const first = countEndingBy(pages, at.offset)
    return pages.splice(first, countThrough(pages, toOffset - 1) - first).length
  }

  deleteOfTopic(topicId: Uuid, after = BEFORE_FIRST_PAGE): IndexPageCursor | undefined {
    const topic = this.topics.get(topicId)
    if (topic === undefined) return undefined
    const sorted = (topic.sortedPartitions ??= [...topic.partitions.keys()].sort((left, right) => left - right))
    let last: IndexPageCursor | undefined
    let left: number = portLimits.indexPagesPerDelete
    for (
      let at = countWhile(sorted, (partition) => partition < after.partition);
      at < sorted.length && left > 0;
      at++
    ) {
      const partition = sorted[at]!
      const pages = this.pagesOf({ topicId, partition })
      const deleted = pages.splice(partition === after.partition ? countThrough(pages, after.baseOffset) : 0, left)
      left -= deleted.length
      if (deleted.length > 0) last = { partition, baseOffset: deleted.at(-1)!.baseOffset }
      if (pages.length === 0) topic.partitions.delete(partition)
    }
    if (topic.partitions.size === 0) this.topics.delete(topicId)
    return last
  }

  deleteBefore(below: ReadonlyArray<PartitionOffset>): DeletedPages {
    return deleteInOrder(below, (at, pagesMax) => {
      const pages = this.pagesOf(at)
      return pages.splice(0, Math.min(countEndingBy(pages, at.offset), pagesMax)).length
    })
  }

  private pagesOf({ topicId, partition }: PageKey): Array<StoredPage> {
    return this.topics.get(topicId)?.partitions.get(partition) ?? []
  }

  /** Returns the partition's pages, and adds the partition if it is new. */
  private pagesToExtend({ topicId, partition }: PageKey): Array<StoredPage> {
    const topic = this.topics.getOrInsert(topicId, { partitions: new Map(), sortedPartitions: undefined })
    if (!topic.partitions.has(partition)) topic.sortedPartitions = undefined
    return topic.partitions.getOrInsert(partition, [])
  }
}

const rowOf = ({ topicId, partition }: PageKey, stored: StoredPage): IndexPage => {
  const { baseOffset, nextOffset, maxTimestampMs, bytes } = stored
  return { topicId, partition, baseOffset, nextOffset, maxTimestampMs, page: Buffer.from(bytes, "latin1") }
}

const countThrough = (pages: ReadonlyArray<StoredPage>, offset: number): number =>
  countWhile(pages, ({ baseOffset }) => baseOffset <= offset)

const countEndingBy = (pages: ReadonlyArray<StoredPage>, offset: number): number =>
  countWhile(pages, ({ nextOffset }) => nextOffset <= offset)

const choosePage = (pages: ReadonlyArray<StoredPage>, query: IndexPageQuery): StoredPage | undefined => {
  if (query.kind === "offset") return pages[countThrough(pages, query.offset) - 1]
  let largest: StoredPage | undefined
  for (let at = countThrough(pages, query.fromOffset - 1); at < pages.length; at++) {
    const page = pages[at]!
    if (query.kind === "since" && page.maxTimestampMs >= query.timestampMs) return page
    if (largest === undefined || page.maxTimestampMs > largest.maxTimestampMs) largest = page
  }
  return query.kind === "since" ? undefined : largest
}
