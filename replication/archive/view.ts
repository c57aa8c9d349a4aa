/**
 * Presents the archive as a database, without copying its index anywhere. A dry run, the check of the archive and an
 * agent without a database all read through such a *view*.
 *
 * The base's pages and lists are read from the buckets on demand. Everything else is in a scratch store in memory: the
 * log state at the end of the archive, and the pages and lists of the rows after the base. Writes change only the
 * scratch store.
 */
import { Effect } from "effect"
import { checkpointSlices } from "#core/log/checkpoint/checkpoint.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { skipLosses } from "#core/log/tail/log-history.ts"
import { portLimits } from "#core/ports/limits.ts"
import {
  type IndexPage,
  type IndexPageRange,
  isFullPageRead,
  type MetadataCalls,
  MetadataError,
  type MetadataStore,
  type SegmentList,
  type SegmentListQuery
} from "#core/ports/metadata-store.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { type ArchiveError, ArchiveGap, noValidCopy } from "./archive-buckets.ts"
import { BaseReader } from "./base-reader.ts"
import { loadRecords, startLogAt } from "./load.ts"
import { type LogRead, readLog } from "./log-objects.ts"
import { openArchive, type OpenedArchive } from "./open-archive.ts"
import { replayRows } from "./replay.ts"
import { type ArchiveAccess, listClaims } from "./timelines.ts"

type Store = MetadataStore["Service"]

export interface ArchiveView {
  readonly reader: BaseReader
  readonly store: Store
  /** The log state at the end of the view. The caller must not change it. */
  readonly state: MutableLogState
  /** Describes the first rows that cannot be read, if the archive continues after the view. */
  readonly gap: string | undefined
  readonly ignored: LogRead["ignored"]
  /** Adds the rows that have been archived since. */
  readonly advance: (untilSeq?: number) => Effect.Effect<LogRead, ArchiveError | MetadataError>
}

interface ViewOptions {
  /** An empty store in memory. */
  readonly scratch: Store
  readonly pageRuns?: number | undefined
  readonly untilSeq?: number | undefined
}

export const openView = Effect.fnUntraced(function* (
  archive: OpenedArchive,
  { scratch, pageRuns, untilSeq }: ViewOptions
): Effect.fn.Return<ArchiveView, ArchiveError | MetadataError> {
  const reader = new BaseReader(archive)
  const state = yield* reader.readState()
  const store = overlay(reader, scratch)
  const replay = (storesRows: boolean, lastSeq?: number) =>
    readLog(archive, { from: state, untilSeq: lastSeq }, (rows) =>
      replayRows({ store, state, pageRuns }, rows, storesRows)
    )
  const { gap, ignored } = yield* replay(false, untilSeq)
  yield* loadRecords(reader, scratch)
  yield* skipLosses(scratch, state.shard, { through: archive.base.losses, opensNext: false })
  yield* startLogAt(scratch, state, (yield* inSlices(checkpointSlices(state))).chunks)
  const { unreadable } = archive
  const isBeforeBase = unreadable !== undefined && state.seq < Math.min(unreadable.seq, untilSeq ?? Infinity)
  const ofBase = isBeforeBase ? noValidCopy(unreadable.key).message : undefined
  return { reader, store, state, gap: ofBase ?? gap, ignored, advance: (lastSeq) => replay(true, lastSeq) }
})

const overlay = (reader: BaseReader, scratch: Store): Store => ({
  ...scratch,
  findIndexPage: (options) => asCall("findIndexPage", findPage(reader, scratch, options)),
  readIndexPages: (ranges) => asCall("readIndexPages", readPages(reader, scratch, ranges)),
  segmentLists: (query) => asCall("segmentLists", readLists(reader, scratch, query))
})

const asCall = <A>(operation: string, read: Effect.Effect<A, ArchiveError | MetadataError>) =>
  Effect.mapError(read, (cause) => {
    if (cause._tag === "MetadataError") return cause
    const reason = cause._tag === "ArchiveGap" ? "Corrupt" : "Unavailable"
    return new MetadataError({ reason, outcome: "definite", operation, cause })
  })

