/**
 * Reads the live runs of many offset ranges from index pages, in bulk.
 *
 * Invariants:
 * - Each offset of a range is either passed to the caller, or was deleted before the walk ended. The runs of one range
 *   arrive in offset order.
 * - A run comes from the generation that was current when its page was requested.
 * - A missing or damaged page fails the walk, because the segments that it referred to are unknown. A failed read is
 *   retried first.
 */
import { Array as Arr, Effect, Result, Schema } from "effect"
import { decodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { generationAt, pageKeyOf } from "#core/log/state/generations.ts"
import { type LogState, type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type IndexPage, type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type ExtentOffsets } from "./extents.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { unlessDamaged } from "#core/log/format/entry-bytes.ts"
import { gcLimits } from "./limits.ts"

export class IndexUnreadable extends Schema.TaggedError<IndexUnreadable>()("IndexUnreadable", {
  message: Schema.String
}) {}

export type WalkError = MetadataError | IndexUnreadable

export interface IndexSource {
  readonly store: Pick<MetadataStore["Service"], "readIndexPages">
  readonly state: LogState
}

/** The offsets [baseOffset, nextOffset) of a partition, which must be below its `residentOffset`. */
export interface OffsetRange {
  readonly partition: PartitionState
  readonly baseOffset: number
  readonly nextOffset: number
}

export interface PageVisitor<Range> {
  /**
   * Receives the runs of one page that overlap `unread`, the part of the range that remains in the page's generation.
   * There is at least one run. The first and the last run may extend beyond `unread`.
   */
  readonly take: (runs: ReadonlyArray<RunRef>, range: Range, unread: ExtentOffsets) => void
  /** Ends the walk early. */
  readonly isDone?: () => boolean
}

/** The number of ranges that keeps all concurrent calls of a walk full. */
export const rangesPerWalk = (): number => gcLimits.gcCallsInFlight * portLimits.indexRangesPerRead

export const walkPages = <Range extends OffsetRange>(
  source: IndexSource,
  ranges: ReadonlyArray<Range>,
  visitor: PageVisitor<Range>
): Effect.Effect<void, WalkError> => {
  const rangesPerCall = Math.ceil(Math.min(ranges.length, rangesPerWalk()) / gcLimits.gcCallsInFlight)
  return Effect.forEach(Arr.chunksOf(ranges, rangesPerCall), (some) => walkTogether(source, some, visitor), {
    concurrency: gcLimits.gcCallsInFlight,
    discard: true
  })
}

interface Cursor<Range> {
  readonly range: Range
  /** The first offset that has not been passed to the visitor. */
  offset: number
}

/** The part of a range that one call requests. It lies within one generation. */
interface Request<Range> {
  readonly cursor: Cursor<Range>
  readonly generation: number
  readonly toOffset: number
}

/** Walks ranges that fit into one call, until all of them are complete. */
const walkTogether = Effect.fnUntraced(function* <Range extends OffsetRange>(
  { store, state }: IndexSource,
  ranges: ReadonlyArray<Range>,
  visitor: PageVisitor<Range>
): Effect.fn.Return<void, WalkError> {
  const cursors = ranges.map((range) => ({ range, offset: range.baseOffset }))
  const yieldAfter = makeYielder(gcLimits.gcSliceItems)
  while (visitor.isDone?.() !== true) {
    const requests = cursors.flatMap((cursor) => nextRequest(state, cursor) ?? [])
    if (requests.length === 0) return
    const pagesMax = Math.ceil(portLimits.indexPagesPerRead / requests.length)
    const queries = requests.map(({ cursor: { range, offset }, generation, toOffset }) => {
      const key = pageKeyOf(range.partition.topic.topicId, range.partition.partition, generation)
      return { ...key, fromOffset: offset, toOffset, pagesMax }
    })
    const lists = yield* withRetries(() => store.readIndexPages(queries))
    for (const [index, rows] of lists.entries()) {
      const request = requests[index]!
      const { cursor, generation, toOffset } = request
      // A list is empty if its pages are missing, or if it is the last list and the size limit has cut it.
      if (rows.length === 0 && index === 0) yield* failUnlessObsolete(state, request)
      for (const row of rows) {
        if (row.baseOffset > cursor.offset || row.nextOffset <= cursor.offset) {
          yield* failUnlessObsolete(state, request)
          break
        }
        const runs = yield* Effect.try({
          try: () => runsInRequest(row, request),
          catch: (error) => unreadable(cursor, String(error))
        })
        visitor.take(runs, cursor.range, { generation, baseOffset: cursor.offset, nextOffset: toOffset })
        cursor.offset = runs.at(-1)!.nextOffset
        yield* yieldAfter(runs.length + gcLimits.gcPageWeight)
      }
    }
  }
})

/** Moves the cursor past deleted records. Returns undefined if its range is complete. */
const nextRequest = <Range extends OffsetRange>(state: LogState, cursor: Cursor<Range>): Request<Range> | undefined => {
  const { partition, nextOffset } = cursor.range
  cursor.offset = Math.max(cursor.offset, partition.logStartOffset)
  if (cursor.offset >= nextOffset || state.storedTopicById(partition.topic.topicId) === undefined) return undefined
  const span = generationAt(partition, cursor.offset)
  return { cursor, generation: span.generation, toOffset: Math.min(nextOffset, span.nextOffset) }
}

const runsInRequest = (row: IndexPage, { cursor, toOffset }: Request<OffsetRange>): ReadonlyArray<RunRef> => {
  const { runs } = decodeIndexPage(row)
  const end = row.nextOffset <= toOffset ? runs.runCount : runs.runIndexOf(toOffset - 1) + 1
  const inRequest: Array<RunRef> = []
  for (let index = runs.runIndexOf(cursor.offset); index < end; index += 1) inRequest.push(runs.run(index))
  return inRequest
}

/** A page may be deleted legitimately while it is being read. The next call then requests what has replaced it. */
const failUnlessObsolete = (
  state: LogState,
  { cursor, generation }: Request<OffsetRange>
): Effect.Effect<void, IndexUnreadable> => {
  const { partition } = cursor.range
  const isObsolete =
    state.storedTopicById(partition.topic.topicId) === undefined ||
    cursor.offset < partition.logStartOffset ||
    generationAt(partition, cursor.offset).generation !== generation
  return isObsolete ? Effect.void : Effect.fail(unreadable(cursor, "no index page contains it"))
}

const unreadable = ({ range: { partition }, offset }: Cursor<OffsetRange>, why: string): IndexUnreadable =>
  new IndexUnreadable({
    message: `offset ${offset} of partition ${partition.partition} of ${partition.topic.name}: ${why}`
  })

/**
 * A walk can read millions of pages, and its result is lost when it fails. A read is therefore retried for longer than
 * a database failover takes.
 */
const withRetries = Effect.fnUntraced(function* <A>(
  read: () => Effect.Effect<A, MetadataError>
): Effect.fn.Return<A, MetadataError> {
  const backoff = { firstMs: gcLimits.gcRetryMs, maxMs: gcLimits.gcRetryMsMax }
  for (let attempt = 1; ; attempt++) {
    const result = yield* Effect.result(read())
    if (Result.isSuccess(result)) return result.success
    if (!result.failure.isRetryable || attempt >= gcLimits.gcAttemptsMax) return yield* result.failure
    // The first retry is immediate: a single failure is usually one broken connection.
    if (attempt > 1) yield* Effect.sleep(pauseAfter(attempt - 1, backoff))
  }
})

/** A damaged page has no runs. */
export const runsOfPage = (page: IndexPage): ReadonlyArray<RunRef> => {
  const runs = unlessDamaged(() => decodeIndexPage(page))?.runs
  return runs === undefined ? [] : Array.from({ length: runs.runCount }, (_, index) => runs.run(index))
}
