/** The metrics of merging, compaction and moves. They are part of OBSERVED (metrics.ts). */
import { counter, gauge, type ObservedSpec } from "./metric-spec.ts"

export const REWRITE_METRICS = {
  rewrites: counter(
    "meridian_rewrites",
    "{plan}",
    "Rewrites that this agent has planned, by kind (`merge`, `compact`, `move`) and outcome: `swapped` (readers use the new segments) or `dropped` (the plan finished too late or was out of date).",
    "kind",
    "outcome"
  ),
  rewriteReadBytes: counter(
    "meridian_rewrite_read_bytes",
    "By",
    "Bytes that this agent has read for merging, compaction and moves, by source: `own` (the bucket of the agent's region), `any` (another bucket, because the region's bucket had no valid copy).",
    "source"
  ),
  rewriteWrittenBytes: counter(
    "meridian_rewrite_written_bytes",
    "By",
    "Bytes of merged, compacted and moved segments that this agent has written, by target: `own` (the agent's region), `other` (a region without agents).",
    "target"
  ),
  mergeBacklogBytes: gauge(
    "meridian_merge_backlog_bytes",
    "By",
    "Bytes of records that are listed in index pages and are waiting for their first merge. Topics that `merge.transfer.percent` excludes from merging do not count. All agents report the same value."
  ),
  moveRemainingBytes: gauge(
    "meridian_move_remaining_bytes",
    "By",
    "Bytes of records that are not yet stored where their topic's placement requires. All agents report the same value."
  ),
  movingTopics: gauge(
    "meridian_moving_topics",
    "{topic}",
    "Topics whose move to a new placement has not ended, by phase: `copying`, `paused` (the topic is deleted), `cleaning` (old copies may remain). All agents report the same value.",
    "phase"
  )
} as const satisfies Record<string, ObservedSpec>
