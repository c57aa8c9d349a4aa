/** Limits of the archive (docs/internals/decisions/0062). */
import { KiB, MiB } from "#core/model/byte-units.ts"

export const archiveLimits = {
  /**
   * The minimum time between two log objects: after an operator's change, on a busy log, and for a trickle. Each
   * object costs one PUT in each bucket.
   */
  changeIntervalMs: 100,
  busyIntervalMs: 1_500,
  trickleIntervalMs: 9_800,
  /** Entries of this total size are no trickle, whatever they contain. */
  trickleBytesMax: 256 * KiB,
  /** A log object ends with the entry that brings it to this size. */
  logObjectBytes: 8 * MiB,
  /** The memory for the rows that every agent keeps until they are archived, and a row's size without its entry. */
  recentRowBytesMax: 32 * MiB,
  recentRowOverheadBytes: 384,
  /** An agent archives those rows itself if the database does not report the archive's progress within this time. */
  rescueAfterMs: 1_000,

  /** A base is due this long after the first entry that the previous base lacks. */
  baseIntervalMs: 600_000,
  /** A base is also due after entries of this total size, which limits the work of a replay. */
  baseLogBytes: 256 * MiB,
  /** After the live agents have changed, the sequencer waits this long before it checks for new node ids. */
  agentsCheckMs: 5_000,
  /** The attempts to copy all pages of one checkpoint, while rewrites replace some of them. */
  baseRoundsMax: 8,
  /** The objects of a replaced base stay this long, for the readers that have started with it. */
  graceMs: 300_000,
  /** The sequencer checks this often whether a base or a maintenance pass is due. */
  checkMs: 1_000,
  /** The longest pause between two maintenance passes, and the pause while some copies are missing. */
  maintenanceMs: 3_600_000,
  maintenanceRetryMs: 60_000,
  /** The number of objects whose copies one maintenance pass verifies. */
  objectsVerifiedPerPass: 4,
  /** The shortest time between two checks of all segment lists. */
  listsCheckMsMin: 60_000,

  /** A part ends with the row that brings it to this size. */
  partBytes: 1 * MiB,
  /** A smaller part that the next base will replace is stored in the manifest, which saves a PUT. */
  inlinePartBytesMax: 32 * KiB,
  /** A layer ends with the read that brings it to this size, which limits the work of replacing it. */
  layerBytes: 256 * MiB,
  /** A layer is replaced when the later layers together are this many times as large. */
  layerGrowth: 3,
  /** Each base checks how much of these newest layers is still needed, and of one older layer. */
  layersChecked: 8,
  /** The first read of many ranges asks for few pages of each. Longer ranges are then read one at a time. */
  rangesPerRead: 250,
  firstPagesPerRange: 16,
  laterPagesPerRange: 512,
  /** The decoded parts that a reader keeps in memory. */
  partsCached: 16,
  layerIndexesCached: 256,

  /** The objects that are read or written at the same time. */
  objectsInFlight: 8,
  /** A bucket with this many unfinished PUTs gets no further one, so a hanging bucket cannot exhaust the memory. */
  putsPerBucketMax: 32,
  callMs: 10_000,
  /** A bucket counts as unavailable if this many reads of one copy are neither valid nor equal. */
  readsPerCopyMax: 4,
  /** How long a listing waits for the other buckets, once a quorum has responded. */
  patienceMs: 1_000,
  /** The first and the longest pause after a failure. */
  retryMs: 500,
  retryMaxMs: 5_000,
  /** A starting agent gives the buckets this long to show that its database is outdated. */
  startCheckMs: 3_000,
  /** The attempts of `meridian metadata check --archive` to read the archive while the agents trim it. */
  proofAttemptsMax: 10,
  /** A replay yields after entries of this total size. */
  replayedBytesPerSlice: 256 * KiB,

  /** An agent's read of a page gives the database this long before it opens a view. */
  viewDelayMs: 500,
  /** That view reads new rows this often while it is behind the agent. */
  viewFollowMs: 1_000,
  /**
   * An agent without a database serves reads after the archive has had no new object for this long, which must exceed
   * `trickleIntervalMs`. It checks this often for new objects.
   */
  stillMs: 12_000,
  stillCheckMs: 1_000,

  /** Every agent checks this often whether a rebuild has replaced its database. */
  claimCheckMs: 10_000,
  /** A rebuild gives such agents this long to stop and to archive their last entries. */
  claimWaitMs: 13_000,
  /** A bucket that was found empty up to this long before the log's last row may have lost an epoch marker. */
  emptiedMarginMs: 60_000,

  /** An operator's change waits this long for its own entry, if the agent has not applied that entry yet. */
  changeBarrierMs: 1_000,
  /** The longest wait of an operator's change for the archive, and the pause between its checks. */
  changeWaitMs: 3_000,
  changePollMs: 40,
  /** Every agent reads the archive's progress this often while the archive is behind. */
  progressPollMs: 1_000,
  /** The status reports this lag as a problem. The alert MeridianArchiveBehind has the same threshold. */
  lagProblemMs: 60_000,
  /** It also reports a base that has lacked rows for this long, as does the alert MeridianArchiveBaseOverdue. */
  baseLagProblemMs: 900_000,
  /** It also reports a bucket in which copies or deletions have failed for this long. */
  repairLagProblemMs: 900_000,
  /** The number of entries whose time an agent remembers, in order to compute the archive's lag. */
  entryTimesMax: 600,
  /** How long garbage collection waits for the archive before it postpones a deletion. */
  deletionWaitMs: 20_000,
  deletionPollMs: 250,
  /**
   * The time that a stopping agent has for the sequencer's last rows, for a rescue, for the database, to close the
   * archive, and for its final statement. It has less if its process must exit sooner (core/runtime/stop-deadline.ts).
   */
  stopFlushMs: 1_500,
  stopRescueMs: 3_000,
  stopDatabaseMs: 1_000,
  stopCloseMs: 5_000,
  stopStatementMs: 3_000
} as const
