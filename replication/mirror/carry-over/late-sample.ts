/**
 * Samples the batches that a source partition has received after its promotion, and separates those of the reverse feed.
 *
 * An ended feed has written some batches after its last stored position, and a recovery can lose hours of its progress.
 * These batches need not all be read. While no other producer writes, the feed's offsets and sequences advance together,
 * so a binary search finds the end of such a range.
 */
import { Effect } from "effect"
import { type Cluster, type ClusterError } from "#core/client/cluster.ts"
import { type PartitionOffset } from "#core/client/admin/list-offsets.ts"
import { offsetAt } from "#core/client/admin/topics.ts"
import { sequenceAfter } from "#core/log/state/producer-states.ts"
import { sampleBatches, type SampledBatch } from "../source/batch-sample.ts"
import { type LateRange } from "./late-ranges.ts"
import { mirrorLimits } from "../limits.ts"
import { feedStartOf, type IdScope, isFedBatch } from "../source/source-producer-ids.ts"

export interface LateSample {
  readonly fed: ReadonlyArray<LateRange>
  /** The batches of all other producers. */
  readonly batches: ReadonlyArray<SampledBatch>
  /** Whether the two lists cover all requested offsets. */
  readonly isComplete: boolean
}

export const NO_SAMPLE: LateSample = { fed: [], batches: [], isComplete: false }

export const sampleLateBatches = Effect.fnUntraced(function* (
  source: Cluster,
  scope: IdScope,
  from: PartitionOffset,
  endOffset: number
): Effect.fn.Return<LateSample, ClusterError> {
  const [fed, batches] = [new Array<LateRange>(), new Array<SampledBatch>()]
  const isFed = ({ producerId, baseOffset }: SampledBatch): boolean => isFedBatch(scope, producerId, baseOffset)
  let { offset } = from
  let hasUnknown = false
  for (let samples = 0; offset < endOffset && samples < mirrorLimits.mirrorLateSamplesMax; samples++) {
    const sample = (yield* sampleBatches(source, { ...from, offset })).filter((each) => each.baseOffset < endOffset)
    const last = sample.at(-1)
    if (last === undefined) {
      const startOffset = yield* offsetAt(source, from, "earliest", mirrorLimits.mirrorQueryMs)
      if (startOffset <= offset) break
      const fromOffset = yield* findStartOfFed(source, scope, { ...from, offset: startOffset })
      if (fromOffset < startOffset) fed.push({ fromOffset, nextOffset: startOffset })
      hasUnknown ||= fromOffset > offset
      offset = startOffset
      continue
    }
    offset = isFed(last) ? yield* findEndOfFed(source, from, last, endOffset) : last.nextOffset
    for (const each of sample) {
      if (isFed(each)) fed.push({ fromOffset: each.baseOffset, nextOffset: each === last ? offset : each.nextOffset })
      else batches.push(each)
    }
    // One sample is enough to identify late writers.
    if (fed.length === 0) break
  }
  return { fed, batches, isComplete: offset >= endOffset && !hasUnknown }
})

/**
 * Returns the offset from which only the feed has written up to `start`, the source's log start offset. The first remaining
 * batch proves that for the deleted ones, if its sequence number equals its distance from the start of its feed.
 */
export const findStartOfFed = Effect.fnUntraced(function* (
  source: Cluster,
  scope: IdScope,
  start: PartitionOffset
): Effect.fn.Return<number, ClusterError> {
  const [first] = yield* sampleBatches(source, start)
  if (first === undefined || !isFedBatch(scope, first.producerId, first.baseOffset)) return start.offset
  const baseOffset = feedStartOf(scope, first.producerId)
  const isProven = baseOffset < start.offset && isUninterrupted({ ...first, baseOffset, baseSequence: 0 }, first)
  return isProven ? baseOffset : start.offset
})

/** Returns the offset up to which only the feed has written since `first`. That is usually the end, which is tried first. */
const findEndOfFed = Effect.fnUntraced(function* (
  source: Cluster,
  place: PartitionOffset,
  first: SampledBatch,
  endOffset: number
): Effect.fn.Return<number, ClusterError> {
  let [low, high] = [first.nextOffset, endOffset]
  for (let offset = high - 1; low < high; offset = Math.floor((low + high) / 2)) {
    const found = (yield* sampleBatches(source, { ...place, offset })).find(({ nextOffset }) => nextOffset > offset)
    if (found !== undefined && isUninterrupted(first, found)) low = found.nextOffset
    else high = offset
  }
  return low
})

const isUninterrupted = (first: SampledBatch, later: SampledBatch): boolean =>
  later.producerId === first.producerId &&
  later.producerEpoch === first.producerEpoch &&
  later.baseSequence === sequenceAfter({ ...first, offsetCount: later.baseOffset - first.baseOffset })
