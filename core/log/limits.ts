/** Limits for the log: commands, entries, checkpoints, failover and upkeep. */
import { assert } from "#core/model/assert.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"

export const logLimits = {
  /** How often an agent queries the database for the newest entry, and how long it waits for the response. */
  logCheckMs: 1_000,
  logCheckTimeoutMs: 5_000,
  /** An agent whose check has had no response for this long may have been frozen, or cut off from its clients too. */
  logCheckOutageMs: 3_000,
  /** The duration of the lease on the log state (state-lease.ts). It must cover `logCheckMs` and two barriers. */
  stateLeaseMs: 3_000,
  /** An agent waits this many times as long for the leases of other agents, whose clocks may be slower. */
  stateLeaseMargin: 1.1,
  /** How long a renewal of that lease waits for the database before it also tries the sequencer. */
  stateLeaseFallbackMs: 250,
  // --- Commit log ---
  /**
   * How many commands may wait at the sequencer for the next append. Further commands are refused, and their senders
   * retry.
   */
  commandsQueued: 8_192,
  /** The number of extra places in the sequencer's queue, reserved for streams that have no command in the queue. */
  commandsQueuedReserve: 512,
  /** How many commands may wait at the sequencer for the quorum of a segment. Further commands are refused. */
  commandsHeld: 2_048,
  /** A command that has waited this long for a quorum is refused. The sequencer checks every `commandHeldCheckMs`. */
  commandHeldMs: 5_000,
  commandHeldCheckMs: 1_000,
  /**
   * The most commands in one entry. The limit for group commands is higher, because offset commits are small and
   * numerous.
   */
  commandsPerEntry: 256,
  groupCommandsPerEntry: 2_048,
  /** The outstanding commands of all list items at an agent. The rest of `limits.commandsUnresolved` is for other commands. */
  itemCommandsMax: 512,
  /**
   * The time between the INSERTs of entries in flight on a busy log. A command then waits half of it on average.
   * It keeps the rate of entries below `remoteUpdatesPerSecond`.
   */
  pipelineIntervalMs: 12,
  /** After a pause, this many rows may be sent without that interval. */
  pipelineBurstRows: 3,
  /** The pace of the INSERTs follows their latency up to this value. */
  pipelineLatencyMaxMs: 500,
  /** No further entry is sent while those in flight have this size. The network or the disk is then the limit. */
  pipelineBytes: 4 * MiB,
  /**
   * The sequencer renews its overlay once this many of the overlay's entries, or entries of this size, have been applied
   * (sequencer/lookahead.ts). A renewal decides the entries in flight again, which adds about a tenth to that work.
   */
  lookaheadEntries: 64,
  lookaheadBytes: 16 * MiB,
  /**
   * How many times one append is attempted, after conflicts or errors, before the outcome of its commands is reported
   * as unknown.
   */
  appendAttemptsMax: 100,
  /**
   * The maximum number of recent segment ids that the log state stores to recognize retried commits. Ids are stored for
   * at most `limits.orphanHorizonMs`. Each takes about 170 bytes in memory and 21 in a checkpoint. Beyond this limit,
   * the ids of the oldest segments are dropped, and no other segment that old can be committed any more. At 2,000
   * commits per second, ids are dropped after 65 s. That time must be longer than a PUT plus all retries of a commit.
   */
  segmentsRemembered: 131_072,
  /**
   * How many ids of deleted topics the log state stores after their index pages are deleted, at about 100 bytes each.
   * The oldest ids are dropped first. The log state depends on this value, so it must be the same on all agents of a
   * cluster.
   */
  deletedTopicIdsKept: 16_384,
  /**
   * How many deleted topics, and how many of their partitions, are kept for restoring. Beyond these limits, a deletion
   * is permanent immediately.
   */
  keptTopicsMax: 10_000,
  keptPartitionsMax: 200_000,
  /**
   * The most topics, partitions and bytes of configs for each GiB of the smallest agent's memory, up to `stateGiBMax`.
   * A topic takes about 1 KiB. A partition takes 0.13 KiB, and 0.6 KiB while it has runs in memory.
   */
  topicsMax: 100_000,
  partitionsMax: 250_000,
  configsBytesMax: 64 * MiB,
  stateGiBMax: 4,
  /** The memory that is counted for each config, in addition to its key and value. */
  configOverheadBytes: 64,
  /**
   * The most producer states of all principals for each GiB, at about 300 bytes each. It is above half of the limit of
   * `User:ANONYMOUS`, so that principal's idle producers expire early before it is reached.
   */
  producersMax: 1_200_000,
  /** How many deleted topics are purged at a time. */
  purgesAtOnce: 64,
  /** The total size of the newest entries that stay in memory. Older entries are read from the database when needed. */
  entriesRememberedBytes: 16 * MiB,
  /** How often agents read the database's clock. */
  logClockReadMs: 30_000,
  /**
   * The tolerance for clock errors. An agent logs a larger difference between its clock and the database's clock. If
   * the database's clock jumps by more than this value, the agent does not trust the new time at first.
   */
  clockWrongMs: 5_000,
  /** After a jump, the database's new time is accepted once it has been stable for this long. */
  clockSteadyMs: 600_000,
  /** How many past disagreements of the clocks the log stores separately. Beyond this limit, the oldest are joined. */
  clockDoubtsMax: 16,
  /**
   * The sequencer refuses a segment whose creation time is more than this far ahead of its own time. Such a difference
   * means that the database has reported different times to different agents.
   */
  segmentAheadMaxMs: 300_000,
  /** For this long, agents that have not yet learned that a bucket is leaving may still count it toward a quorum. */
  evacuationNoticeMs: 60_000,
  /** For each producer and partition, how many recent batches are recognized as duplicates (KIP-98). */
  producerBatchesRemembered: 5,
  /**
   * The maximum number of producer states per partition. Beyond this limit, the principal with the most producers loses
   * its least recently active producer.
   */
  producersPerPartition: 10_000,
  /**
   * The number of (producer, partition) pairs of mirrors' sources that the log follows. It is above half of the default
   * limit for a principal, so idle pairs expire early before it is reached. All agents must have the same value.
   */
  sourceProducersMax: 150_000,
  /**
   * If a principal uses more than half of its producer limit, its idle producers expire after this time. The value is
   * twice librdkafka's default time for retrying a batch, and five times that of the Java client.
   */
  producerEarlyExpirationMs: 600_000,
  /** How often, in log time, the log state looks for producers that expire early (see `producerEarlyExpirationMs`). */
  producerSweepMs: 10_000,
  /** If the log's time is this far behind the current time, the next entry also records the current time. */
  timeNotedMs: 60_000,
  /** The smallest step by which the log advances the time that is used for producer expiry. */
  producerTimeStepMs: 1_000,
  /** The longest backoff between attempts to append to or read the log while the database is failing. */
  logBackoffMaxMs: 1_000,
  /** The interval at which the sequencer sends a heartbeat to all agents, in addition to new entries. */
  sequencerHeartbeatMs: 200,
  /** A sequencer that has been silent for this long may be replaced. */
  sequencerSilentMs: 1_000,
  /**
   * That time grows by the factor, up to the maximum, with each takeover in the last `takeoversRememberedMs` whose sequencer is still
   * running. It counts as running until it has been missing from the agent list for `deposedUnlistedMs`.
   */
  sequencerSilentFactor: 4,
  sequencerSilentMaxMs: 30_000,
  deposedUnlistedMs: 10_000,
  takeoversRememberedMs: 300_000,
  /** A sequencer that has been silent for this long is pinged. */
  sequencerPingAfterMs: 500,
  /**
   * A sequencer that cannot confirm an entry for this long stops sending heartbeats, so that another agent can take
   * over.
   */
  sequencerStalledMs: 3_000,
  /** How long the status reports a failed append if the sequencer attempts no other. */
  appendFailureReportedMs: 10_000,
  /**
   * A sequencer that is missing from the database's agent list for this long is replaced, even if it sends heartbeats.
   */
  sequencerUnlistedMs: 2_000,
  /**
   * How long an agent whose membership has expired ignores the silence of a new sequencer. That sequencer sends it no
   * heartbeats until the agent has renewed its membership, and the sequencer has read the agent list again.
   */
  sequencerRejoinMs: 3_000,
  /**
   * How often an agent checks the sequencer's health. The shorter interval applies while the agent suspects a failure.
   */
  failoverCheckMs: 100,
  failoverCheckSoonMs: 20,
  /**
   * An agent delays its takeover by `takeoverForeignDelayMs` times the rank of its region (region-preference.ts), which
   * is 0 for the home region. Every agent also adds a random delay of up to `takeoverJitterMs`.
   */
  takeoverForeignDelayMs: 250,
  takeoverJitterMs: 150,
  /**
   * The additional delay of an agent without the role `sequence` whose region has an agent with that role. It is longer
   * than the random delay, and shorter than the delay of the next region.
   */
  takeoverOtherRoleDelayMs: 200,
  /**
   * The backoff after a failed takeover. The shorter one applies in the region of a primary that has just been promoted,
   * whose first commit is imminent.
   */
  takeoverRetryMs: 250,
  takeoverRetrySoonMs: 40,
  /** A new sequencer broadcasts at most this many rows that it has read from the database, including its own first row. */
  takeoverRowsSent: 16,
  /** A takeover does not wait for the ping of an agent that has missed one less than this long ago. */
  takeoverPingSkippedMs: 2_000,
  /**
   * This wait applies to an agent that has already been the sequencer and could not append. The agent waits this long
   * before it replaces a later sequencer that cannot append either. The wait doubles each time that the agent loses the
   * sequencer role, up to the maximum.
   */
  takeoverAgainMs: 1_000,
  takeoverAgainMaxMs: 60_000,
  /**
   * A sequencer hands over to an agent in a more preferred region once that agent has been alive for this long. The
   * wait doubles each time that the receiving agent loses the sequencer role, up to the maximum.
   */
  sequencerHomeAfterMs: 15_000,
  sequencerHomeAfterMaxMs: 3_600_000,
  /**
   * A handover to a more preferred region also waits until no group has rebalanced for `sequencerQuietMs` (checked
   * every `sequencerBusyCheckMs`) and no command is waiting. The handover is postponed by at most
   * `sequencerMoveWaitMs`.
   */
  sequencerQuietMs: 3_000,
  sequencerBusyCheckMs: 1_000,
  sequencerMoveWaitMs: 300_000,
  /**
   * A stopping sequencer first waits up to `handOverQuietMs` for groups to finish rebalancing. It then has `handOverMs`
   * for the handover.
   */
  handOverMs: 2_000,
  handOverQuietMs: 2_000,
  /** The steps of a stopping sequencer that need the database leave this much time for its last writes to the buckets. */
  stopReserveMs: 2_000,
  /** After a promotion, an agent keeps spare streams for this long, to at most this many agents (spare-streams.ts). */
  spareStreamMs: 5_000,
  spareStreamAgentsMax: 8,
  /** The initial and the maximum backoff before commands are resent. */
  submitRetryMs: 20,
  submitRetryMaxMs: 500,
  /** How many unacknowledged log updates may be in flight to one agent. They must cover a round trip to any region. */
  updatesInFlight: 16,
  /**
   * The rate of log updates to another region above which the sequencer combines entries, and the number of updates
   * that may exceed this rate in a burst. An entry waits for at most one interval of the rate, which is 10 ms.
   */
  remoteUpdatesPerSecond: 100,
  remoteUpdatesBurst: 32,
  /**
   * The sequencer sends rows directly to this many agents of its own region. If there are more, it sends them to one
   * agent in each group of this size, which relays them.
   */
  directUpdatesMax: 8,
  /**
   * How many entries and bytes may be queued for one agent. An agent that falls further behind must read the log from
   * the database.
   */
  updateRowsQueued: 256,
  updateBytesQueued: 16 * MiB,
  /** How long the sequencer sends no log updates to an agent after an update to that agent has failed. */
  updateRetryMs: 1_000,
  /**
   * While the sequencer's updates are arriving, an agent polls the database only every `logPollUpdatedMs`, and so does
   * the sequencer. The agent polls faster once it has received no update for `logUpdateStaleMs`.
   */
  logPollUpdatedMs: 1_000,
  logUpdateStaleMs: 1_000,
  /**
   * When an agent learns that it is missing rows, it waits this long for the sequencer to send them. It then reads them
   * from the database.
   */
  logUpdatePatienceMs: 50,
  /** The log counts as busy for this long after a client's write (entry-barriers.ts). */
  logBusyMs: 5_000,
  /** An agent sends at most one command for its barriers in this interval. */
  entryBarrierIntervalMs: 50,
  /** A barrier waits this long for the entry of that command, and then scans the log. */
  entryBarrierWaitMs: 1_000,
  /** How many callers may wait for a barrier, and for how long. */
  barriersWaiting: 10_000,
  barrierWaitMs: 15_000,
  /** An agent reads the log when it starts. That read fails if it makes no progress for this long. */
  logStartMs: 60_000,
  /**
   * The most runs in one index page. A new sequencer continues an interrupted flush, so all agents must split pages in
   * the same way. Neither this value nor `indexPageBytesMax` may differ between versions that run together.
   */
  indexPageRuns: 256,
  /**
   * A partition's aborted transactions move to abort pages once it has this many in memory, so that a fetch does not
   * read a page for every few of them. Both values are part of format level 5, and must not change.
   */
  abortsSealedMin: 64,
  abortsPerPage: 4_096,
  /** A batch of index pages is written when it reaches this size. */
  indexPageBytesPerWrite: 1 * MiB,
  /** The number of database calls that one bulk read or write of index pages keeps in flight, and one bulk deletion. */
  bulkPageCallsInFlight: 4,
  bulkPageDeletesInFlight: 2,
  /** A recovery checks the pages of this many partitions together, and keeps a few pages of each in memory. */
  recoveryPartitionsPerRead: 250,
  /** After a shared read of index pages, this many callers, or the callers of this many bytes, resume in one slice. */
  pageReadersPerSlice: 100,
  pageBytesPerSlice: 128 * KiB,
  /** A batch of segment lists is written when it reaches this size. */
  segmentListBytesPerWrite: 1 * MiB,
  /**
   * The runs of recent entries stay in memory. These values define "recent", as a number of entries and as an age.
   * Older runs move to index pages.
   */
  indexFlushKeepEntries: 2_000,
  indexFlushKeepMs: 30_000,
  /**
   * Runs move to index pages after this time, however few there are. The same flush writes the segment lists, which
   * scrub and repair need. A new sequencer measures this time from the moment it took over.
   */
  indexFlushMaxMs: 300_000,
  /**
   * The minimum time between early flushes for compaction (window-flusher.ts), and their budget. A flush is charged for
   * all runs in memory, because each may need its own page. Once the burst is used up, the minimum charge allows one
   * early flush in 30 seconds.
   */
  earlyFlushIntervalMs: 2_000,
  earlyFlushRunsBurst: 50_000,
  earlyFlushRunsPerSecond: 2,
  earlyFlushRunsMin: 60,
  /**
   * At this number of in-memory runs, runs move to index pages immediately. Above twice as many, the sequencer holds
   * back segment commits. The value applies to agents with 1 GiB of memory, and grows with more memory up to the
   * ceiling (resident-limits.ts). The ceiling limits the size of a checkpoint, which takes about 17 bytes for each run.
   */
  residentRunsMax: 400_000,
  residentRunsCeiling: 2_000_000,
  /** Runs may take this share of the additional memory that the log state gets in an agent with more than 1 GiB. */
  residentMemoryShare: 1 / 2,
  /** The memory that is counted for each run, and for each partition that has runs. */
  residentRunBytes: 64,
  residentPartitionBytes: 460,
  /** How often an agent recomputes these limits. */
  residentLimitsCheckMs: 1_000,
  /** How many index pages one retention check may decode one after the other for one partition. */
  retentionPagesPerCheck: 64,
  /** The number of database calls that a retention check keeps in flight for reads of pages, and for searches. */
  retentionCallsInFlight: 2,
  /**
   * Retention scans up to this many expired pages and bytes of a partition, before it asks the database to search for
   * the first page that has not expired. One read of the scan returns about `retentionReadBytes` at most.
   */
  retentionScanPages: 128,
  retentionScanBytes: 256 * KiB,
  retentionReadBytes: 32 * KiB,
  /** A retention check stops after this many consecutive partitions with unreadable pages. */
  retentionFailuresMax: 3,
  /** How many runs are processed before yielding to the event loop. */
  residentRunsPerSlice: 10_000,
  /** How many runs are encoded into index pages before yielding to the event loop. */
  encodedRunsPerSlice: 1_000,
  /** The most runs in a share of a window, unless one partition has more. Their pages take just under 1 MiB. */
  indexShareRuns: 16_000,
  /** The interval of the check that logs back-pressure on segment commits. */
  segmentBackPressureCheckMs: 250,
  /** How often the sequencer checks for runs to move to index pages, and its maximum backoff after failures. */
  indexFlushIntervalMs: 1_000,
  indexFlushBackoffMaxMs: 30_000,
  /** The index flusher's interval and maximum backoff while memory is filling with runs. */
  indexFlushIntervalFullMs: 100,
  indexFlushBackoffFullMs: 2_000,
  /** The sequencer delegates a window or a checkpoint to other agents if it has at least this many runs. */
  delegatedRunsMin: 32_000,
  /** How many tasks of a window run concurrently for each available agent, and in total. */
  tasksPerDelegate: 2,
  delegatedTasksMax: 16,
  /** If an agent has not completed a task of a window, or a checkpoint, in this time, the sequencer starts it too. */
  delegatedTaskMs: 750,
  delegatedCheckpointMs: 30_000,
  /** An agent that has failed a task or was too slow gets no tasks for this long. */
  delegateSuspendedMs: 30_000,
  /** How long an agent waits for the log rows that a task needs, and how far it may be ahead of the request. */
  delegateCatchUpMs: 250,
  delegateNoncesKept: 1_024,
  /** How many purged topics have their pages deleted concurrently, and how many rows of the backlog are read at once. */
  topicsPurgedAtOnce: 4,
  purgeBacklogRowsPerRead: 256,
  /**
   * How often the sequencer checks for agents with an older format level, and how many agents it queries concurrently.
   */
  formatCheckMs: 5_000,
  formatPingsAtOnce: 16,
  /** How often an agent that migrates an old log checks for running agents. */
  migrationCheckMs: 250,
  /**
   * An agent that finds that the database has lost rows tries for `lossNoteMs` to record the loss in the database. The
   * sequencer checks for a recorded loss every `lossCheckMs`.
   */
  lossNoteMs: 10_000,
  lossCheckMs: 2_000,
  /** How many producer ids a recovery skips, because the log rows that were lost may have allocated those ids. */
  producerIdsSkipped: 2 ** 32,
  /** A checkpoint is due after this many entries. */
  checkpointEntries: 2_000,
  /** A checkpoint is also due after this many runs. An agent that starts needs about 3 s of CPU to apply them. */
  checkpointRuns: 2_000_000,
  /** A checkpoint is also due after this many bytes of inline runs, which an agent that starts would have to read. */
  checkpointInlineBytes: 256 * MiB,
  /** How many times an agent lists the checkpoints again if the checkpoint that it is reading is deleted. */
  checkpointListsMax: 5,
  /** How many of the newest log rows are never trimmed, so that lagging agents can catch up. */
  logRowsKept: 10_000,
  /**
   * Rows with inline records are trimmed after one to two times this long, even if they are among the newest rows. Their
   * commits must have passed the orphan horizon by then. PostgreSQL keeps the records for up to two minutes more, and
   * the manual promises 30 minutes in all.
   */
  inlineRowsKeptMs: 780_000,

  // --- Credentials and ACLs ---
  /** The most rows in each table. A user has one credential per SASL mechanism. */
  securityRowsMax: { credentials: 200_000, acls: 100_000 },
  /** The maximum total size of keys and values in one table, and in one row. */
  securityTableBytesMax: 64 * MiB,
  securityRowBytesMax: 4 * KiB,
  /** The most rows that one command may change. This many rows fit into a command, with their old and new values. */
  securityRowsPerCommand: 1_000,
  /** How long a CLI command competes with the sequencer for the next slot of the log (direct-log.ts). */
  directAppendMs: 60_000,

  // --- Groups ---
  /**
   * The maximum total size of all groups in a shard's log state. `groupRecordsBytesMax` limits a single group. In
   * addition, a group without members takes about 0.5 KiB, so 50,000 of them take 25 MiB.
   */
  groupLogsBytesMax: 64 * MiB,
  /** The overhead that is counted for each record, in addition to its key and value. */
  groupRecordBytes: 128,
  /**
   * The most committed offsets for one group, and for all groups. Each takes 32 to 50 bytes in memory and about 9 in a
   * checkpoint. The limit for all groups is `offsetsMax` for each GiB of the smallest agent's memory, up to
   * `offsetsCeiling`.
   */
  groupOffsetsMax: 100_000,
  offsetsMax: 1_000_000,
  offsetsCeiling: 8_000_000,

  // --- Transactions ---
  /**
   * The highest epoch that a producer gets. The epoch above it is reserved for the markers that end its transaction.
   */
  producerEpochMax: 0x7fff - 1,
  /** The most partitions in one transaction, and the most markers in one entry. */
  transactionPartitionsMax: 16_384,
  markersPerEntry: 16_384,
  /**
   * The maximum memory for the partitions and staged offsets of one transaction, and of all open transactions. A
   * partition counts 48 bytes, and an offset about 200.
   */
  transactionBytesMax: 8 * MiB,
  openTransactionsBytesMax: 128 * MiB,
  /**
   * How often transactions are checked for timeouts, and how many one check aborts. If more are due, the next check
   * follows after a short pause.
   */
  transactionTimeoutCheckMs: 1_000,
  abortsPerCheck: 256,
  transactionBacklogPauseMs: 20,
  /** The timeouts of one transactional id are logged at most once in this time. */
  transactionTimeoutLogMs: 60_000,
  /** The number of transactional ids that one command expires. */
  expiredIdsPerCommand: 250,
  /** The maximum memory for all transactional ids. Each counts 300 bytes plus its length. */
  transactionalIdBytesMax: 256 * MiB,
  /**
   * The usage of a limit above which superseded ids, and idle ids, are evicted (transaction-expiry.ts). An
   * eviction lowers the usage by a further margin. The first value is below the usage at which the status warns.
   */
  supersededIdsUsageMax: 0.7,
  idleIdsUsageMax: 0.9,
  idEvictionMargin: 0.05,
  /** The minimum age of an evicted id: in later commits of its series if it is superseded, and otherwise in time. */
  supersedingCommitsMin: 32,
  evictedIdIdleMsMin: 3_600_000,
  /** How often the limits are checked while no id is created. */
  idEvictionCheckMs: 10_000,
  /** A check may scan all ids, so it is followed by a pause of one millisecond for this many ids. */
  idsScannedPerPauseMs: 5,
  idsScannedPerSlice: 5_000,
  /**
   * While this many bytes of inline runs are not in the buckets yet, no transaction with partitions can end. This many
   * are about 400,000 markers, and accumulate only if no pack can be written.
   */
  unpackedBytesMax: 32 * MiB,
  /** Inline commits are declined beyond this many unpacked bytes, so that transactions can still end. */
  unpackedRecordBytesMax: 16 * MiB,
  /** The most bytes and batches in one inline commit, and in all inline commits of one entry. */
  inlineCommitBytesMax: 256 * KiB,
  inlineCommitBatchesMax: 1_024,
  inlineBytesPerEntry: 4 * MiB,
  inlineBatchesPerEntry: 4_096,
  /**
   * Inline commits are declined while the log has this many commits of this time span. Their ids count against
   * `segmentsRemembered`, and must not shorten the time in which a segment can be committed below this span.
   */
  inlineCommitsMax: 65_536,
  inlineCommitsSpanMs: 60_000,
  /** Inline commits may add this many runs to memory while segment commits are held back. */
  inlineRunsReserve: 50_000,
  /**
   * While this many segments are at risk, async writes wait for a quorum. Writes that had started by then can exceed the
   * limit by the segments that agents have in flight.
   */
  segmentsAtRiskMax: 10_000,
  /** How long a command that is not urgent waits for other commands, before it gets an entry of its own. */
  upkeepWaitMs: 1_000,
  /** The segment ids and offset ranges of all abandonments together. Each takes about 100 bytes of memory. */
  abandonedItemsMax: 500_000,
  /**
   * The minimum time between two packs, if markers are waiting and if only records are. It bounds both the cost of the
   * PUTs and the data that exists only in the database.
   */
  packIntervalMs: 2_000,
  recordPackIntervalMs: 10_000,
  /** Inline runs of this total size are packed without waiting. */
  packBytes: 2 * MiB,
  /** A pack ends with the entry that reaches this size. Packs are written one at a time, so they grow with the load. */
  packBytesMax: 8 * MiB,
  /** A deferred pack ends with the entry that reaches this size, so that it fits into an entry itself. */
  deferredPackBytes: 256 * KiB,
  /** The pause after a pack could not be written or committed. */
  packRetryMs: 1_000,

  // --- Reverse feeds ---
  /** The foreign ranges that the log stores for one partition. Further ranges are found when these are carried over. */
  feedForeignRangesMax: 16,
  feedStopLengthMax: 300,
  /** A feed's progress is not stored while its partition has more jumps than this that are not in pages yet. */
  residentJumpsMax: 8_192,
  /** The number of steps of carry-overs that an offset map distinguishes. */
  detoursMax: 32,
  /** The partitions of groups for which the log lists offsets that were sent to a mirror's source. */
  offsetWritePlacesMax: 100_000,
  /** A feed has fewer failed rounds than this while the first of them is listed. */
  offsetWritesPerPlaceMax: 320,
  /** How long a write stays listed if no mirror checks it. By default, Kafka keeps an idle group's offsets equally long. */
  offsetWriteKeptMs: 7 * 86_400_000,

  // --- Snapshots ---
  /**
   * The maximum number of snapshots, and of their partitions together. Every agent holds two offsets for each of those
   * partitions.
   */
  snapshotsMax: 100,
  snapshotPartitionsMax: 200_000,
  snapshotNameLengthMax: 100,
  /** The time after which a snapshot expires. A forgotten snapshot must not stop retention for long. */
  snapshotTtlMsDefault: 24 * 3_600_000,
  snapshotTtlMsMax: 30 * 24 * 3_600_000,
  /**
   * The time for which a pending snapshot may hold back transactions. The maximum is below the 30 s after which clients
   * give up on a request by default.
   */
  snapshotWaitMsDefault: 5_000,
  snapshotWaitMsMax: 20_000,
  /** The pause before the sequencer tries again to settle the pending snapshot. */
  snapshotRetryMs: 100,

  // --- Rewrites ---
  /**
   * The maximum number of rewrites whose new segments have not yet replaced the old segments, and the maximum number of
   * rewrites that have replaced their segments but have not yet deleted the old index pages. Entries are validated
   * against these values, so they are part of the format.
   */
  rewritesOpenMax: 1_024,
  rewritesSwappedMax: 4_096,
  /** The maximum number of pieces, and of parameters, in the plan of one rewrite. */
  rewritePiecesMax: 4_096,
  rewriteParametersMax: 16,
  /**
   * The most offset ranges outside its topic's bucket set that the log state distinguishes in one partition. Further
   * ranges extend the last one. The log state depends on this value, so it is part of format level 5.
   */
  misplacedRangesMax: 8,
  /**
   * The maximum number of attempts of a compare-and-set on configs or security rows. An attempt fails if a concurrent
   * change is applied first.
   */
  configAttemptsMax: 10
} as const

