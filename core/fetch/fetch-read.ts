/**
 * Reads the runs that fetch-plan.ts has selected, and slices out the batches of the response.
 *
 * The memory for a response is reserved before anything is read, and released when the response has been written to
 * the socket. So even a thousand consumers that do not read their responses use little more memory than the fetch budget.
 */
import { Effect } from "effect"
import { type RunRef } from "#core/log/state/log-state.ts"
import { type Budget } from "#core/model/budget.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { BATCH_HEADER_BYTES } from "#core/records/batch-header.ts"
import { type Hold } from "#core/server/request.ts"
import {
  noteBatchServed,
  type PlannedFetch,
  type WantedPartition,
  planCached,
  type PlannedPartition
} from "./fetch-plan.ts"
import { isSparse, LoadedRuns, ResponseViews, type WantedBlock } from "./fetch-blocks.ts"
import { sliceRun } from "./run-bytes.ts"
import { type RunReader } from "./run-reader.ts"
import { type AbortedTransaction } from "#core/log/state/transaction-log.ts"
import { isLongRun } from "./cache/blocks.ts"
import { type IndexPages } from "./index-pages.ts"
import { fetchLimits } from "./limits.ts"
import { type RunsOfBlock } from "./cache/read-ahead.ts"

export interface PartitionRead {
  readonly errorCode: number
  /** The high watermark and log start at the time the runs were selected, so the records always lie between them. */
  readonly highWatermark: number
  readonly logStartOffset: number
  readonly records: ReadonlyArray<Buffer>
  readonly bytes: number
  readonly offsetCount: number
  /** The offset after the last record, or -1 if there are no records. */
  readonly nextOffset: number
  /** The base offset of the next batch if `endOffset` has ended the read within a run, and otherwise -1 or absent. */
  readonly followingOffset?: number
  /** Whether the last batch that was read has no records. */
  readonly endsEmpty?: boolean
  /** The aborted transactions that a read_committed response lists (`withAborted`). */
  readonly aborted?: ReadonlyArray<AbortedTransaction>
}

export interface FetchRead {
  readonly results: ReadonlyMap<WantedPartition, PartitionRead>
  readonly bytes: number
}

interface FetchServices extends ReadServices {
  /** The memory budget for fetches (see `AgentServices`). */
  readonly fetchBudget: Budget
}

/**
 * Reserves memory and reads the selected runs. The records stay valid until `hold` releases them. The function never
 * fails: a partition that cannot be read gets an error code.
 */
export const readPlan = (services: FetchServices, planned: PlannedFetch, hold: Hold): Effect.Effect<FetchRead> => {
  const { bytesEstimated, blockBytes } = planned
  if (bytesEstimated === 0) {
    const results = new Map<WantedPartition, PartitionRead>()
    for (const { wanted, errorCode, highWatermark, logStartOffset } of planned.partitions) {
      results.set(wanted, {
        errorCode,
        highWatermark,
        logStartOffset,
        records: [],
        bytes: 0,
        offsetCount: 0,
        nextOffset: -1
      })
    }
    return Effect.succeed({ results, bytes: 0 })
  }
  const { fetchBudget } = services
  let heldBytes = 0
  const shrinkTo = (bytes: number): void => {
    if (bytes >= heldBytes) return
    fetchBudget.release(heldBytes - bytes)
    heldBytes = bytes
  }
  // The response's bytes stay reserved until they are written to the socket. The blocks stay reserved until the records
  // are sliced out.
  const reserve = Effect.callback<void>((resume) => {
    const cancel = fetchBudget.reserve(bytesEstimated + blockBytes, () => {
      heldBytes = bytesEstimated + blockBytes
      hold(() => shrinkTo(0))
      resume(Effect.void)
    })
    return Effect.sync(cancel)
  })
  const loaded = new LoadedRuns()
  const reading = Effect.gen(function* () {
    yield* reserve
    const loads = findRuns(services.runs, planned, loaded)
    const readAhead = readAheadOf(services, planned) ?? Effect.void
    // Read-ahead overlaps with the wait, but starts after the reads that this fetch needs.
    if (loads.length > 0) yield* Effect.all([...loads, readAhead], { concurrency: "unbounded", discard: true })
    const read = slice(planned, loaded, services.runs, hold)
    shrinkTo(read.bytes + planned.pinnedBytes)
    // The runs that were just served no longer need their room in the cache.
    yield* readAhead
    return read
  })
  return Effect.ensuring(
    reading,
    Effect.sync(() => loaded.release())
  )
}

