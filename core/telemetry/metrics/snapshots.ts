/** The metrics of snapshots. They are part of COUNTERS and OBSERVED (metrics.ts). */
import { gauge, spec } from "./metric-spec.ts"

export const SNAPSHOT_COUNTERS = {
  snapshotDelayedRequests: spec(
    "meridian_snapshot_delayed_requests",
    "{request}",
    "Transactional Produce requests that this agent delayed while a snapshot waited for open transactions to end."
  )
}

export const SNAPSHOT_OBSERVED = {
  snapshots: gauge("meridian_snapshots", "{snapshot}", "Snapshots in the whole cluster."),
  snapshotTopicBytes: gauge(
    "meridian_snapshot_topic_bytes",
    "By",
    "Size of all topics that are in a snapshot. Retention and compaction are paused for these topics, so the value grows until their snapshots expire."
  )
}