const findPage = Effect.fnUntraced(function* (
  reader: BaseReader,
  scratch: Store,
  { topicId, partition, query }: Parameters<MetadataCalls["findIndexPage"]>[0]
) {
  if (query.kind === "offset") {
    const range = { topicId, partition, fromOffset: query.offset, toOffset: query.offset, pagesMax: 1 }
    return (yield* readRange(reader, scratch, range))[0]
  }
  let found = yield* scratch.findIndexPage({ topicId, partition, query })
  const range = { topicId, partition, baseOffset: query.fromOffset, nextOffset: Number.MAX_SAFE_INTEGER }
  yield* reader.scanPages(range, (page) => {
    if (page.baseOffset < query.fromOffset) return true
    const isEarlier = found === undefined || page.baseOffset < found.baseOffset
    if (query.kind === "since") {
      if (isEarlier && page.maxTimestampMs >= query.timestampMs) found = page
      return isEarlier && found !== page
    }
    const lead = page.maxTimestampMs - (found?.maxTimestampMs ?? -Infinity)
    if (lead > 0 || (lead === 0 && isEarlier)) found = page
    return true
  })
  return found
})

const readPages = Effect.fnUntraced(function* (
  reader: BaseReader,
  scratch: Store,
  ranges: ReadonlyArray<IndexPageRange>
) {
  const lists: Array<ReadonlyArray<IndexPage>> = []
  for (const range of ranges) {
    if (range.search === undefined) lists.push(yield* readRange(reader, scratch, range))
    else lists.push([(yield* findPage(reader, scratch, { ...range, query: range.search })) ?? []].flat())
    if (isFullPageRead(lists)) break
  }
  return lists
})

/** The pages of the scratch store follow those of the base. */
const readRange = Effect.fnUntraced(function* (reader: BaseReader, scratch: Store, range: IndexPageRange) {
  const { topicId, partition, fromOffset, toOffset } = range
  const pagesMax = Math.min(range.pagesMax, portLimits.indexPagesPerRead)
  const pages = new Map<number, IndexPage>()
  const offsets = { baseOffset: fromOffset, nextOffset: Math.max(toOffset, fromOffset + 1) }
  const take = (page: IndexPage): boolean => pages.set(page.baseOffset, page).size < pagesMax
  yield* reader.scanPages({ topicId, partition, ...offsets }, take)
  for (const page of (yield* scratch.readIndexPages([range])).flat()) pages.set(page.baseOffset, page)
  const sorted = [...pages.values()].sort((left, right) => left.baseOffset - right.baseOffset)
  const containing = sorted.findLastIndex(({ baseOffset }) => baseOffset <= fromOffset)
  const first = Math.max(0, containing)
  return sorted.slice(first, first + pagesMax)
})

const compareLists = (left: NonNullable<SegmentListQuery["after"]>, right: NonNullable<SegmentListQuery["after"]>) =>
  left.periodMs - right.periodMs || left.throughSeq - right.throughSeq

const readLists = Effect.fnUntraced(function* (reader: BaseReader, scratch: Store, query: SegmentListQuery) {
  const { bucketSet, beforeMs, after, limit } = query
  const fromMs = Math.max(query.fromMs, after?.periodMs ?? 0)
  const isWanted = (list: SegmentList): boolean =>
    list.bucketSet === bucketSet &&
    list.periodMs >= fromMs &&
    list.periodMs < beforeMs &&
    (after === undefined || compareLists(list, after) > 0)
  let lists: ReadonlyArray<SegmentList> = []
  for (const slice of reader.base.slices) {
    if (lists.length < limit && slice.beforeMs > fromMs && slice.fromMs < beforeMs)
      lists = lists.concat((yield* reader.readSlice(slice)).filter(isWanted))
  }
  return lists
    .concat(yield* scratch.segmentLists(query))
    .sort(compareLists)
    .slice(0, limit)
})

export interface NewestViewOptions {
  /** Creates an empty store in memory. */
  readonly makeScratch: Effect.Effect<MetadataStore["Service"]>
  readonly pageRuns: number | undefined
}

/**
 * Opens a view for an agent that serves clients from it. Such a view must never show a history that has been replaced.
 * An agent that has a log state passes its timeline and its seq.
 */
export const openNewestView = Effect.fnUntraced(function* (
  access: ArchiveAccess,
  { makeScratch, pageRuns }: NewestViewOptions,
  { timeline, untilSeq }: { readonly timeline?: number; readonly untilSeq?: number } = {}
): Effect.fn.Return<ArchiveView, ArchiveError | MetadataError> {
  const archive = yield* openArchive(access)
  if (archive === undefined) return yield* new ArchiveGap({ message: "the buckets have no archive" })
  const used = timeline ?? archive.timeline.number
  const newest = Math.max(archive.timeline.number, ...(yield* listClaims(access)))
  if (used < newest) return yield* new ArchiveGap({ message: `timeline ${newest} has replaced timeline ${used}` })
  if (used !== archive.timeline.number) return yield* new ArchiveGap({ message: `timeline ${used} has no base yet` })
  return yield* openView(archive, { scratch: yield* makeScratch, pageRuns, untilSeq })
})