assert(
  2 * logLimits.logClockReadMs < logLimits.clockSteadyMs,
  "a clock must be read repeatedly before it counts as steady"
)
assert(
  logLimits.sequencerHeartbeatMs * 4 <= logLimits.sequencerSilentMs,
  "several heartbeats must be missed before a takeover"
)
assert(
  logLimits.sequencerHeartbeatMs * 2 < logLimits.logUpdateStaleMs,
  "one late heartbeat must not trigger fast polling"
)
assert(
  logLimits.segmentAheadMaxMs < limits.orphanHorizonMs,
  "the tolerated clock skew must be less than the orphan horizon"
)
assert(
  logLimits.indexFlushKeepMs < logLimits.indexFlushMaxMs,
  "the minimum time in memory must be less than the maximum"
)
assert(limits.indexPageBytesMax <= logLimits.indexPageBytesPerWrite, "a page must fit into one write")
assert(logLimits.delegateCatchUpMs < logLimits.delegatedTaskMs, "a lagging agent must refuse a task in time")
assert(
  logLimits.indexFlushBackoffFullMs * 2 < limits.commandResolveMs,
  "flushes must be retried before the commands that wait for them time out"
)
assert(
  logLimits.transactionPartitionsMax <= logLimits.markersPerEntry,
  "the markers of a transaction must fit into one entry"
)
assert(
  logLimits.markersPerEntry + logLimits.inlineBatchesPerEntry <= limits.segmentBatchesMax,
  "the inline runs of an entry must fit into one pack"
)
assert(
  2 * logLimits.unpackedRecordBytesMax <= logLimits.unpackedBytesMax,
  "inline records must leave room for transaction markers"
)
assert(2 * logLimits.inlineCommitsMax <= logLimits.segmentsRemembered, "inline commits must leave room for segment ids")
assert(
  2 * logLimits.packBytesMax <= logLimits.unpackedBytesMax,
  "transactions must be able to end while a pack is written"
)
assert(logLimits.producerBatchesRemembered === 5, "Kafka clients rely on five remembered batches")
