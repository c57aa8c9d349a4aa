/**
 * Loads the runs of many partitions from index pages, with a few statements in all, and combines consecutive runs into
 * the pieces of a plan.
 *
 * A merge reads each page once, so these reads bypass the page cache, whose pages consumers may need again. Only a page
 * that is missing or damaged is read through the cache, which logs the problem, or finds that this agent was lagging
 * behind the log.
 */
import { Effect } from "effect"
import { type DecodedPage, decodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { unlessDamaged } from "#core/log/format/entry-bytes.ts"
import { logLimits } from "#core/log/limits.ts"
import { generationAt, type GenerationSpan, pageKeyOf, type RewritePiece } from "#core/log/state/generations.ts"
import { type LogState, type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { readPageRanges } from "#core/log/tail/bulk-pages.ts"
import { currentPart } from "#core/log/tail/current-pages.ts"
import { type IndexPage, type IndexPageRange, type MetadataCalls } from "#core/ports/metadata-store.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { rewriteLimits } from "./limits.ts"
import {
  retryable,
  type RewriteFailed,
  type RewriteTools,
  type StoredRun,
  unfit,
  type WantedRuns
} from "./rewrite-kind.ts"
import { type OffsetRange } from "../garbage-collection/page-walk.ts"
import { type RewritePlan, spansOf } from "#core/log/features/rewrites/format.ts"
import { compactionLimits } from "#core/log/features/rewrites/limits.ts"
import { groupsWithin } from "#core/model/collections/sized-groups.ts"

export interface PageSource {
  readonly store: Pick<MetadataCalls, "readIndexPages">
  readonly loadPage: (partition: PartitionState, offset: number) => Effect.Effect<DecodedPage, RewriteFailed>
}

/** The progress of loading the runs of one partition. */
interface Load {
  readonly wanted: WantedRuns
  readonly runs: Array<StoredRun>
  offset: number
  bytes: number
  pages: number
  /** True if the next page is unreadable, or was written before pages had byte positions. */
  isBlocked: boolean
}

/** Implements `RewriteTools.loadStoredRuns`. */
export const loadStoredRuns = Effect.fnUntraced(function* (
  source: PageSource,
  wanted: ReadonlyArray<WantedRuns>
): Effect.fn.Return<ReadonlyArray<ReadonlyArray<StoredRun>>, RewriteFailed> {
  const start = { bytes: 0, pages: 0, isBlocked: false }
  const loads = wanted.map((each): Load => ({ ...start, wanted: each, runs: [], offset: each.fromOffset }))
  const yieldAfter = makeYielder(rewriteLimits.rewriteYieldRuns)
  for (let open = loads.filter(wantsMore); open.length > 0; open = open.filter(wantsMore)) {
    const spans = open.map((load) => generationAt(load.wanted.partition, load.offset))
    const ranges = open.map((load, index) => nextRangeOf(load, spans[index]!))
    const lists = yield* Effect.mapError(readPageRanges(source.store, ranges), retryable)
    for (const [index, load] of open.entries()) {
      const { offset } = load
      const decodedRuns = addPages(load, lists[index]!, spans[index]!)
      if (load.offset === offset && !load.isBlocked) yield* addPageFromCache(source, load)
      yield* yieldAfter(decodedRuns)
    }
  }
  return loads.map(({ runs }) => runs)
})

const wantsMore = ({ wanted, runs, offset, bytes, isBlocked }: Load): boolean =>
  !isBlocked &&
  offset < wanted.toOffset &&
  bytes < (wanted.bytesMax ?? Infinity) &&
  runs.length < (wanted.runsMax ?? Infinity)

const nextRangeOf = (load: Load, { generation, nextOffset }: GenerationSpan): IndexPageRange => {
  const { partition, toOffset } = load.wanted
  const key = pageKeyOf(partition.topic.topicId, partition.partition, generation)
  return { ...key, fromOffset: load.offset, toOffset: Math.min(toOffset, nextOffset), pagesMax: pagesNeeded(load) }
}

/** Estimates the number of pages that are still needed, from the pages that have been read so far. */
const pagesNeeded = ({ wanted: { bytesMax = Infinity, runsMax = Infinity }, runs, bytes, pages }: Load): number => {
  const growth = Math.min(bytesMax / bytes, runsMax / runs.length) - 1
  if (pages === 0) return bytesMax === Infinity && runsMax === Infinity ? logLimits.indexPageRuns : 1
  return Math.min(Math.ceil(pages * growth), logLimits.indexPageRuns)
}

/** Adds the runs of consecutive pages, and stops at a gap or a damaged page. Returns the number of runs decoded. */
const addPages = (load: Load, rows: ReadonlyArray<IndexPage>, span: GenerationSpan): number => {
  let decodedRuns = 0
  for (const row of rows) {
    if (!wantsMore(load) || row.baseOffset > load.offset || row.nextOffset <= load.offset) break
    const page = decodeIfValid(row)
    if (page === undefined) break
    addRuns(load, currentPart(page, span))
    decodedRuns += page.runs.runCount
  }
  return decodedRuns
}

export const decodeIfValid = (row: IndexPage): DecodedPage | undefined => unlessDamaged(() => decodeIndexPage(row))

const addPageFromCache = (source: PageSource, load: Load): Effect.Effect<void, RewriteFailed> =>
  source.loadPage(load.wanted.partition, load.offset).pipe(
    Effect.map((page) => addRuns(load, page)),
    Effect.catch((error) => (error.reason === "unfit" ? Effect.sync(() => void (load.isBlocked = true)) : error))
  )

const addRuns = (load: Load, { position, runs }: DecodedPage): void => {
  const first = runs.runIndexOf(load.offset)
  // A swap between two reads can replace the runs, after which the new page's runs no longer continue the loaded ones.
  if (position === undefined || (load.runs.length > 0 && runs.run(first).baseOffset !== load.offset)) {
    load.isBlocked = true
    return
  }
  let endPosition = position + runs.byteLengthOf(0, first)
  for (let index = first; index < runs.runCount && wantsMore(load); index++) {
    const run = runs.run(index)
    endPosition += run.byteLength
    load.runs.push({ run, endPosition })
    load.offset = run.nextOffset
    load.bytes += run.byteLength
  }
  load.pages++
}

export const bytesOfRuns = (runs: ReadonlyArray<StoredRun>): number =>
  runs.reduce((sum, { run }) => sum + run.byteLength, 0)

/** Describes consecutive runs of a partition as one piece of a plan. */
export const pieceOf = (
  partition: PartitionState,
  generation: number,
  runs: ReadonlyArray<StoredRun>
): RewritePiece => ({
  topicId: partition.topic.topicId,
  partition: partition.partition,
  generation,
  baseOffset: runs[0]!.run.baseOffset,
  nextOffset: runs.at(-1)!.run.nextOffset,
  inputBytes: bytesOfRuns(runs),
  position: runs.at(-1)!.endPosition
})

/**
 * Selects a partition's leading runs for one plan of a compaction or a move, and groups them into pieces that each
 * become one output run. The first run is always accepted.
 */
export const piecesWithin = (
  { isDeletedFrom, retentionMs }: { readonly isDeletedFrom: boolean; readonly retentionMs: number },
  { partition, generation }: { readonly partition: PartitionState; readonly generation: number },
  stored: ReadonlyArray<StoredRun>
): ReadonlyArray<RewritePiece> => {
  const { pieceBytes, planBytes, planPieces, planRuns, runSpanShare } = compactionLimits
  const spanMsMax = (isDeletedFrom && retentionMs >= 0 ? retentionMs : Infinity) * runSpanShare
  const pieces: Array<Array<StoredRun>> = []
  // The time range of the last piece ignores runs without timestamps.
  let last = EMPTY_PIECE
  let bytes = 0
  for (const [index, each] of stored.entries()) {
    bytes += each.run.byteLength
    if (index > 0 && (index === planRuns || bytes > planBytes)) break
    last = withRun(last, each.run)
    if (index === 0 || last.bytes > pieceBytes || last.latestMs - last.earliestMs > spanMsMax) {
      if (pieces.length === planPieces) break
      pieces.push([])
      last = withRun(EMPTY_PIECE, each.run)
    }
    pieces.at(-1)!.push(each)
  }
  return pieces.map((runs) => pieceOf(partition, generation, runs))
}

const EMPTY_PIECE = { bytes: 0, earliestMs: Infinity, latestMs: -Infinity }

const withRun = (piece: typeof EMPTY_PIECE, { byteLength, maxTimestampMs }: RunRef): typeof EMPTY_PIECE => ({
  bytes: piece.bytes + byteLength,
  earliestMs: maxTimestampMs > 0 ? Math.min(piece.earliestMs, maxTimestampMs) : piece.earliestMs,
  latestMs: maxTimestampMs > 0 ? Math.max(piece.latestMs, maxTimestampMs) : piece.latestMs
})

/** Groups the runs into reads of at most `compactionLimits.pieceBytes`. */
export const inReads = (runs: ReadonlyArray<RunRef>): ReadonlyArray<ReadonlyArray<RunRef>> =>
  groupsWithin(runs, ({ byteLength }) => byteLength, compactionLimits.pieceBytes)

/** Returns the offsets that the plan reads in each partition that still exists. */
export const inputRangesOf = (state: LogState, plan: RewritePlan): ReadonlyArray<OffsetRange> =>
  [...spansOf(plan).values()].flatMap(({ topicId, partition: index, baseOffset, nextOffset }) => {
    const partition = state.storedTopicById(topicId)?.partitions[index]
    return partition === undefined ? [] : [{ partition, baseOffset, nextOffset }]
  })

/** Returns the pieces of a merge, of about `mergeRunBytes` each. A short remainder is added to the previous piece. */
export const mergePiecesOf = (
  partition: PartitionState,
  generation: number,
  runs: ReadonlyArray<StoredRun>
): ReadonlyArray<RewritePiece> => {
  const { mergeRunBytes } = rewriteLimits
  const pieces: Array<Array<StoredRun>> = []
  let rest = bytesOfRuns(runs)
  let bytes = 0
  for (const stored of runs) {
    const { byteLength } = stored.run
    const isFull =
      bytes + byteLength > 2 * mergeRunBytes || (bytes >= mergeRunBytes && bytes + rest > 2 * mergeRunBytes)
    if (pieces.length === 0 || isFull) {
      pieces.push([])
      bytes = 0
    }
    pieces.at(-1)!.push(stored)
    bytes += byteLength
    rest -= byteLength
  }
  return pieces.map((piece) => pieceOf(partition, generation, piece))
}

/**
 * Loads the input runs of each piece of an open plan, and checks them against the plan. The planner may have seen
 * outdated runs or byte positions, because another plan can be swapped in after the planner reads the index and before
 * it commits this plan. No such swap can happen while the plan is open.
 */
export const loadCheckedInputs = Effect.fnUntraced(function* (
  tools: Pick<RewriteTools, "state" | "loadStoredRuns">,
  pieces: ReadonlyArray<RewritePiece>
): Effect.fn.Return<ReadonlyMap<RewritePiece, ReadonlyArray<RunRef>>, RewriteFailed> {
  const byPartition = Map.groupBy(
    pieces,
    ({ topicId, partition }) => tools.state.storedTopicById(topicId)?.partitions[partition]
  )
  if (byPartition.has(undefined)) return yield* unfit("one of the plan's topics was deleted")
  const wanted = Array.from(byPartition, ([partition, own]) => ({
    partition: partition!,
    fromOffset: own[0]!.baseOffset,
    toOffset: own.at(-1)!.nextOffset
  }))
  const inputs = new Map<RewritePiece, ReadonlyArray<RunRef>>()
  for (const [index, stored] of (yield* tools.loadStoredRuns(wanted)).entries()) {
    const { partition } = wanted[index]!
    let end = 0
    for (const piece of byPartition.get(partition)!) {
      const first = end
      while (end < stored.length && stored[end]!.run.baseOffset < piece.nextOffset) end++
      const runs = stored.slice(first, end)
      if (runs.length === 0 || !isSamePiece(pieceOf(partition, piece.generation, runs), piece)) {
        const where = `offsets ${piece.baseOffset} to ${piece.nextOffset} of ${partition.topic.name}/${piece.partition}`
        return yield* unfit(`the runs at ${where} have changed or are unreadable`)
      }
      const refs = runs.map(({ run }) => run)
      inputs.set(piece, refs)
    }
  }
  return inputs
})

/** A planned piece starts inside its first run if the log start offset was there. */
const isSamePiece = (loaded: RewritePiece, planned: RewritePiece): boolean =>
  loaded.baseOffset <= planned.baseOffset &&
  loaded.nextOffset === planned.nextOffset &&
  loaded.inputBytes === planned.inputBytes &&
  loaded.position === planned.position
