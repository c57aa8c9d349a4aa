/** Chooses between the inline lane and a segment lane for the batches of topics with `meridian.inline=true`. */
import { type Effect } from "effect"
import { isInline } from "#core/model/topic-placement.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { InlineBudget, type InlineRates } from "./inline-budget.ts"
import { InlineLane } from "./inline-lane.ts"
import { type Lane } from "./lanes.ts"
import { type LaneServices } from "./segment-lane.ts"
import { hasFeature } from "#core/log/format/format-level.ts"

/** Returns the reason why the database must not hold the only copy of records, with the fix, or undefined if it may. */
export type InlineCheck = () => string | undefined

export interface InlineOptions extends InlineRates {
  readonly checkInline: InlineCheck
}

/** Returns the inline lane, or undefined if the batch must be written to a segment. */
export type InlineRoute = (batch: SegmentBatch, topicConfigs: ReadonlyMap<string, string>) => Lane | undefined

export const makeInlineRoute = (
  services: LaneServices,
  options: InlineOptions,
  fork: (effect: Effect.Effect<void>) => void
): InlineRoute => {
  const { log, clock, metrics } = services
  const budget = new InlineBudget(options, (reason) =>
    fork(reason === undefined ? logEvent("produce.inline_resumed") : logEvent("produce.inline_paused", { reason }))
  )
  const lane = new InlineLane(services, () => budget.noteDeclined(monotonicMsOf(clock)))
  fork(lane.run)
  const isEnabled = options.inlineBytesPerSecond > 0
  return (batch, topicConfigs) => {
    if (!isInline(topicConfigs)) return undefined
    const isPossible = isEnabled && hasFeature(log.state, "transactions") && options.checkInline() === undefined
    if (isPossible && budget.admit(batch, monotonicMsOf(clock))) return lane
    metrics.counters.inlineFallbackBytes += batch.batch.length
    return undefined
  }
}
