/** The metrics of segments that were committed before their quorum. They are part of the tables in metrics.ts. */
import { counter, gauge, histogram } from "./metric-spec.ts"

export const RISK_OBSERVED = {
  atRiskBytes: gauge(
    "meridian_at_risk_bytes",
    "By",
    "Bytes of acknowledged `async` segments that only the region `origin` is known to have. Every agent reports the value of the whole cluster. The log records a quorum up to 1 s after it was reached.",
    "origin"
  ),
  atRiskAge: gauge(
    "meridian_at_risk_age_seconds",
    "s",
    "Age of the oldest segment that only the region `origin` is known to have, or 0 if there is none.",
    "origin"
  ),
  atRiskRepairs: counter(
    "meridian_at_risk_repairs",
    "{segment}",
    "Segments at risk that this agent has brought to their quorum, because their writer did not."
  )
}

export const COPY_LAG = histogram(
  "meridian_async_copy_lag_ms",
  "ms",
  "Time for which only one region had a segment of an `async` topic, until a quorum had it.",
  [25, 50, 100, 150, 250, 500, 1_000, 2_000, 5_000, 10_000, 30_000, 60_000, 300_000]
)
