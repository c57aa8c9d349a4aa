/** The gate for a request that needs a feature of a later format level (format/format-level.ts). */
import { Effect } from "effect"
import { type Feature, hasFeature, missingFeatureText } from "./format/format-level.ts"
import { logLimits } from "./limits.ts"

/**
 * Fails with a message for the user unless the cluster has the feature. It waits briefly first, so a request succeeds
 * if it arrives just before the end of an upgrade, or before this agent has applied the entry that raises the level.
 */
export const requireFeature = Effect.fnUntraced(function* (
  state: { readonly formatLevel: number },
  feature: Feature,
  subject: string
): Effect.fn.Return<void, string> {
  for (let waitedMs = 0; !hasFeature(state, feature); waitedMs += logLimits.formatLevelCheckMs) {
    if (waitedMs >= logLimits.formatLevelWaitMs) return yield* Effect.fail(missingFeatureText(feature, subject))
    yield* Effect.sleep(logLimits.formatLevelCheckMs)
  }
})
