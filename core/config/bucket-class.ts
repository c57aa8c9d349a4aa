/**
 * Defines the classes of buckets and their default flush settings (decision 2) [pure].
 *
 * - `regional`: a bucket in S3, an S3-compatible store, GCS or Azure. Each PUT is billed and takes tens of
 *   milliseconds.
 * - `express`: an S3 Express directory bucket. A PUT costs a quarter as much and takes a few milliseconds.
 * - `local`: a directory or memory. Requests cost nothing.
 */
import { limits } from "#core/model/limits.ts"
import { configLimits } from "./limits.ts"

export type BucketClass = "regional" | "express" | "local"

interface FlushDefaults {
  readonly flushIntervalMs: number
  /** The maximum number of segments that one agent writes per second. 0 means no limit. */
  readonly putBudgetPerSecond: number
}

export const FLUSH_DEFAULTS: Readonly<Record<BucketClass, FlushDefaults>> = {
  regional: { flushIntervalMs: limits.flushIntervalMs, putBudgetPerSecond: configLimits.putBudgetPerSecond },
  express: {
    flushIntervalMs: configLimits.flushIntervalExpressMs,
    putBudgetPerSecond: configLimits.putBudgetExpressPerSecond
  },
  local: { flushIntervalMs: limits.flushIntervalMs, putBudgetPerSecond: 0 }
}

/**
 * Returns the class of the most expensive bucket in a set, because every segment is written to all buckets of the set.
 */
export const classOfAll = (classes: ReadonlyArray<BucketClass>): BucketClass =>
  (["regional", "express"] as const).find((bucketClass) => classes.includes(bucketClass)) ?? "local"
