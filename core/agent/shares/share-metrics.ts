/** Publishes the counters of an agent's share sessions as metrics, and reports the usage of their limits. */
import { Effect, type Scope } from "effect"
import { ACKNOWLEDGEMENT_NAMES, EXPIRY_REASONS } from "#core/groups/shares/acknowledgements.ts"
import { type ShareSessions } from "#core/groups/shares/share-sessions.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"
import { Metrics } from "#core/telemetry/metrics.ts"

export const observeShares = Effect.fnUntraced(function* (
  shares: ShareSessions
): Effect.fn.Return<void, never, Metrics | Scope.Scope> {
  const { observe } = yield* Metrics
  const { records } = shares.telemetry
  yield* observe("shareSessions", () => [{ value: shares.size }])
  yield* observe("shareDelivered", () => [{ value: records.delivered }])
  yield* observe("shareRedelivered", () => [{ value: records.redelivered }])
  yield* observe("shareAcknowledged", () =>
    ACKNOWLEDGEMENT_NAMES.map((type) => ({ value: records[type], attributes: { type } }))
  )
  yield* observe("shareExpired", () =>
    EXPIRY_REASONS.map((reason) => ({ value: records[reason], attributes: { reason } }))
  )
  yield* observe("shareDiscarded", () => [{ value: records.discarded }])
  yield* trackLimit("share_sessions", () => shares.usage)
})
