/** The conditions under which an agent writes inline, apart from the topic's mode and the budget [pure]. */
import { autoInlineChoiceOf, type ClusterConfigs } from "#core/log/features/inline/inline-mode.ts"
import { produceLimits } from "../limits.ts"

/** Returns the reason why the database must not hold the only copy of records, with the fix, or undefined if it may. */
export type InlineCheck = () => string | undefined

/** What an agent contributes to the decision. */
export interface InlineOptions {
  readonly inlineBytesPerSecond: number
  readonly inlineBatchesPerSecond: number
  readonly checkInline: InlineCheck
  /** True if segments are as fast as inline writes, because the buckets are directories and have no flush interval. */
  readonly hasInstantSegments?: boolean | undefined
}

/** Returns the reason why the agent writes nothing inline, or undefined if it can. */
export const inlineProblemOf = (options: InlineOptions): string | undefined => {
  if (options.inlineBytesPerSecond === 0) return "inline.bytes.per.second is 0"
  return options.checkInline()
}

/** Returns whether automatic inline writes would help an upgraded cluster whose operator has not chosen yet. */
export const isAutoInlineRecommended = (cluster: ClusterConfigs, options: InlineOptions): boolean =>
  autoInlineChoiceOf(cluster) === undefined &&
  options.hasInstantSegments !== true &&
  inlineProblemOf(options) === undefined

/** A producer with a wide window fills segments by itself, so it gains little from inline writes, and costs much. */
export const isTooLarge = (mode: "always" | "auto", batchBytes: number, windowBytes: number): boolean =>
  batchBytes > produceLimits.inlineBatchBytesMax ||
  (mode === "auto" && windowBytes > produceLimits.inlineWindowBytesMax)