/** Adds the cached runs to `loaded`, and returns an Effect for each other run that adds it if it is readable. */
const findRuns = (
  reader: RunReader["Service"],
  planned: PlannedFetch,
  loaded: LoadedRuns
): ReadonlyArray<Effect.Effect<void>> => {
  const loads: Array<Effect.Effect<void>> = []
  const sparseHits: Array<RunRef> = []
  let isWaiting = false
  for (const { runs, blocks } of planned.partitions) {
    for (const [index, run] of runs.entries()) {
      const mustDetach = isSparse(blocks[index]!)
      const load = reader.read(run, (bytes) => {
        if (isWaiting && mustDetach) loaded.detach(run, bytes)
        else loaded.retain(run, bytes)
      })
      // The segment store has already logged a failure.
      if (load !== undefined) loads.push(Effect.ignore(load))
      else if (mustDetach) sparseHits.push(run)
    }
  }
  // A fetch that does not wait slices its records at once, and copies only what it serves.
  isWaiting = loads.length > 0
  if (isWaiting) for (const run of sparseHits) loaded.detach(run, loaded.get(run)!)
  return loads
}

const slice = (planned: PlannedFetch, loaded: LoadedRuns, reader: RunReader["Service"], hold: Hold): FetchRead => {
  const results = new Map<WantedPartition, PartitionRead>()
  const views = new ResponseViews()
  const allRecords: Array<Array<Buffer>> = []
  let bytes = 0
  for (const { wanted, runs, blocks, highWatermark, logStartOffset, ...each } of planned.partitions) {
    const records: Array<Buffer> = []
    let partitionBytes = 0
    let offsetCount = 0
    let nextOffset = -1
    let followingOffset = -1
    let endsEmpty = false
    let { errorCode } = each
    for (const [index, run] of runs.entries()) {
      const runBytes = loaded.get(run)
      if (runBytes === undefined) {
        // This run could not be read. Serve the earlier runs if there are any. The next fetch then starts at this run
        // and gets the error.
        if (records.length === 0) errorCode = errorCodes.KAFKA_STORAGE_ERROR
        break
      }
      const bytesLeft = Math.min(wanted.bytesMax - partitionBytes, planned.share.bytesMax - bytes)
      const part = sliceRun(runBytes, run, {
        fromOffset: wanted.offset,
        bytesMax: Math.max(0, bytesLeft),
        minOneBatch: bytes === 0,
        ...(wanted.endOffset === undefined ? {} : { endOffset: wanted.endOffset })
      })
      views.reserve(runBytes, part.bytes + blocks[index]!.pinnedBytes)
      for (const chunk of part.chunks) records.push(chunk)
      partitionBytes += part.bytes
      offsetCount += part.offsetCount
      if (part.nextOffset >= 0) nextOffset = part.nextOffset
      followingOffset = part.followingOffset
      bytes += part.bytes
      if (part.bytes > 0) {
        noteBatchServed(wanted.state, part.lastBatchBytes)
        endsEmpty = part.lastBatchBytes === BATCH_HEADER_BYTES
      }
      reader.noteServed(run, part.isWhole)
      if (!part.isWhole) break
    }
    const read = { bytes: partitionBytes, offsetCount, nextOffset, followingOffset, endsEmpty }
    results.set(wanted, { errorCode, highWatermark, logStartOffset, records, ...read })
    if (records.length > 0) allRecords.push(records)
  }
  views.copySparse(allRecords, hold)
  hold(bufferPool.hold(allRecords.flat()))
  return { results, bytes }
}

interface ReadServices {
  readonly runs: RunReader["Service"]
  readonly pages: IndexPages["Service"]
}

