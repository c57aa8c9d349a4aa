/** The mirror metrics. They are part of OBSERVED (metrics.ts), and their series can disappear (`Series`). */
import { counter, gauge, type ObservedSpec } from "./metric-spec.ts"

export const MIRROR_METRICS = {
  mirrorLag: gauge(
    "meridian_mirror_lag_records",
    "{record}",
    "Records in the source that are not in the mirror topic yet, measured in offsets, for the partitions that this agent copies. With more than 10,000 partitions there is a single series without the labels `topic` and `partition`. There is no series while the lag is unknown.",
    "mirror",
    "topic",
    "partition"
  ),
  mirrorLagBytes: gauge(
    "meridian_mirror_lag_bytes",
    "By",
    "The mirror's lag in bytes, estimated from the size of the most recently copied records.",
    "mirror",
    "topic",
    "partition"
  ),
  mirrorLagSeconds: gauge(
    "meridian_mirror_lag_seconds",
    "s",
    "How long the oldest record that has not been copied yet has been waiting.",
    "mirror",
    "topic",
    "partition"
  ),
  mirrorUnknownLag: gauge(
    "meridian_mirror_unknown_lag_partitions",
    "{partition}",
    "Partitions that this agent copies and whose lag is unknown, because the source does not respond or the partition is stopped.",
    "mirror"
  ),
  mirrorContactAge: gauge(
    "meridian_mirror_source_contact_age_seconds",
    "s",
    "The longest time since the source confirmed the end offset of a partition that this agent copies. There is no series until the source has confirmed the end offsets of all those partitions.",
    "mirror"
  ),
  mirrorGroups: gauge(
    "meridian_mirror_groups",
    "{group}",
    "Consumer groups of the source, by state: `synced`, `waiting`, `moved` or `failed`. Only one agent reports this metric.",
    "mirror",
    "state"
  ),
  mirrorFedGroups: gauge(
    "meridian_mirror_fed_groups",
    "{group}",
    "Consumer groups whose committed offsets are fed back to the source, by state: `synced`, `waiting`, `moved` or `failed`. Only one agent reports this metric.",
    "mirror",
    "state"
  ),
  mirrorGroupAge: gauge(
    "meridian_mirror_group_sync_age_seconds",
    "s",
    "Time since a group's committed offsets were last found to match the source. It is reported for the 10,000 most out-of-date groups whose consumers have not moved to this cluster yet.",
    "mirror",
    "group"
  ),
  mirrorLate: gauge(
    "meridian_mirror_late_records",
    "{record}",
    "Records written to the source after their topic was promoted. Only one agent reports this metric.",
    "mirror"
  ),
  mirrorBytes: counter("meridian_mirror_copied_bytes", "By", "Bytes of batches that this agent has copied.", "mirror"),
  mirrorForwardedRecords: counter(
    "meridian_mirror_forwarded_records",
    "{record}",
    "Records that this agent has forwarded to the source and acknowledged.",
    "mirror"
  ),
  mirrorForwardedBytes: counter(
    "meridian_mirror_forwarded_bytes",
    "By",
    "Bytes of batches that this agent has forwarded to the source and acknowledged.",
    "mirror"
  ),
  mirrorForwardFailures: counter(
    "meridian_mirror_forward_failed_batches",
    "{batch}",
    "Batches that this agent could not forward. Producers retry most of them.",
    "mirror"
  ),
  mirrorWaitingBytes: gauge(
    "meridian_mirror_waiting_write_bytes",
    "By",
    "Bytes of batches on this agent that are waiting for a mirror's source, or for the end of a promotion or a rollback."
  ),
  mirrorLost: gauge(
    "meridian_mirror_lost_records",
    "{record}",
    "Records that the source deleted before they were copied, measured in offsets. Only one agent reports this metric.",
    "mirror"
  ),
  mirrorExpired: gauge(
    "meridian_mirror_expired_records",
    "{record}",
    "Records that the source deleted before they were copied, and that were already older than the topic's `retention.ms`. They do not count as lost.",
    "mirror"
  ),
  mirrorFeedLag: gauge(
    "meridian_mirror_feed_lag_records",
    "{record}",
    "Records of promoted topics that are not fed back to the source yet, measured in offsets, for the partitions that this agent feeds. Retention and compaction do not remove them.",
    "mirror",
    "topic"
  ),
  mirrorFeedLagSeconds: gauge(
    "meridian_mirror_feed_lag_seconds",
    "s",
    "How long the oldest committed record that is not fed back to the source has been waiting.",
    "mirror",
    "topic"
  ),
  mirrorFeedStopped: gauge(
    "meridian_mirror_feed_stopped_partitions",
    "{partition}",
    "Partitions of this agent whose reverse feed has stopped, by reason: `foreign` (another producer has written to the source), `diverged` (the source has lost records) or `refused` (the source rejects the feed).",
    "mirror",
    "reason"
  ),
  mirrorFedBytes: counter(
    "meridian_mirror_fed_bytes",
    "By",
    "Bytes of batches that this agent has fed back to the source.",
    "mirror"
  ),
  mirrorProblems: gauge(
    "meridian_mirror_troubles",
    "{trouble}",
    "Current mirror problems on this agent: partitions, topics and groups that it cannot copy, and sources that it cannot reach.",
    "mirror"
  )
} as const satisfies Record<string, ObservedSpec>
