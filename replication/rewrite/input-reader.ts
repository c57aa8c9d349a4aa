/**
 * Reads the inputs of rewrites from this region's bucket, within the byte budget. Neighbouring runs are read with one
 * request. A worker thread copies the runs of each response to their places in the outputs (copy-runs-job.ts), and the
 * response is then released.
 *
 * Invariants:
 * - Each run is validated as if it were served to a consumer. Another bucket is read only if this region's copy is
 *   missing or damaged. That read uses the ordinary segment reader, which also reports the copy for repair. Reads from
 *   this region's bucket are not hedged, because no client waits for them.
 * - Only a move reads the local bucket set of another region. It reads no byte between its runs there, because those
 *   bytes may belong to topics that are still pinned.
 * - A segment at risk is not read, so compaction never removes a durable record in favour of one that may be lost. The
 *   run of an abandoned segment is read as a gap (core/fetch/gap-runs.ts).
 * - Clients have priority. Jobs are short, and requests wait while producers' writes are queueing.
 */
import { Effect, type Scope, Semaphore } from "effect"
import { isRunValid } from "#core/fetch/run-bytes.ts"
import { type RewritePlan } from "#core/log/features/rewrites/format.ts"
import { gapBatchOf } from "#core/fetch/gap-runs.ts"
import { type RunRef, type SegmentRef } from "#core/log/state/log-state.ts"
import { assert } from "#core/model/assert.ts"
import { Budget } from "#core/model/budget.ts"
import { bufferPool, POOLED_BYTES_MIN } from "#core/model/memory/buffer-pool.ts"
import { sizedGroupsOf } from "#core/model/collections/sized-groups.ts"
import { type TokenBucket } from "#core/model/token-bucket.ts"
import { isForeignSet } from "#core/model/topic-placement.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { type SegmentStore } from "#core/ports/segment-store.ts"
import { inlineWorkers, Workers } from "#core/ports/workers.ts"
import { paced, withReserved } from "#core/runtime/limiting.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { getPooled } from "../quorum/pooled-get.ts"
import { bucketsOf } from "../quorum/expected-buckets.ts"
import { type SummarizedBatches, SUMMARY_FIELDS, summarizeBatches } from "./batch-summary.ts"
import { copyRunsJob, describeRuns, type PlacedRun, unpackRows } from "./copy-runs-job.ts"
import { concurrencyOf, rewriteLimits } from "./limits.ts"
import { type RewriteContext } from "./rewrite-context.ts"
import { retryable, type RewriteFailed, unfit } from "./rewrite-kind.ts"

export interface InputSource extends Pick<
  RewriteContext,
  "log" | "quorum" | "directory" | "buckets" | "bucketSets" | "counters" | "busyPuts" | "memoryBytes"
> {
  readonly segments: SegmentStore["Service"]
  readonly rate: TokenBucket
  readonly getTimeoutMs: number
}

/** The progress of one call of `readInputs`. */
interface Reading {
  readonly source: InputSource
  readonly takeTurn: Effect.Effect<void>
  readonly places: ReadonlyMap<RunRef, PlacedRun>
  readonly copies: Map<RunRef, SummarizedBatches>
}

