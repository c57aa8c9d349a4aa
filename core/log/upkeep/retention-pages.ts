/**
 * Reads the index pages of one partition for one retention check (retention.ts).
 *
 * A check reads a partition's pages from the log start forward, and many partitions are checked at the same time. Their
 * reads share calls to the database. A read returns more of the following pages the further the check gets, so a
 * partition needs only a few round trips for all pages that have expired since the last check.
 */
import { Effect, Schema } from "effect"
import { type DecodedPage, decodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { EntryError } from "#core/log/format/entry-bytes.ts"
import { logLimits } from "#core/log/limits.ts"
import { generationAt, pageKeyOf } from "#core/log/state/generations.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type PageReads, readCurrentPage, searchPages } from "#core/log/tail/current-pages.ts"
import { type SharedPageReads } from "#core/log/tail/shared-page-reads.ts"
import { type IndexPage, type MetadataCalls, type MetadataError } from "#core/ports/metadata-store.ts"

export class PageUnusable extends Schema.TaggedError<PageUnusable>()("PageUnusable", { message: Schema.String }) {}

type ReadError = MetadataError | PageUnusable

/** The access to the database that all partitions of a check share. */
export interface PageSource {
  readonly reads: SharedPageReads
  /** Searches one partition's pages by timestamp. Such searches cannot share a call. */
  readonly search: MetadataCalls["findIndexPage"]
}

export class RetentionPages {
  readonly #source: PageSource
  readonly partition: PartitionState
  /** The rows of the last read, preceded by the last row of the read before it. */
  #rows: ReadonlyArray<IndexPage> = []
  #decoded: { readonly row: IndexPage; readonly page: DecodedPage } | undefined

  constructor(source: PageSource, partition: PartitionState) {
    this.#source = source
    this.partition = partition
  }

  /** Returns the current page that contains the offset. */
  at(offset: number): Effect.Effect<DecodedPage, ReadError> {
    return readCurrentPage(this.#pageReads, this.partition, offset)
  }

  /**
   * Returns an offset before which all pages from `fromOffset` have only timestamps below `timestampMs`. `fromOffset`
   * must be the start of a page. The result is at most `endOffset`, below which the pages have no gaps.
   */
  readonly skipOlder = Effect.fnUntraced(function* (
    this: RetentionPages,
    wanted: { readonly fromOffset: number; readonly endOffset: number; readonly timestampMs: number }
  ) {
    const { endOffset, timestampMs } = wanted
    let offset = wanted.fromOffset
    for (let pages = 0, bytes = 0; pages < logLimits.retentionScanPages && bytes < logLimits.retentionScanBytes;) {
      if (offset >= endOffset) return endOffset
      const pagesInBytes = Math.floor(logLimits.retentionReadBytes / (this.#rows.at(-1)?.page.length ?? 1))
      const pagesMax = Math.max(1, Math.min(4 + 3 * pages, logLimits.retentionScanPages - pages, pagesInBytes))
      const row = yield* this.#rowAt(generationAt(this.partition, offset).generation, offset, pagesMax)
      if (row.maxTimestampMs >= timestampMs) return offset
      offset = row.nextOffset
      pages += 1
      bytes += row.page.length
    }
    if (offset >= endOffset) return endOffset
    // Many pages have expired, for example because `retention.ms` was lowered. The search may find a page from an index
    // flush that is still in progress, and the pages before that page may not exist yet.
    const search = { kind: "since", timestampMs, fromOffset: offset } as const
    const later = yield* searchPages(this.#pageReads, this.partition, search)
    // After a concurrent merge, the run that contains `offset` may start below it.
    return Math.min(Math.max(offset, later?.baseOffset ?? endOffset), endOffset)
  })

  get #pageReads(): PageReads<ReadError> {
    return {
      find: (generation, query) =>
        Effect.flatMap(this.#source.search({ ...this.#keyOf(generation), query }), (row) => {
          // `searchPages` checks afterwards that the first page still exists, so that page must be read again.
          this.#rows = []
          return row === undefined ? Effect.undefined : this.#decode(row)
        }),
      at: (generation, offset) => Effect.flatMap(this.#rowAt(generation, offset, 1), (row) => this.#decode(row))
    }
  }

  #keyOf(generation: number) {
    return pageKeyOf(this.partition.topic.topicId, this.partition.partition, generation)
  }

  /** Returns the row that contains the offset. If the row must be read, up to `pagesMax` rows are read. */
  #rowAt(generation: number, offset: number, pagesMax: number): Effect.Effect<IndexPage, ReadError> {
    const key = this.#keyOf(generation)
    const findRow = () =>
      this.#rows.find((row) => row.partition === key.partition && row.baseOffset <= offset && offset < row.nextOffset)
    const known = findRow()
    if (known !== undefined) return Effect.succeed(known)
    const range = { ...key, fromOffset: offset, toOffset: this.partition.residentOffset, pagesMax }
    return Effect.flatMap(this.#source.reads.read(range), (rows) => {
      this.#rows = [...this.#rows.slice(-1), ...rows]
      const row = findRow()
      const message = `no page contains offset ${offset}`
      return row === undefined ? Effect.fail(new PageUnusable({ message })) : Effect.succeed(row)
    })
  }

  #decode(row: IndexPage): Effect.Effect<DecodedPage, PageUnusable> {
    return Effect.try({
      try: () => {
        if (this.#decoded?.row !== row) this.#decoded = { row, page: decodeIndexPage(row) }
        return this.#decoded.page
      },
      catch: (error) => {
        if (error instanceof EntryError) return new PageUnusable({ message: error.message })
        throw error
      }
    })
  }
}
