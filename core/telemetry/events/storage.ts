/** Log events about buckets, the segments in them, and mirrors. */
import { error, info, warning } from "./event-spec.ts"

export const STORAGE_EVENTS = {
  "bucket.open_failed": warning("could not open a bucket; retrying"),
  "bucket.opened": info("opened a bucket that was unavailable at startup"),
  "bucket.suspended": warning("bucket suspended: writes no longer wait for it"),
  "bucket.resumed": info("bucket is no longer suspended: it takes part in writes again"),
  "bucket.added_to_quorum": info("bucket added to the write quorum: existing segments are copied to it"),
  "bucket.evacuated": info("bucket evacuated: the other buckets hold all of its segments"),
  "bucket.quorum_check_failed": warning("could not check or update which buckets are members of the write quorum"),
  "bucket.rejected": error(
    "bucket failed the check that it belongs to this cluster: the agent does not use the bucket"
  ),
  "bucket.accepted": info(
    "a rejected bucket now passes the check that it belongs to this cluster: the agent uses the bucket"
  ),
  "bucket.replaced": warning(
    "bucket was replaced by another bucket of this cluster: missing segments are copied to the replacement"
  ),
  "bucket.identity_lost": warning(
    "the object that marks a bucket as part of this cluster has disappeared: the bucket was emptied or replaced"
  ),
  "bucket.adopted_empty": warning(
    "bucket has no object that marks it as part of a cluster, so it is new or was emptied: the agent uses the bucket and copies existing segments to it"
  ),
  "bucket.secrets_reloaded": info("the agent now accesses a bucket with its new secrets"),
  "bucket.secrets_reload_failed": warning(
    "could not access a bucket with its new secrets: the agent keeps the previous secrets"
  ),
  "segment.key_conflict": error(
    "could not write a segment: its key holds an object of a different size, which is damaged or from another writer"
  ),
  "segment.forwarding_paused": info(
    "the sequencer's agent did not write a relayed copy: this agent writes all copies itself for a while"
  ),
  "segment.bad_copies_read": warning(
    "the agent could not read valid copies of some segments from a bucket: it reads them from other buckets instead"
  ),
  "segment.source_damaged": warning(
    "a segment is damaged in a bucket: the agent does not copy the segment from that bucket"
  ),
  "repair.started": info("started to copy missing segments to a bucket"),
  "repair.completed": info("finished copying missing segments to a bucket"),
  "repair.copies_replaced": info("replaced damaged copies of segments with intact ones"),
  "repair.no_intact_copy": warning(
    "could not replace a damaged copy of a segment: no other bucket returned an intact one"
  ),
  "repair.only_copy_damaged": error("the only copy of a segment is damaged: records in that segment are lost"),
  "repair.segment_lost": error("no bucket has a copy of a segment: if the segment was committed, its records are lost"),
  "repair.invalid_key": error(
    "cannot copy a missing segment to a bucket: the repair entry in the metadata database has an object key that does not belong to that segment"
  ),
  "repair.unknown_bucket": warning("cannot copy missing segments to a bucket: the bucket is not in the topology"),
  "repair.lookup_failed": warning(
    "could not read or update the list of missing segment copies in the metadata database"
  ),
  "repair.loss_search_failed": warning("could not search the index for the topics of lost segments"),
  "repair.at_risk_failed": warning("could not record that segments at risk have reached their quorum"),
  "repair.recording_failed": error("could not add missing segment copies to the repair list in the metadata database"),
  "repair.queue_overflowed": warning(
    "some missing segment copies were not added to the repair list: the queue of writes to the metadata database was full"
  ),
  "scrub.failed": warning("could not scrub a bucket"),
  "scrub.copies_missing": warning("the scrub found that segments are missing from a bucket and scheduled their repair"),
  "scrub.copies_damaged": warning(
    "the scrub found damaged segments in a bucket: they are replaced if an intact copy exists"
  ),
  "scrub.segments_lost": error("the scrub found damaged segments in a bucket, and no other bucket has a copy"),
  "scrub.orphans_deleted": info("the scrub deleted orphans from a bucket: these segments were never committed"),
  "scrub.foreign_objects": warning(
    "a bucket contains objects that are not segments: the scrub left these objects in place"
  ),
  "gc.failed": warning("garbage collection is failing: the segments of deleted records stay in the buckets"),
  "compaction.failed": warning("could not compact a partition; retrying"),
  "rewrite.planning_failed": warning("could not plan the merging, compaction or move of segments"),
  "rewrite.write_failed": warning("could not write the output segments of a merge, compaction or move in this region"),
  "rewrite.swap_failed": warning(
    "could not replace the original segments with their merged, compacted or moved versions in the index"
  ),
  "rewrite.cleanup_failed": warning("could not delete the old index pages of merged, compacted or moved segments"),
  "rewrite.abandoned": info("abandoned a plan to merge, compact or move segments"),
  "rewrite.outputs_differ": warning(
    "abandoned a plan to merge, compact or move segments: the regions produced different output"
  ),
  "move.started": info("started to move a topic's records to its new placement"),
  "move.copied": info("all records of a topic are in its new placement; old copies remain until they are deleted"),
  "move.shared_segments_found": info("rewriting partitions that share segments with deleted records or old copies"),
  "erasure.failed": warning("could not check which segments still hold deleted records"),
  "move.completed": info("completed the move of a topic: no segment holds an old copy of its records"),
  "move.check_failed": warning("could not check whether the old copies of a moved topic have been deleted"),
  "tiering.overdue": warning("tiering is overdue: segments stay in the buckets that they were written to"),
  "tiering.caught_up": info("tiering is no longer overdue"),
  "tiering.waiting_for_lists": info(
    "tiering is waiting: the metadata database does not yet list the segments of the oldest commit log entries"
  ),
  "tiering.waiting_for_topology": info(
    "tiering deletes no segments from the source buckets until all agents have the same topology"
  ),
  "tiering.copy_failed": warning(
    "tiering could not copy segments to a target bucket: a request to the metadata database failed"
  ),
  "tiering.delete_failed": warning("tiering could not delete moved segments from a source bucket"),
  "tiering.progress_unavailable": warning("could not read the progress of tiering from the metadata database"),
  "tiering.target_not_in_topology": warning("tiering has moved segments to a bucket that is not in the topology"),
  "tiering.copy_missing": warning(
    "a segment that tiering copied is missing from a target bucket: the segment stays in the source buckets until it is copied again"
  ),
  "tiering.key_conflict": error(
    "tiering cannot move a segment: the target bucket holds a different object under the segment's key, and automatic repair has not replaced that object yet"
  ),
  "tiering.no_intact_copy": error("tiering cannot move a segment: no bucket has an intact copy"),
  "tiering.segment_lost": error("tiering found no copy of a segment in any bucket: its records are lost"),
  "tiering.target_replaced": error(
    "the only copies of some segments were in a target bucket that was replaced: their records are lost"
  ),
  "mirror.login_unavailable": error("a mirror cannot log in to its source cluster"),
  "mirror.internal_error": error("internal error in a mirror: the mirror restarts"),
  "mirror.forwarding_failed": warning("writes to a mirror topic could not be forwarded to the source"),
  "mirror.transaction_refused": warning("refused a transaction on a mirror topic: transactions are not forwarded"),
  "mirror.task_failed": warning("a background task of a mirror failed; retrying"),
  "mirror.task_recovered": info("a background task of a mirror works again"),
  "mirror.source_diverged": error("the source cluster has lost records that the mirror has already copied"),
  "mirror.source_start_decreased": warning(
    "the log start offset of a source partition has decreased: if the topic was recreated, restart its mirror topic"
  ),
  "mirror.records_missed": error("the source cluster deleted records before the mirror copied them"),
  "mirror.records_expired": warning("records expired in the source cluster before the mirror copied them"),
  "mirror.stale_write_omitted": warning(
    "the mirror omitted a forwarded write that reached the source after a rollback"
  ),
  "mirror.hold_expired": warning("a promotion or rollback did not end in time: this agent ends its hold on writes"),
  "mirror.creation_refused": info(
    "a topic was not created automatically, because a mirror's source may own its name, or the name is pinned to a region that cannot be used"
  ),
  "mirror.paused_for_access": warning("a mirror was paused, because it would open its protected source to all clients"),
  "mirror.rolled_back": info("promoted topics are mirror topics again, and their source owns them"),
  "mirror.feed_stopped": warning("the reverse feed of a partition has stopped, so its topic cannot be rolled back"),
  "mirror.feed_resumed": info("the reverse feed of a partition has resumed"),
  "mirror.records_carried_over": info("records that reached the source after the promotion were carried over"),
  "mirror.source_still_written": warning(
    "a mirror topic was promoted, but clients still write to the original topic in the source cluster"
  )
}
