/** The metrics of an agent's share sessions. They are part of OBSERVED (metrics.ts). topics.ts has the lag of share groups. */
import { counter, gauge } from "./metric-spec.ts"

export const SHARE_METRICS = {
  meridian_share_sessions: gauge(
    "{session}",
    "Open share sessions. A share consumer has one on each agent from which it fetches."
  ),
  meridian_share_delivered_records: counter(
    "{record}",
    "Records delivered to share consumers, including redeliveries."
  ),
  meridian_share_redelivered_records: counter(
    "{record}",
    "Records delivered to share consumers with a delivery count above 1. A delivery by an agent that then failed does not raise that count."
  ),
  meridian_share_acknowledged_records: counter(
    "{record}",
    "Records whose acknowledgement by a share consumer was committed, by type: `accept`, `release`, `reject`, `renew`, `gap` (an offset without a record).",
    "type"
  ),
  meridian_share_expired_records: counter(
    "{record}",
    "Delivered records whose lock this agent ended without an acknowledgement, by reason: `timeout` (`share.record.lock.duration.ms`), `session_closed`.",
    "reason"
  ),
  meridian_share_discarded_records: counter(
    "{record}",
    "Records that a share group will not deliver again because they reached `share.delivery.count.limit`. The log event `share.records_discarded` has the group."
  )
}