/** Implements `RewriteTools.readGroups`. */
export const readInputs = Effect.fnUntraced(function* (
  source: InputSource,
  groups: ReadonlyArray<ReadonlyArray<RunRef>>,
  kind?: RewritePlan["kind"]
) {
  const isForeign = (segment: SegmentRef): boolean => isForeignSet(segment.bucketSet, source.directory.self.region)
  if (kind !== "move" && groups.some((runs) => runs.some(({ segment }) => isForeign(segment)))) {
    return yield* unfit("an input is pinned to another region")
  }
  const { atRisk, abandoned } = source.log.state
  const places = new Map<RunRef, PlacedRun>()
  const copies = new Map<RunRef, SummarizedBatches>()
  const yieldAfter = makeYielder(rewriteLimits.rewriteYieldRuns)
  for (const runs of groups) {
    const target = yield* allocateTarget(runs.reduce((sum, run) => sum + run.byteLength, 0))
    let targetAt = 0
    for (const run of runs) {
      const { segmentId } = run.segment
      // The plan is dropped instead of retried, so that its other partitions do not wait for a lost region.
      if (atRisk.has(segmentId)) return yield* unfit(`segment ${segmentId} has no quorum yet`)
      if (abandoned.has(run.segment)) copies.set(run, summarized(gapBatchOf(run)))
      else places.set(run, { run, target, targetAt })
      targetAt += run.byteLength
    }
    yield* yieldAfter(runs.length)
  }
  const reading: Reading = { source, takeTurn: makeTurns(), places, copies }
  const memory = new Budget(source.memoryBytes * rewriteLimits.rewriteReadingShare)
  yield* Effect.forEach(
    rangesOf([...places.keys()], isForeign),
    (range) => withReserved(memory, range.length, readRange(reading, range)),
    { concurrency: concurrencyOf(source.memoryBytes).readsInFlight, discard: true }
  )
  return copies
})

const summarized = (batches: Buffer): SummarizedBatches => ({ batches, summary: summarizeBatches(batches) })

/**
 * Allocates a pooled buffer for jobs to write to, until the scope closes. Even a tiny target is pooled, because a job
 * with one ordinary target runs on the main thread.
 */
export const allocateTarget = (bytes: number): Effect.Effect<Buffer, never, Scope.Scope> => {
  const allocate = Effect.sync(() => bufferPool.allocate(Math.max(bytes, POOLED_BYTES_MIN)).subarray(0, bytes))
  return Effect.acquireRelease(allocate, release)
}

const release = (pooled: Buffer): Effect.Effect<void> => Effect.sync(() => bufferPool.release(pooled))

/**
 * Returns an effect that lets one fiber continue in each turn of the event loop. Concurrent fibers run it before work
 * that may occupy the main thread, so that a client waits for only one of them.
 */
export const makeTurns = (): Effect.Effect<void> => Semaphore.makeUnsafe(1).withPermit(Effect.yieldNow)

/**
 * Waits while producers keep the bucket busy. The wait is limited, so that a cluster that is always busy still merges.
 */
export const waitForProducers = Effect.fnUntraced(function* (
  { quorum, busyPuts }: Pick<RewriteContext, "quorum" | "busyPuts">,
  bucket: string
) {
  const isBusy = (): boolean =>
    quorum.buckets().some(({ name, unfinishedPuts }) => name === bucket && unfinishedPuts >= busyPuts)
  for (let pauses = 0; pauses < rewriteLimits.rewriteBusyPausesMax && isBusy(); pauses++) {
    yield* Effect.sleep(rewriteLimits.rewriteBusyPauseMs)
  }
})

export interface InputRange {
  readonly segment: SegmentRef
  readonly offset: number
  length: number
  runBytes: number
  readonly runs: Array<RunRef>
}

/** Returns the byte ranges that are read for these runs, with one GET each. `isExact` forbids gaps within a range. */
export const rangesOf = (
  runs: ReadonlyArray<RunRef>,
  isExact = (_segment: SegmentRef) => false
): ReadonlyArray<InputRange> => {
  const ranges: Array<InputRange> = []
  for (const ofSegment of Map.groupBy(runs, (run) => run.segment.segmentId).values()) {
    let range: InputRange | undefined
    for (const run of ofSegment.sort((left, right) => left.byteOffset - right.byteOffset)) {
      if (range === undefined || !isNear(range, run, isExact(run.segment) ? 0 : rewriteLimits.rewriteGapBytesMax)) {
        range = { segment: run.segment, offset: run.byteOffset, length: 0, runBytes: 0, runs: [] }
        ranges.push(range)
      }
      range.length = run.byteOffset + run.byteLength - range.offset
      range.runBytes += run.byteLength
      range.runs.push(run)
    }
  }
  return ranges
}