/**
 * Predicts the runs that a lagging consumer's next fetches will need, so that read-ahead (read-ahead.ts) can load them
 * while the consumer processes the current response.
 *
 * The prediction runs the planner again, for the request that the consumer is expected to send next: partitions that
 * were served continue after their runs, and move behind the partitions for which the response had no room. Read-ahead
 * therefore makes the same reads that those fetches would make, only earlier.
 *
 * A long run lasts for several fetches, so a partition that reads one instead prefetches its share of the cache.
 *
 * Records the reads of a fetch, and returns an Effect that starts read-ahead for the next fetches. The Effect may run
 * more than once. Returns undefined if the consumer has caught up, or is not reading sequentially.
 */
const readAheadOf = (services: ReadServices, planned: PlannedFetch): Effect.Effect<void> | undefined => {
  const { runs } = services
  const continuing = planned.partitions.filter((each) => {
    if (!isBehind(each)) return false
    const { state, offset } = each.wanted
    return !isServed(each) || runs.noteRead(state, { offset, nextOffset: each.nextOffset })
  })
  if (continuing.length === 0) return undefined
  const waiting = planned.waiting.slice(0, fetchLimits.longRunsAheadMax)
  const inLongRuns = planned.partitions.some(endsInLongRun)
  return Effect.gen(function* () {
    // Long runs that did not fit into this fetch are needed before those that follow the current ones.
    if (waiting.length > 0) yield* runs.readAhead(waiting.map((run) => [run]))
    else for (const each of continuing) if (endsInLongRun(each)) yield* followLongRuns(services, each)
    const blocks = blocksOfNextFetches(services, continuing, planned.share.bytesMax)
    yield* runs.readAhead(inLongRuns ? blocks.filter(([run]) => !isLongRun(run!)) : blocks)
  })
}

const isBehind = ({ errorCode, nextOffset, highWatermark, wanted }: PlannedPartition): boolean =>
  errorCode === errorCodes.NONE && nextOffset < Math.min(highWatermark, wanted.endOffset ?? Infinity)

const isServed = ({ runs }: PlannedPartition): boolean => runs.length > 0

const endsInLongRun = ({ blocks }: PlannedPartition): boolean => blocks.at(-1)?.isLongRun === true

function* blocksOfNextFetches(
  { runs, pages }: ReadServices,
  current: ReadonlyArray<PlannedPartition>,
  bytesMax: number
): Generator<RunsOfBlock> {
  let partitions = current
  for (let ahead = 0; ahead < fetchLimits.fetchesAhead; ahead++) {
    const rotated = [...partitions.filter((each) => !isServed(each)), ...partitions.filter(isServed)]
    const wanted = rotated.filter(isBehind).map((each) => ({ ...each.wanted, offset: each.nextOffset }))
    partitions = planCached(pages, wanted, bytesMax, runs.fetchSpanBytes())
    yield* groupByBlock(partitions)
  }
}

const groupByBlock = (partitions: ReadonlyArray<PlannedPartition>): Iterable<RunsOfBlock> => {
  const byBlock = new Map<WantedBlock, Array<RunRef>>()
  for (const { runs, blocks } of partitions) {
    for (const [index, run] of runs.entries()) {
      if (run.segment.inlineBytes !== undefined) continue
      byBlock.getOrInsert(blocks[index]!, []).push(run)
    }
  }
  return byBlock.values()
}

/** Also prefetches the next index page, because a page of merged runs lists few runs. */
const followLongRuns = Effect.fnUntraced(function* ({ runs, pages }: ReadServices, planned: PlannedPartition) {
  const { state } = planned.wanted
  const following: Array<RunsOfBlock> = []
  let { nextOffset } = planned
  for (let seen = 0; seen < fetchLimits.longRunsAheadMax && nextOffset < planned.highWatermark; seen++) {
    const known = nextOffset >= state.residentOffset ? state : pages.cached(state, nextOffset)?.runs
    if (known === undefined) {
      yield* pages.expect(state, nextOffset)
      break
    }
    const run = known.run(known.runIndexOf(nextOffset))
    nextOffset = run.nextOffset
    if (!isLongRun(run)) continue
    if (following.length >= runs.longRunsAhead(state, run)) break
    following.push([run])
  }
  yield* runs.readAhead(following)
})
