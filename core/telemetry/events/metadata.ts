/** Log events about the metadata database and the commit log in it. */
import { debug, error, info, warning } from "./event-spec.ts"

export const METADATA_EVENTS = {
  "database.migrated": info("applied schema migrations to the metadata database"),
  "database.unavailable": warning("could not open the metadata database; retrying"),
  "database.unusable": error("the metadata database is misconfigured or corrupt; retrying"),
  "database.available": info("the metadata database is available now"),
  "database.lost_during_start": warning("the metadata database became unavailable while the agent was starting"),
  "database.creation_delayed": warning(
    "the metadata database does not exist yet: the agent will create it once enough buckets can be checked for existing data"
  ),
  "database.created_unchecked": warning(
    "the agent is creating a new metadata database, although some buckets could not be checked for existing data"
  ),
  "database.older_than_archive": error(
    "the archive has rows of the log that the metadata database lacks: the agent stops until the database is recovered"
  ),
  "database.replaced": error(
    "a recovery or a rebuild has continued the log in a later database: the agent stops using this one"
  ),
  "archive.resumed": info("the sequencer's agent continues the archive of the log"),
  "archive.base_written": info("wrote a base of the archive, which replaces the earlier rows"),
  "archive.failed": warning("could not update the archive of the log; retrying"),
  "archive.rows_rescued": info(
    "the agent has archived its newest rows, because it has lost the database or is stopping"
  ),
  "archive.rows_not_rescued": warning(
    "the agent could not archive its newest rows: a rebuild lacks them, unless another agent archives them"
  ),
  "archive.statement_written": info("the stopping sequencer has recorded its last rows in the buckets"),
  "archive.statement_failed": warning(
    "the stopping sequencer could not record its last rows: if the database is lost now, a rebuild is incomplete"
  ),
  "archive.copy_damaged": warning("an object of the archive is damaged in a bucket: the agent replaces that copy"),
  "archive.objects_lost": error("no bucket has some objects of the archive: the agent writes the whole archive again"),
  "archive.pages_in_use": info("the database does not respond: the agent locates older records in the archive"),
  "archive.reader_started": info("the agent has no database yet, and serves reads from the archive"),
  "archive.reader_stopped": info("the agent no longer serves reads from the archive"),
  "archive.unreadable": warning("the database does not respond, and the agent cannot serve reads from the archive"),
  "archive.closed": info("the last agent has completed the archive, so a rebuild loses nothing"),
  "archive.close_failed": warning(
    "the last agent could not complete the archive: start and stop one agent before you rebuild the database"
  ),
  "database.not_durable": warning("the metadata database may lose commits"),
  "database.file_lost": error(
    "the SQLite file of the metadata database is lost: the agent acknowledges no more writes"
  ),
  "database.outage_confirmed": warning(
    "no agent can write to the metadata database: stable groups keep their partitions"
  ),
  "database.outage_ended": info("the other agents no longer confirm an outage of the metadata database"),
  "database.full": error("the metadata database is out of storage space"),
  "database.no_longer_full": info("the metadata database has free storage space again"),
  "database.server_down": warning("a database server failed: the agent stops using it"),
  "database.server_up": info("a database server has recovered: the agent uses it again"),
  "database.standby_up": info("a database server has recovered, and is a standby"),
  "database.server_switched": info("the agent switched to another database server"),
  "database.placement_applied": info("configured the regions of the metadata database"),
  "database.placement_failed": warning("could not configure the regions of the metadata database; retrying"),
  "database.setting_not_applied": warning("could not apply an optional database setting"),
  "database.survival_goal_unknown": warning("could not read the survival goal of the metadata database"),
  "database.not_region_tolerant": error("the metadata database would not survive a region failure"),
  "database.region_tolerant": info("the metadata database can now survive a region failure"),
  "database.rows_lost": error("the database has lost acknowledged rows: all agents stop"),
  "database.older_than_buckets": error(
    "the database is older than the data in the buckets: the database was restored from a backup"
  ),
  "database.later_log_found": error(
    "a bucket shows that the cluster had a more recent commit log than the one in this database: the agent deletes nothing from the buckets"
  ),
  "database.later_log_cleared": info(
    "the restore guards in the buckets no longer report a newer commit log than this database has"
  ),
  "clock.skewed": warning(
    "this machine's clock differs from the database's clock, which the commit log uses: correct whichever clock is wrong"
  ),
  "clock.in_sync": info("this machine's clock agrees with the database's clock again"),
  "sequencer.elected": info("this agent is now the sequencer"),
  "sequencer.deposed": warning("another agent has replaced this agent as the sequencer"),
  "sequencer.handed_over": info("this agent handed the sequencer role over to another agent"),
  "sequencer.epoch_failed": warning("could not start a new sequencer epoch in the commit log"),
  "sequencer.unreachable": debug("could not reach the sequencer"),
  "log.load_failed": warning("could not load the commit log at startup; retrying"),
  "log.read_failed": warning("could not read new entries of the commit log; retrying"),
  "log.read_recovered": info("the agent can read new entries of the commit log again"),
  "log.append_unresolved": warning("the outcome of an append to the commit log is still unknown; retrying"),
  "log.append_resolved": info("the outcome of the pending append to the commit log is now known"),
  "log.stopped": error("the agent cannot apply any more entries of the commit log"),
  "log.stale_entry_skipped": error("skipped a commit log entry that a deposed sequencer wrote"),
  "log.listener_internal_error": error("internal error while processing a new commit log entry"),
  "log.format_raised": info(
    "the commit log's format level was raised: agents of older versions can no longer join the cluster"
  ),
  "log.migration_started": info("the commit log has an old format level: migrating it once no agent is running"),
  "log.migration_waiting": info("the migration of the commit log waits for the memberships of old agents to expire"),
  "log.migrated": info("the commit log was migrated"),
  "log.trimmed": debug("deleted old entries of the commit log"),
  "checkpoint.loaded": info("the agent caught up with the commit log by loading a checkpoint"),
  "checkpoint.skipped": warning("skipped a checkpoint because it covers commit log entries that the database has lost"),
  "checkpoint.damaged": error("a checkpoint in the metadata database is damaged"),
  "checkpoint.verification_failed": error("the agent wrote a checkpoint and read it back, but the contents differ"),
  "pack.written": debug("wrote inline records and transaction markers from the commit log to a segment"),
  "pack.deferred": info(
    "no quorum of buckets accepts a pack, so the commit log holds it and the index flush continues"
  ),
  "pack.failed": warning(
    "could not write inline records and transaction markers from the commit log to a segment; retrying"
  ),
  "index.flushed": debug("wrote part of the in-memory index to index pages"),
  "index.flush_failed": warning(
    "could not write index pages, write a checkpoint, or delete old commit log entries; retrying"
  ),
  "index.delegate_suspended": info(
    "an agent did not complete a task for the sequencer: other agents write its index pages and checkpoints for a while"
  ),
  "index.purge_failed": warning("could not delete the index pages of a permanently deleted topic; retrying"),
  "index.page_unavailable": warning("could not read an index page from the metadata database"),
  "index.page_damaged": error("an index page is damaged or missing"),
  "retention.check_failed": debug("could not complete a retention check; retrying later"),
  "snapshot.expired": info("deleted a snapshot that has expired: retention and compaction of its topics continue"),
  "snapshot.timed_out": warning(
    "a snapshot was not taken, because transactions or a compaction step did not end in time"
  ),
  "retention.blocked": error("retention cannot delete old records of a partition: an index page is damaged or missing")
}