const isNear = (range: InputRange, { byteOffset, byteLength }: RunRef, gapBytesMax: number): boolean => {
  const { offset, length, runBytes } = range
  const gapBytes = byteOffset - offset - length
  const joinedBytes = byteOffset + byteLength - offset
  if (gapBytes > gapBytesMax || joinedBytes > rewriteLimits.rewriteOutputBytes) return false
  return gapBytes <= rewriteLimits.rewriteCheapGapBytes || joinedBytes <= 2 * (runBytes + byteLength)
}

const bytesOf = (bytes: Buffer, { offset }: InputRange, { byteOffset, byteLength }: RunRef): Buffer =>
  bytes.subarray(byteOffset - offset, byteOffset - offset + byteLength)

const readRange = Effect.fnUntraced(function* (reading: Reading, range: InputRange) {
  const { source } = reading
  const { segment, offset, length, runs } = range
  // The read stays interruptible.
  const copyFrom = <E>(read: Effect.Effect<Buffer, E>): Effect.Effect<boolean, E | RewriteFailed> =>
    Effect.acquireUseRelease(Effect.interruptible(read), (bytes) => copyRuns(reading, range, bytes), release)
  yield* paced(source.rate, length)
  const bucket = ownBucketOf(source, segment)
  if (bucket !== undefined) {
    yield* waitForProducers(source, bucket.name)
    const own = copyFrom(getPooled(bucket, segmentKey(segment), { offset, length }, source.getTimeoutMs))
    if (yield* Effect.catchTag(own, "ObjectStoreError", () => Effect.succeed(false))) {
      source.counters.readBytes.own += length
      return
    }
  }
  const isValid = (bytes: Buffer): boolean => runs.every((run) => isRunValid(bytesOf(bytes, range, run), run))
  const any = Effect.mapError(source.segments.read(segment, { offset, length }, isValid), retryable)
  assert(yield* copyFrom(any), "the segment store returns valid runs")
  source.counters.readBytes.any += length
})

/** Copies the range's runs to their places. Returns false if a run is corrupt. */
const copyRuns = Effect.fnUntraced(function* ({ takeTurn, places, copies }: Reading, range: InputRange, bytes: Buffer) {
  const workers = range.runBytes <= rewriteLimits.rewriteInlineBytesMax ? inlineWorkers : yield* Workers
  const bounds = { size: rewriteLimits.rewriteJobBytes, itemsMax: rewriteLimits.rewriteYieldRuns }
  for (const runs of sizedGroupsOf(range.runs, ({ byteLength }) => byteLength, bounds)) {
    yield* takeTurn
    const placed = runs.map((run) => places.get(run)!)
    const table = yield* Effect.mapError(workers.run(copyRunsJob, describeRuns(bytes, range.offset, placed)), retryable)
    if (table === undefined) return false
    for (const [index, summary] of unpackRows(SUMMARY_FIELDS, table).entries()) {
      const { run, target, targetAt } = placed[index]!
      copies.set(run, { batches: target.subarray(targetAt, targetAt + summary.byteLength), summary })
    }
  }
  return true
})

/** Returns a bucket in this region that should have the segment, or undefined if none is available. */
const ownBucketOf = (source: InputSource, segment: SegmentRef): Bucket | undefined => {
  const set = source.bucketSets.get(segment.bucketSet)
  if (set === undefined) return undefined
  const { region, zone } = source.directory.self
  // The buckets of `movesTo` are tried too, because they get a segment well before `bucketsOf` lists them for it. In a
  // region without one of the set's own buckets, they hold the only local copy.
  const near = [...bucketsOf(set, segment.createdAtMs, source.log.nowMs()).should, ...(set.moves?.to ?? [])]
    .flatMap((name) => source.buckets.get(name) ?? [])
    .filter((bucket) => bucket.region === region && source.quorum.mayPut(bucket.name))
  return near.find((each) => each.zone === zone) ?? near[0]
}
