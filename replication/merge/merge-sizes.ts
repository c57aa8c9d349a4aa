/** Derives the size of merge plans from the resources that an agent has for rewrites [pure]. */
import { type Settings } from "#core/config/settings.ts"
import { rewriteLimits } from "../rewrite/limits.ts"
import { hasFeature } from "#core/log/format/format-level.ts"

export type MergeSettings = Pick<Settings, "mergeDelayMs" | "rewriteMemoryBytes" | "rewriteBytesPerSecond">

export interface MergeSizes {
  /** A slice is the part of a plan that a worker holds in memory at one time. */
  readonly sliceBytes: number
  readonly planBytes: number
  readonly planRuns: number
}

export const mergeSizesOf = (settings: MergeSettings, formatLevel: number): MergeSizes => {
  const { mergePlanBytes, mergePlanRuns, mergePlanRunsMax, mergePlanSlicesMax, mergePlanSeconds } = rewriteLimits
  // Agents of older versions read a whole plan into memory.
  if (!hasFeature({ formatLevel }, "largePlans")) {
    return { sliceBytes: mergePlanBytes, planBytes: mergePlanBytes, planRuns: mergePlanRuns }
  }
  const timelyBytes = Math.max(mergePlanBytes, settings.rewriteBytesPerSecond * mergePlanSeconds)
  const sliceBytes = Math.min(settings.rewriteMemoryBytes, rewriteLimits.mergeSliceBytesMax, timelyBytes)
  return {
    sliceBytes,
    planBytes: sliceBytes * Math.min(Math.floor(timelyBytes / sliceBytes), mergePlanSlicesMax),
    planRuns: Math.min(mergePlanRuns * Math.ceil(sliceBytes / mergePlanBytes), mergePlanRunsMax)
  }
}
