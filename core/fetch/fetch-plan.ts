/**
 * Selects the runs for a fetch, which fetch-read.ts then reads.
 *
 * Size limits work as in Kafka. Partitions are served in request order, each up to its own limit and together up to the
 * request's limit. The first partition that has records returns at least one batch.
 *
 * fetch-blocks.ts limits the blocks that a fetch reads. It also copies the records out of any block of which the
 * response uses less than half. For a long run (see `fetchLimits.longRunBytes`), a fetch avoids the copy by reserving an
 * extra half of the run's size, if its share of the budget allows.
 *
 * Merging produces long runs, and a consumer needs several fetches to read one. If the long runs of a fetch together
 * exceed `limits.fetchBlockBytesMax`, the partitions that are in the middle of a run are served first, and the other
 * partitions wait for a later fetch. If all partitions took turns instead, each block would be evicted from the cache
 * before its partition was served again.
 *
 * Runs from a partition's `residentOffset` onwards are in the log state, and older runs are in index pages
 * (index-pages.ts). A fetch may need both. `residentOffset` can advance while a page is loading, so all runs are
 * selected again, synchronously, after each load. This keeps the selection free of gaps. One fetch reads at most
 * `fetchLimits.fetchIndexPagesMax` pages. A partition that needs more pages stops early, and the next fetch continues
 * from that point.
 */
