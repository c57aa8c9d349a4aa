/** Limits for the adapters of the metadata database. */
import { assert } from "#core/model/assert.ts"
import { MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"
import { portLimits } from "#core/ports/limits.ts"

export const metadataStoreLimits = {
  // --- commit log ----------------------------------------------------------------------------------------------------
  /** The maximum total size of the entries that one read of the log returns. */
  logBytesPerRead: 16 * MiB,
  /** The maximum total size of the segment lists that one read returns. The first list is always returned. */
  segmentListBytesPerRead: 16 * MiB,
  /**
   * The parts of the ring (postgres/body-ring.ts), and how long each accepts entries. Together they outlast the rows
   * with inline records. The number is a stored format.
   */
  postgresRingParts: 16,
  postgresPartOpenMs: 120_000,
  /** How long a truncation waits for its lock. Reads of the ring queue behind it meanwhile. */
  postgresPartLockMs: 100,
  /** PostgreSQL stores a smaller entry in its row's own page, where it is cheap to delete. */
  postgresBodyBytesMin: 2_000,

  // --- metadata store ------------------------------------------------------------------------------------------------
  /** The maximum number of concurrent calls to one metadata store. Additional calls are rejected. */
  metadataRequestsInFlight: 20_000,
  /** How long a statement waits for another process's lock on the database file. */
  sqliteBusyMs: 5_000,
  /**
   * The initial and the maximum backoff before a crashed database thread is restarted. The backoff doubles after each
   * crash.
   */
  sqliteRestartMs: 50,
  sqliteRestartMaxMs: 5_000,
  /** The pause after a bulk deletion. It is longer than the interval at which other processes poll for the lock. */
  sqliteDeletePauseMs: 2,
  /**
   * The duration that a statement on the index pages of many partitions should have, and the lowest number of
   * partitions that such a statement may be limited to (postgres/bulk-pages.ts).
   */
  postgresBulkStatementMs: 1_000,
  postgresRangesMin: 16,
  /** The connection timeout, measured from the first packet until the server accepts statements. */
  postgresConnectMs: 3_000,
  /** The server-side statement timeout. It is shorter than the adapter's own timeout. */
  postgresStatementMs: 9_000,
  /** How often an agent reads how many of the server's connections are in use. */
  postgresConnectionsReadMs: 30_000,
  /** How often an agent reads whether the server has a synchronous standby. */
  postgresStandbyReadMs: 5_000,
  /**
   * A failover must let this much time pass between the start of the old primary's last confirmed write and the new
   * primary's first commit. A write vouches for reads for a shorter time, because the agent's clock may be slow
   * (postgres/primary-lease.ts).
   */
  postgresPromotionGapMs: 1_500,
  postgresLeaseMs: 1_300,
  /** An idle connection is closed after this time. */
  postgresIdleMs: 60_000,
  /** If closing a connection cleanly takes longer than this, its socket is destroyed. */
  postgresCloseMs: 500,
  /** The interval between the probes of a server that is not in use, or that has overdue statements. */
  postgresProbeMs: 1_000,
  /** The interval between the probes of a standby while no primary works. */
  postgresPromotionProbeMs: 250,
  /**
   * While no primary works, a probe's connection lasts at least this many times as long as it took to open. A probe that
   * is connecting to a distant standby would notice its promotion a second late.
   */
  postgresSpareAgeFactor: 10,
  /** If a statement gets no response for this long, the server is probed on a new connection. */
  postgresSuspectMs: 1_500,
  /**
   * A probe fails if the server does not accept the connection within `postgresReachMs`, or does not respond within
   * `postgresProbeTimeoutMs`.
   */
  postgresReachMs: 1_000,
  postgresProbeTimeoutMs: 2_000,
  /** After this many consecutive failed probes, all connections to the server are destroyed. */
  postgresProbeFailuresMax: 2,
  /** The number of consecutive successful probes after which calls return to a preferred server that was down. */
  postgresProbeSuccessesMin: 2,
  /**
   * The initial and the maximum backoff before calls retry a server that refused a connection. The backoff doubles each
   * time.
   */
  postgresReconnectMs: 50,
  postgresReconnectMaxMs: 2_000,
  /** The maximum number of retries of one statement after a serialization failure or a deadlock. */
  postgresRetriesMax: 20,
  /**
   * The maximum backoff before a retry after a serialization failure or a deadlock. The initial backoff is one fortieth
   * of the maximum.
   */
  postgresRetryPauseMs: 200,
  /** The maximum size of one statement's parameters. CockroachDB accepts 16 MiB. */
  postgresStatementBytesMax: 4 * MiB,
  /** The maximum number of `missing_copies` rows that one statement records or deletes. */
  postgresCopiesPerStatement: 500,
  /** The maximum number of attempts to get a node id while other agents compete for the same id. */
  nodeIdAttemptsMax: 100,
  /**
   * If a migrating process sends no heartbeat for this long, another process may take over the migration. A migrating
   * process sends three heartbeats in this time.
   */
  migrationGuardMs: 9_000,
  /**
   * The timeouts of one migration statement and of the whole migration. A schema change across several regions is slow.
   */
  migrationStatementMs: 120_000,
  migrationMs: 300_000,
  /** The interval at which a waiting process checks whether another process has finished migrating. */
  migrationPollMs: 100,
  /** The maximum number of attempts at a schema change that conflicts with the same change by another process. */
  schemaChangeAttemptsMax: 50,
  /**
   * The interval at which an agent reads CockroachDB's survival goal, and the number of consecutive failed reads after
   * which the goal is reported as unknown.
   */
  regionsReadMs: 30_000,
  regionsReadFailuresMax: 3,
  /**
   * The initial and the maximum backoff before an agent retries configuring the database's regions in CockroachDB (the
   * region configuration). The backoff doubles each time. If the database refused the configuration, the maximum
   * backoff applies at once.
   */
  regionsRetryMs: 2_000,
  regionsRetryMaxMs: 300_000
} as const

assert(metadataStoreLimits.sqliteBusyMs < limits.metadataTimeoutMs, "a wait for a lock ends before the call does")
assert(
  metadataStoreLimits.postgresStatementMs < limits.metadataTimeoutMs,
  "the server ends a statement before its adapter does"
)
assert(
  metadataStoreLimits.postgresConnectMs < limits.metadataTimeoutMs,
  "a call can try another server when one does not respond"
)
assert(
  metadataStoreLimits.postgresLeaseMs * 1.1 < metadataStoreLimits.postgresPromotionGapMs,
  "a lease ends before another primary commits, even by a clock that is 10 % slow"
)
assert(portLimits.checkpointChunkBytesMax <= metadataStoreLimits.postgresStatementBytesMax, "a statement holds a chunk")
assert(limits.indexPageBytesMax <= metadataStoreLimits.postgresStatementBytesMax, "a statement holds an index page")
assert(metadataStoreLimits.logBytesPerRead >= portLimits.entryBytesMax, "one read takes at least one entry")
assert(
  portLimits.segmentListBytesMax <= metadataStoreLimits.postgresStatementBytesMax,
  "a statement holds a segment list"
)
