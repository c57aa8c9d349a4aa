/** The mirror metrics. They are part of OBSERVED (metrics.ts), and their series can disappear (`Series`). */
import { counter, gauge } from "./metric-spec.ts"

export const MIRROR_METRICS = {
  meridian_mirror_lag_records: gauge(
    "{record}",
    "Records in the source that are not in the mirror topic yet, measured in offsets, for the partitions that this agent copies. With more than 10,000 partitions there is a single series without the labels `topic` and `partition`. There is no series while the lag is unknown.",
    "mirror",
    "topic",
    "partition"
  ),
  meridian_mirror_lag_bytes: gauge(
    "By",
    "The mirror's lag in bytes, estimated from the size of the most recently copied records.",
    "mirror",
    "topic",
    "partition"
  ),
  meridian_mirror_lag_seconds: gauge(
    "s",
    "How long the oldest record that has not been copied yet has been waiting.",
    "mirror",
    "topic",
    "partition"
  ),
  meridian_mirror_unknown_lag_partitions: gauge(
    "{partition}",
    "Partitions that this agent copies and whose lag is unknown, because the source does not respond or the partition is stopped.",
    "mirror"
  ),
  meridian_mirror_source_contact_age_seconds: gauge(
    "s",
    "The longest time since the source confirmed the end offset of a partition that this agent copies. There is no series until the source has confirmed the end offsets of all those partitions.",
    "mirror"
  ),
  meridian_mirror_groups: gauge(
    "{group}",
    "Consumer groups of the source, by state: `synced`, `waiting`, `moved` or `failed`. Only one agent reports this metric.",
    "mirror",
    "state"
  ),
  meridian_mirror_fed_groups: gauge(
    "{group}",
    "Consumer groups whose committed offsets are fed back to the source, by state: `synced`, `waiting`, `moved` or `failed`. Only one agent reports this metric.",
    "mirror",
    "state"
  ),
  meridian_mirror_group_sync_age_seconds: gauge(
    "s",
    "Time since a group's committed offsets were last found to match the source. It is reported for the 10,000 most out-of-date groups whose consumers have not moved to this cluster yet.",
    "mirror",
    "group"
  ),
  meridian_mirror_late_records: gauge(
    "{record}",
    "Records written to the source after their topic was promoted. Only one agent reports this metric.",
    "mirror"
  ),
  meridian_mirror_copied_bytes: counter("By", "Bytes of batches that this agent has copied.", "mirror"),
  meridian_mirror_forwarded_records: counter(
    "{record}",
    "Records that this agent has forwarded to the source and acknowledged.",
    "mirror"
  ),
  meridian_mirror_forwarded_bytes: counter(
    "By",
    "Bytes of batches that this agent has forwarded to the source and acknowledged.",
    "mirror"
  ),
  meridian_mirror_forward_failed_batches: counter(
    "{batch}",
    "Batches that this agent could not forward. Producers retry most of them.",
    "mirror"
  ),
  meridian_mirror_waiting_write_bytes: gauge(
    "By",
    "Bytes of batches on this agent that are waiting for a mirror's source, or for the end of a promotion or a rollback."
  ),
  meridian_mirror_lost_records: gauge(
    "{record}",
    "Records that the source deleted before they were copied, measured in offsets. Only one agent reports this metric.",
    "mirror"
  ),
  meridian_mirror_expired_records: gauge(
    "{record}",
    "Records that the source deleted before they were copied, and that were already older than the topic's `retention.ms`. They do not count as lost.",
    "mirror"
  ),
  meridian_mirror_feed_lag_records: gauge(
    "{record}",
    "Records of promoted topics that are not fed back to the source yet, measured in offsets, for the partitions that this agent feeds. Retention and compaction do not remove them.",
    "mirror",
    "topic"
  ),
  meridian_mirror_feed_lag_seconds: gauge(
    "s",
    "How long the oldest committed record that is not fed back to the source has been waiting.",
    "mirror",
    "topic"
  ),
  meridian_mirror_feed_stopped_partitions: gauge(
    "{partition}",
    "Partitions of this agent whose reverse feed has stopped, by reason: `foreign` (another producer has written to the source), `diverged` (the source has lost records) or `refused` (the source rejects the feed).",
    "mirror",
    "reason"
  ),
  meridian_mirror_fed_bytes: counter("By", "Bytes of batches that this agent has fed back to the source.", "mirror"),
  meridian_mirror_troubles: gauge(
    "{trouble}",
    "Current mirror problems on this agent: partitions, topics and groups that it cannot copy, and sources that it cannot reach.",
    "mirror"
  )
}