import { Effect } from "effect"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { type AbortIndex, lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { type DecodedPage } from "#core/log/checkpoint/index-page.ts"
import { fetchLimits } from "./limits.ts"
import { type ResponseShare } from "./response-budget.ts"
import { type IndexPages } from "./index-pages.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { isLongRun } from "./cache/blocks.ts"
import { type WantedBlock, WantedBlocks } from "./fetch-blocks.ts"
import { gapRunOf } from "./gap-runs.ts"
import { type Abandoned } from "#core/log/features/risks/segment-risks.ts"

/** Runs in offset order, either from a partition's in-memory state or from an index page. */
export type Runs = Pick<PartitionState, "runCount" | "run" | "runIndexOf">

export interface WantedPartition {
  readonly state: PartitionState
  readonly offset: number
  readonly bytesMax: number
  /** The last stable offset, for read_committed consumers. All transactions below it have ended. */
  readonly endOffset?: number
  /** The partition's aborted transactions at the time `endOffset` was read. */
  readonly aborts?: AbortIndex | undefined
  /** Present if the partition has lost offsets. The runs of abandoned segments are served as gaps (gap-runs.ts). */
  readonly abandoned?: Abandoned
}

/**
 * Describes what to read from a partition. For read_committed (`isCommittedOnly`), it captures the transaction state
 * now, so that transactions that start or are deleted during the read do not affect the response.
 */
export const wantedOf = (
  state: PartitionState,
  { offset, bytesMax, isCommittedOnly }: Pick<WantedPartition, "offset" | "bytesMax"> & { isCommittedOnly: boolean }
): WantedPartition => {
  if (!isCommittedOnly) return { state, offset, bytesMax }
  const endOffset = lastStableOffsetOf(state)
  return { state, offset, bytesMax, endOffset, aborts: state.transactions?.aborts }
}

export interface PlannedPartition {
  readonly wanted: WantedPartition
  readonly highWatermark: number
  readonly logStartOffset: number
  readonly runs: ReadonlyArray<RunRef>
  /** The offset after the last run. */
  readonly nextOffset: number
  /** The block of each run. */
  readonly blocks: ReadonlyArray<WantedBlock>
  /** The error that explains why there are no runs, if any. */
  readonly errorCode: number
}

export interface PlannedFetch {
  readonly partitions: ReadonlyArray<PlannedPartition>
  readonly share: ResponseShare
  /** The total size of the runs. The response is only slightly larger. */
  readonly bytesEstimated: number
  /** The memory that the runs' blocks may cost the fetch (see fetch-blocks.ts). */
  readonly blockBytes: number
  /** The sum of `pinnedBytes` over all blocks. It is included in `share`. */
  readonly pinnedBytes: number
  /** Long runs that the next fetches will serve. */
  readonly waiting: ReadonlyArray<RunRef>
}

/** Estimates the bytes of the run from the offset on. */
const bytesFrom = (run: RunRef, offset: number): number =>
  offset <= run.baseOffset
    ? run.byteLength
    : Math.ceil((run.byteLength * (run.nextOffset - offset)) / (run.nextOffset - run.baseOffset))

/**
 * Counts the bytes that can be read, up to `enough`. If the offset is old enough to be in an index page, the function
 * returns `enough` without reading the page.
 */
const availableBytes = ({ state, offset, endOffset = Infinity }: WantedPartition, enough: number): number => {
  if (offset >= Math.min(state.highWatermark, endOffset)) return 0
  if (offset < state.residentOffset) return enough
  let bytes = 0
  for (let index = state.runIndexOf(offset); index < state.runCount && bytes < enough; index++) {
    const run = state.run(index)
    if (run.baseOffset >= endOffset) break
    bytes += bytesFrom(run, offset)
  }
  return bytes
}

export const hasEnough = (wanted: ReadonlyArray<WantedPartition>, minBytes: number): boolean => {
  let bytes = 0
  for (let index = 0; index < wanted.length && bytes < minBytes; index++) {
    const each = wanted[index]!
    bytes += Math.min(availableBytes(each, minBytes - bytes), Math.max(each.bytesMax, 1))
  }
  return bytes >= minBytes
}

/** The index pages that have been loaded for one fetch. */
class ReadPages {
  #count = 0
  #bytes = 0
  /** Partitions with a page that could not be read. */
  readonly failed = new Set<PartitionState>()
  readonly #pages = new Map<PartitionState, Array<DecodedPage>>()

  find(pages: IndexPages["Service"], state: PartitionState, offset: number): DecodedPage | undefined {
    const read = this.#pages.get(state)?.find((page) => page.baseOffset <= offset && offset < page.nextOffset)
    return read ?? pages.cached(state, offset)
  }

  /** Estimates how many more pages fit into the fetch's limit, from the size of the pages that it has loaded. */
  get pagesLeft(): number {
    if (this.#count === 0) return fetchLimits.fetchIndexPagesMax
    return Math.floor((this.#bytesLeft * this.#count) / this.#bytes)
  }

  get #bytesLeft(): number {
    return fetchLimits.fetchIndexPagesMax * fetchLimits.fullIndexPageBytes - this.#bytes
  }

  fail(state: PartitionState): void {
    this.failed.add(state)
    this.#count += 1
    this.#bytes += fetchLimits.fullIndexPageBytes
  }

  /** Holds the page, unless the limit is reached. In that case the fetch can still find the page in the cache. */
  add(state: PartitionState, page: DecodedPage): void {
    if (this.#count >= fetchLimits.fetchIndexPagesMax && this.#bytesLeft <= 0) return
    this.#count += 1
    this.#bytes += page.memoryBytes
    this.#pages.getOrInsert(state, []).push(page)
  }
}

interface MissingPage {
  readonly state: PartitionState
  readonly offset: number
}

/**
 * Selects the runs for a fetch, using their sizes from the log state and the index pages. Returns synchronously if no
 * page has to be loaded, and never fails. While it waits for pages, it releases its share of the response budget so
 * that other fetches can use the memory. It calls `takeShare` again after each load. `spanBytes` is the value of
 * `RunReader.fetchSpanBytes`.
 */
export const planFetch = (
  pages: IndexPages["Service"],
  wanted: ReadonlyArray<WantedPartition>,
  takeShare: () => ResponseShare,
  spanBytes = 0
): PlannedFetch | Effect.Effect<PlannedFetch> => {
  const missing: Array<MissingPage> = []
  const planned = chooseRuns({ pages, read: new ReadPages(), missing, spanBytes }, wanted, takeShare())
  if (missing.length === 0) return planned
  planned.share.shrinkTo(0)
  return pages.withPlanPermit(planWithPages(pages, wanted, takeShare, spanBytes))
}

/** Returns the selection of a future fetch, as far as its index pages are cached. It reserves nothing. */
export const planCached = (
  pages: IndexPages["Service"],
  wanted: ReadonlyArray<WantedPartition>,
  bytesMax: number,
  spanBytes: number
): ReadonlyArray<PlannedPartition> =>
  chooseRuns({ pages, read: new ReadPages(), missing: [], spanBytes }, wanted, { bytesMax, shrinkTo: () => {} })
    .partitions

const planWithPages = Effect.fnUntraced(function* (
  pages: IndexPages["Service"],
  wanted: ReadonlyArray<WantedPartition>,
  takeShare: () => ResponseShare,
  spanBytes: number
) {
  const read = new ReadPages()
  for (let waits = 0; ; waits += 1) {
    const missing: Array<MissingPage> = []
    const planned = chooseRuns({ pages, read, missing, spanBytes }, wanted, takeShare())
    const { pagesLeft } = read
    if (missing.length === 0 || pagesLeft <= 0 || waits === fetchLimits.fetchIndexPagesMax) return planned
    planned.share.shrinkTo(0)
    const loads = missing.slice(0, pagesLeft).map(({ state, offset }) =>
      Effect.match(pages.load(state, offset), {
        onSuccess: (page) => read.add(state, page),
        // IndexPages has already logged the failure.
        onFailure: () => read.fail(state)
      })
    )
    yield* Effect.all(loads, { concurrency: "unbounded", discard: true })
  }
})

interface PageSource {
  readonly pages: IndexPages["Service"]
  readonly read: ReadPages
  /** The pages that must be loaded before the selection is complete. */
  readonly missing: Array<MissingPage>
  readonly spanBytes: number
}

interface Choice {
  readonly source: PageSource
  readonly bytesMax: number
  readonly wantedBlocks: WantedBlocks
  bytesEstimated: number
}

const chooseRuns = (source: PageSource, wanted: ReadonlyArray<WantedPartition>, share: ResponseShare): PlannedFetch => {
  const { bytesMax } = share
  const choose = (wantedBlocks: WantedBlocks) => {
    source.missing.length = 0
    const choice: Choice = { source, bytesMax, wantedBlocks, bytesEstimated: 0 }
    const partitions = wanted.map((each) => choosePartition(choice, each))
    const bytesEstimated = Math.min(choice.bytesEstimated, Math.max(bytesMax, 1))
    return { partitions, share, bytesEstimated, blockBytes: wantedBlocks.heldBytes, waiting: wantedBlocks.waiting }
  }
  let planned = choose(new WantedBlocks(source.spanBytes))
  if (planned.waiting.length > 0) planned = choose(begunBlocks(source, wanted))
  const pinnedBytes = pinLongRuns(planned.partitions, bytesMax - planned.bytesEstimated)
  share.shrinkTo(planned.bytesEstimated + pinnedBytes)
  return { ...planned, pinnedBytes }
}

const pinLongRuns = (partitions: ReadonlyArray<PlannedPartition>, bytesMax: number): number => {
  let bytes = 0
  for (const { blocks } of partitions) {
    for (const block of blocks) {
      const half = Math.ceil(block.byteLength / 2)
      if (block.isLongRun && bytes + half <= bytesMax) bytes += block.pinnedBytes = half
    }
  }
  return bytes
}

/** Returns the blocks of the long runs that earlier fetches have started to read. */
const begunBlocks = (source: PageSource, wanted: ReadonlyArray<WantedPartition>): WantedBlocks => {
  const blocks = new WantedBlocks(source.spanBytes)
  for (const { state, offset, endOffset = Infinity } of wanted) {
    if (offset < state.logStartOffset || offset >= Math.min(state.highWatermark, endOffset)) continue
    const runs = runsFrom(source, state, offset)
    const run = runs?.run(runs.runIndexOf(offset))
    if (run === undefined || offset <= run.baseOffset || !isLongRun(run)) continue
    blocks.take(run)
  }
  return blocks
}

const choosePartition = (choice: Choice, wanted: WantedPartition): PlannedPartition => {
  const { state, offset, endOffset = Infinity } = wanted
  const { highWatermark, logStartOffset } = state
  const runs: Array<RunRef> = []
  const blocks: Array<WantedBlock> = []
  const isFirst = choice.bytesEstimated === 0
  let bytes = 0
  let nextOffset = offset
  const isFull = (): boolean => {
    const isAtLimit = bytes >= wanted.bytesMax || choice.bytesEstimated + bytes >= choice.bytesMax
    return isAtLimit && !(isFirst && runs.length === 0)
  }
  const hasRoomFor = (run: RunRef): boolean =>
    mayFit(state, run, bytes, wanted.bytesMax) && mayFit(state, run, choice.bytesEstimated + bytes, choice.bytesMax)
  // The offset may have been deleted since the request arrived. Records below the log start are never served.
  const isDeleted = offset < logStartOffset
  let errorCode: number = isDeleted ? errorCodes.OFFSET_OUT_OF_RANGE : errorCodes.NONE
  choosing: while (!isDeleted && nextOffset < Math.min(highWatermark, endOffset) && !isFull()) {
    const known = runsFrom(choice.source, state, nextOffset)
    if (known === undefined) {
      if (runs.length === 0 && choice.source.read.failed.has(state)) errorCode = errorCodes.KAFKA_STORAGE_ERROR
      break
    }
    for (let index = known.runIndexOf(nextOffset); index < known.runCount; index++) {
      if (isFull()) break choosing
      index = lastOfGap(known, index, wanted)
      const stored = known.run(index)
      if (stored.baseOffset >= endOffset) break choosing
      const run = wanted.abandoned?.has(stored.segment) === true ? gapRunOf(stored, endOffset) : stored
      // Runs overlap if a rewrite replaced the runs between the reads of two index pages. Stop, to avoid serving
      // records twice.
      if (runs.length > 0 && run.baseOffset < nextOffset) break choosing
      if (!hasRoomFor(run)) break choosing
      const block = choice.wantedBlocks.take(run)
      // The block exceeds the fetch's limit. Stop only this partition, because later partitions may have runs in blocks
      // that are already selected.
      if (block === undefined) break choosing
      runs.push(run)
      blocks.push(block)
      bytes += bytesFrom(run, offset)
      nextOffset = run.nextOffset
    }
  }
  choice.bytesEstimated += Math.min(bytes, Math.max(wanted.bytesMax, 1))
  return { wanted, highWatermark, logStartOffset, runs, nextOffset, blocks, errorCode }
}

/** Skips to the last of consecutive abandoned runs, because one empty batch moves a consumer past all of them. */
const lastOfGap = (runs: Runs, index: number, { abandoned, endOffset = Infinity }: WantedPartition): number => {
  if (abandoned === undefined) return index
  const isGap = (at: number): boolean =>
    at < runs.runCount && runs.run(at).baseOffset < endOffset && abandoned.has(runs.run(at).segment)
  let last = index
  while (isGap(last) && isGap(last + 1)) last++
  return last
}

/**
 * Returns the runs that contain the offset, from the log state or from an index page. If the page is not loaded, adds
 * it to `missing`.
 */
const runsFrom = ({ pages, read, missing }: PageSource, state: PartitionState, offset: number): Runs | undefined => {
  if (offset >= state.residentOffset) return state
  const page = read.find(pages, state, offset)
  if (page !== undefined) return page.runs
  if (!read.failed.has(state)) missing.push({ state, offset })
  return undefined
}

/**
 * The size of the batch that each partition served last.
 *
 * The log knows the sizes of runs, but not of their batches. If batches have 950 KiB and the consumer's limit is 1 MiB,
 * a fetch would therefore read two runs and serve one. The size of the last batch predicts that the second run is
 * useless.
 */
const lastBatchBytes = new WeakMap<PartitionState, number>()

export const noteBatchServed = (state: PartitionState, batchBytes: number): void => {
  lastBatchBytes.set(state, batchBytes)
}

/**
 * Returns whether the run's first batch probably fits into a limit of `bytesMax`, of which `usedBytes` are taken. It is
 * always true while at most half of the limit is taken, so a wrong prediction still leaves a response half full.
 */
const mayFit = (state: PartitionState, run: RunRef, usedBytes: number, bytesMax: number): boolean =>
  bytesMax - usedBytes >= Math.min(run.byteLength, lastBatchBytes.get(state) ?? 0, bytesMax / 2)
