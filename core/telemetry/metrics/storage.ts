/** The metrics of the tasks that rewrite and delete records. They are part of OBSERVED (metrics.ts). */
import { counter, gauge } from "./metric-spec.ts"

export const STORAGE_METRICS = {
  // Inline runs that wait for their pack
  meridian_unpacked_bytes: gauge(
    "By",
    "Bytes of inline records and transaction markers that are stored only in the commit log, and not yet in a bucket. At 16 MiB, all records are written to segments. At 32 MiB, no more transactions can end."
  ),
  meridian_inline_budget_bytes_per_second: gauge(
    "By/s",
    "The rate that the whole cluster may write inline, as this agent estimates it. It is below `meridian.inline.max.bytes.per.second` while the database is slow."
  ),
  meridian_unpacked_age_seconds: gauge(
    "s",
    "Age of the oldest inline record or transaction marker that is not yet in a bucket, or 0 if there is none. It is normally less than 11 s."
  ),

  // The archive of the log
  meridian_archive_lag_seconds: gauge(
    "s",
    "Age of the oldest row of the log that this agent does not know to be archived, or 0 if there is none. The sequencer's value is exact, and is normally less than 10 s."
  ),
  meridian_archive_base_lag_seconds: gauge(
    "s",
    "Time for which the archive's newest base has lacked rows. It normally returns to 0 after 10 minutes, and is 0 on all agents but the sequencer."
  ),

  // Merging, compaction and moves
  meridian_rewrites: counter(
    "{plan}",
    "Rewrites that this agent has planned, by kind (`merge`, `compact`, `move`) and outcome: `swapped` (readers use the new segments) or `dropped` (the plan finished too late or was out of date).",
    "kind",
    "outcome"
  ),
  meridian_rewrite_read_bytes: counter(
    "By",
    "Bytes that this agent has read for merging, compaction and moves, by source: `own` (the bucket of the agent's region), `any` (another bucket, because the region's bucket had no valid copy).",
    "source"
  ),
  meridian_rewrite_written_bytes: counter(
    "By",
    "Bytes of merged, compacted and moved segments that this agent has written, by target: `own` (the agent's region), `other` (a region without agents).",
    "target"
  ),
  meridian_merge_backlog_bytes: gauge(
    "By",
    "Bytes of records that are listed in index pages and are waiting for their first merge. Topics that `merge.transfer.percent` excludes from merging do not count. All agents report the same value."
  ),
  meridian_move_remaining_bytes: gauge(
    "By",
    "Bytes of records that are not yet stored where their topic's placement requires. All agents report the same value."
  ),
  meridian_moving_topics: gauge(
    "{topic}",
    "Topics whose move to a new placement has not ended, by phase: `copying`, `paused` (the topic is deleted), `cleaning` (old copies may remain). All agents report the same value.",
    "phase"
  ),

  // Log compaction
  meridian_compaction_cleaned_bytes: counter(
    "By",
    "Bytes of compacted topics that this agent has compacted for its region."
  ),
  meridian_compaction_removed_records: counter(
    "{record}",
    "Records that this agent has removed by compaction. Each region compacts its own copy and counts the records separately."
  ),
  meridian_compaction_failing: gauge(
    "{partition}",
    "Partitions whose compaction has failed six times in a row. It is 0 on agents that do not plan compaction."
  ),

  // Garbage collection
  meridian_freed_segments: counter(
    "{segment}",
    "Segments that this agent has deleted from all their buckets because they were no longer referenced."
  ),
  meridian_freed_bytes: counter(
    "By",
    "Bytes of the segments that garbage collection has deleted, counting one copy of each."
  ),
  meridian_freeing_behind_seconds: gauge(
    "s",
    "How far this agent is behind with its share of garbage collection. It has done all work that was due this long ago. The value is 0 if the agent has no share."
  ),
  meridian_erasure_age_seconds: gauge(
    "s",
    "The records that were deleted longer ago than this are erased. One agent reports the value, and the others report 0."
  ),
  meridian_erasure_deadline_seconds: gauge("s", "The setting storage.erasure.deadline.ms."),
  meridian_kept_topic_bytes: gauge("By", "Bytes of deleted topics that are still in their grace period.")
}
