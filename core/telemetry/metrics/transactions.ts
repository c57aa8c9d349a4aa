/** The metrics of transactions and snapshots. They are part of COUNTERS and OBSERVED (metrics.ts). */
import { gauge, spec } from "./metric-spec.ts"

export const TRANSACTION_COUNTERS = {
  transactionsCommitted: spec(
    "meridian_transactions_committed",
    "{transaction}",
    "Transactions that were committed while this agent was the sequencer."
  ),
  transactionsAborted: spec(
    "meridian_transactions_aborted",
    "{transaction}",
    "Transactions that were aborted while this agent was the sequencer, for any reason."
  ),
  transactionsTimedOut: spec(
    "meridian_transactions_timed_out",
    "{transaction}",
    "Transactions that were aborted after their `transaction.timeout.ms` while this agent was the sequencer."
  ),
  snapshotDelayedRequests: spec(
    "meridian_snapshot_delayed_requests",
    "{request}",
    "Transactional Produce requests that this agent delayed while a snapshot waited for open transactions to end."
  )
}

export const TRANSACTION_METRICS = {
  meridian_transactional_ids: gauge("{id}", "Transactional ids in the whole cluster."),
  meridian_transactions_open: gauge("{transaction}", "Open transactions in the whole cluster."),
  meridian_oldest_transaction_age_seconds: gauge(
    "s",
    "Age of the oldest open transaction in the whole cluster, or 0 if none is open. `meridian status` shows its transactional id."
  ),
  meridian_last_stable_offset_lag: gauge(
    "{offset}",
    "The largest distance between a partition's last stable offset and its high watermark. A `read_committed` consumer cannot read these offsets yet."
  ),
  meridian_snapshots: gauge("{snapshot}", "Snapshots in the whole cluster."),
  meridian_snapshot_topic_bytes: gauge(
    "By",
    "Size of all topics that are in a snapshot. Retention and compaction are paused for these topics, so the value grows until their snapshots expire."
  )
}
