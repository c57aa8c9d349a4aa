/**
 * An extent states when the segments of an offset range were created [pure]. For example, "in generation 1, offsets 500
 * to 900 refer only to segments that were created between 09:00 and 10:20".
 *
 * Index pages never change, so an extent stays true. It also stays true when its offset range shrinks, and when its
 * time range grows. The limits on an extent's size therefore affect only how many pages a sweep reads.
 */
import { periodOf } from "#core/log/format/segment-list.ts"
import { generationAt } from "#core/log/state/generations.ts"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { gcLimits } from "./limits.ts"
import { type TimeRange } from "./time-range.ts"

export interface Extent extends TimeRange {
  readonly generation: number
  readonly baseOffset: number
  nextOffset: number
  fromMs: number
  beforeMs: number
  /** The cost of reading the extent's pages (see `gcLimits.gcExtentWeight`). */
  weight: number
}

/**
 * Appends an extent to a partition's extents, which are in offset order. The last extent absorbs the new one if the
 * result is within `scale` times the size limits.
 */
const appendExtent = (extents: Array<Extent>, next: Extent, scale = 1): void => {
  const last = extents.at(-1)
  if (last?.generation === next.generation && last.nextOffset === next.baseOffset) {
    const fromMs = Math.min(last.fromMs, next.fromMs)
    const beforeMs = Math.max(last.beforeMs, next.beforeMs)
    const weight = last.weight + next.weight
    if (beforeMs - fromMs <= scale * gcLimits.gcExtentMs && weight <= scale * gcLimits.gcExtentWeight) {
      last.nextOffset = next.nextOffset
      last.fromMs = fromMs
      last.beforeMs = beforeMs
      last.weight = weight
      return
    }
  }
  extents.push(next)
}

/** An offset range within one generation. */
export type ExtentOffsets = Readonly<Pick<Extent, "generation" | "baseOffset" | "nextOffset">>

/**
 * Appends the runs of one index page, without their offsets outside the span. A rewrite combines runs, so a run may
 * include offsets that other extents already cover.
 */
export const appendRuns = (extents: Array<Extent>, runs: ReadonlyArray<RunRef>, span: ExtentOffsets): void => {
  let weight = 1 + gcLimits.gcPageWeight
  for (const { baseOffset, nextOffset, segment } of runs) {
    const fromMs = periodOf(segment.createdAtMs)
    const beforeMs = fromMs + limits.segmentListPeriodMs
    appendExtent(extents, {
      generation: span.generation,
      baseOffset: Math.max(baseOffset, span.baseOffset),
      nextOffset: Math.min(nextOffset, span.nextOffset),
      fromMs,
      beforeMs,
      weight
    })
    weight = 1
  }
}

/**
 * Returns the part of the extent that readers can still reach, which is the extent itself if nothing has changed. A log
 * start offset and a higher generation both advance from the lowest offset, so that part is always at the end.
 */
export const livePartOf = (partition: PartitionState, extent: Extent): Extent | undefined => {
  const span = generationAt(partition, extent.nextOffset - 1)
  const baseOffset = Math.max(extent.baseOffset, span.baseOffset, partition.logStartOffset)
  if (span.generation !== extent.generation || baseOffset >= extent.nextOffset) return undefined
  return baseOffset === extent.baseOffset ? extent : { ...extent, baseOffset }
}

/** Returns the offset ranges that are live and in index pages, and that none of the extents covers. */
export const gapsOf = (
  partition: PartitionState,
  extents: ReadonlyArray<Extent>
): ReadonlyArray<Pick<Extent, "baseOffset" | "nextOffset">> => {
  const gaps = []
  let offset = partition.logStartOffset
  for (const { baseOffset, nextOffset } of extents) {
    if (offset < baseOffset) gaps.push({ baseOffset: offset, nextOffset: baseOffset })
    offset = nextOffset
  }
  if (offset < partition.residentOffset) gaps.push({ baseOffset: offset, nextOffset: partition.residentOffset })
  return gaps
}

/** Returns a partition's extents in offset order, combined as far as `scale` times the size limits allow. */
export const combineExtents = (extents: ReadonlyArray<Extent>, scale: number): Array<Extent> => {
  const combined: Array<Extent> = []
  for (const extent of extents.toSorted((left, right) => left.baseOffset - right.baseOffset)) {
    appendExtent(combined, extent, scale)
  }
  return combined
}
