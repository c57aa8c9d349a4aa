/**
 * The conditions under which an agent writes inline, apart from the topic's mode and the budget, and a forecast of what a
 * blocked producer can expect under them [pure].
 */
import { AUTO_INLINE_CONFIG, inlineRatesOf } from "#core/config/inline-config.ts"
import { autoInlineChoiceOf, type ClusterConfigs, inlineModeOf } from "#core/log/features/inline/inline-mode.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { INLINE_CONFIG, pinnedRegionOf } from "#core/model/topic-placement.ts"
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

export interface BlockedLoad {
  readonly topicConfigs: ReadonlyMap<string, string>
  readonly batchBytes: number
  /** The size of all batches that the producer has in flight on one connection. */
  readonly windowBytes: number
}

export type InlineForecast =
  | { readonly lane: "segment"; readonly reason: string }
  /** The rates are in bytes per second, and all producers of the cluster share them. The excess goes to segments. */
  | { readonly lane: "inline"; readonly peakRate: number; readonly sustainedRate: number }

/** Returns the lane of a blocked producer's batches once this cluster owns their topic. */
export const forecastInline = (cluster: ClusterConfigs, options: InlineOptions, load: BlockedLoad): InlineForecast => {
  const segment = (reason: string): InlineForecast => ({ lane: "segment", reason })
  const { topicConfigs, batchBytes, windowBytes } = load
  const mode = inlineModeOf(cluster, topicConfigs)
  if (mode === "never") return segment(whyNever(topicConfigs))
  const problem = inlineProblemOf(options)
  if (problem !== undefined) return segment(problem)
  if (mode === "auto" && options.hasInstantSegments === true) return segment("segments are as fast as inline writes")
  if (isTooLarge(mode, batchBytes, windowBytes)) return segment("the producer's batches or requests are large")
  const { ceiling, allowance } = inlineRatesOf(cluster.configsOf(ALL_BROKERS))
  const peakRate = Math.min(produceLimits.inlineContendedUsage * ceiling, options.inlineBytesPerSecond)
  const allowedRate = Math.max(produceLimits.inlineContendedUsage * allowance, produceLimits.smallProducerRate)
  return { lane: "inline", peakRate, sustainedRate: mode === "auto" ? Math.min(peakRate, allowedRate) : peakRate }
}

const whyNever = (topicConfigs: ReadonlyMap<string, string>): string => {
  if (pinnedRegionOf(topicConfigs) !== undefined) return "the topic is pinned to a region"
  return topicConfigs.has(INLINE_CONFIG) ? `the topic has ${INLINE_CONFIG}=false` : `${AUTO_INLINE_CONFIG} is not true`
}
