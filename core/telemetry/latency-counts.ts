/**
 * Counts latencies in buckets that grow by a factor of 2^(1/4), or 19 % [pure]. The counts of several agents can be added,
 * which their percentiles cannot. Agents exchange the counts, so the buckets must not change.
 */
import { sumOf } from "#core/model/collections/sum-of.ts"

const BUCKETS_PER_DOUBLING = 4
/** The first bucket ends at 1 ms, and the last one holds everything above 110 s. */
const BUCKET_COUNT = 69

export class LatencyCounts {
  readonly counts = new Float64Array(BUCKET_COUNT)

  add(latencyMs: number): void {
    this.counts[Math.min(BUCKET_COUNT - 1, Math.ceil(Math.log2(Math.max(1, latencyMs)) * BUCKETS_PER_DOUBLING))]! += 1
  }
}

/** Returns the upper end of the bucket that contains the quantile, or null if nothing was counted. */
export const quantileMsOf = (all: ReadonlyArray<ReadonlyArray<number>>, quantile: number): number | null => {
  const sums = Array.from({ length: BUCKET_COUNT }, (_, bucket) => sumOf(all, (each) => each[bucket] ?? 0))
  const total = sumOf(sums, (count) => count)
  let counted = 0
  const bucket = sums.findIndex((count) => (counted += count) >= total * quantile)
  return total === 0 ? null : Math.round(2 ** (bucket / BUCKETS_PER_DOUBLING))
}
