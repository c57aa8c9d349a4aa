/** The limits and timeouts of `meridian drill`. */
import { assert } from "#core/model/assert.ts"
import { clientLimits } from "#core/client/limits.ts"

export const REPORTS = ".meridian/drills"

export const drillLimits = {
  // --- load ----------------------------------------------------------------------------------------------------------
  drillPartitions: 3,
  /** The default, minimum and maximum rate of each region's producer, in records per second. */
  drillRate: 30,
  drillRateMin: 10,
  drillRateMax: 3_000,
  /** The interval between a producer's batches for one partition. */
  drillBatchMs: 200,
  /** The maximum number of records in one batch. After a pause, a producer has a backlog to send. */
  drillBatchRecordsMax: 1_000,
  /** How long a client waits for one broker before it tries another. */
  drillRequestMs: 4_000,
  /** How often clients refresh their metadata, for example to return to their own region. */
  drillMetadataMs: 3_000,
  /** The timeout of a processor's transactions. It is less than `drillDrainMs`, so that an abandoned one ends in time. */
  drillTransactionMs: 30_000,
  /** A processor aborts one in this many transactions. */
  drillAbortEvery: 5,
  /** The size of a processor's fetch from one partition. The output for that much input fits into one batch. */
  drillFetchBytes: 256 * 1_024,
  /** The most jobs that a worker fetches at once, and the interval between its heartbeats. */
  drillJobsPerFetch: 4_000,
  drillHeartbeatMs: 5_000,

  // --- phases --------------------------------------------------------------------------------------------------------
  /** How long the load runs before the outage, and again after the recovery. */
  drillSteadyMs: 5_000,
  /** The minimum and maximum duration of the outage. */
  drillForMsMin: 1_000,
  drillForMsMax: 3_600_000,
  /** How long the drill waits for the region to recover. */
  drillHealMs: 900_000,
  /** The region has recovered when all its agents and segment copies have been present for this long. */
  drillHealedMs: 3_000,
  /** How long clients may take to complete their outstanding work at the end. */
  drillDrainMs: 60_000,
  /** How long the share group may take to finish its jobs at the end. The locks of a failed agent alone last 40 s. */
  drillJobsDrainMs: 120_000,
  /** How long the drill waits for one of the operator's commands, and for the operator to confirm a prompt. */
  drillCommandMs: 600_000,
  drillOperatorMs: 1_800_000,
  /** How long the drill discards earlier input before it shows a prompt. */
  drillTypedMs: 200,
  /** The timeout for creating or deleting a topic, and for a request to the share group's coordinator. */
  drillTopicMs: 30_000,
  /** How long a playground may take to cut off or restore a region. */
  drillCutMs: 10_000,
  /** How long a temporary playground may take to start, and to stop. */
  drillPlaygroundMs: 90_000,
  drillPlaygroundStopMs: 15_000,
  /** The number of consecutive free ports that a temporary playground needs: 100 for each region. */
  drillPlaygroundPorts: 300,

  // --- observation ---------------------------------------------------------------------------------------------------
  /** How often the drill polls the list of agents and checks for recovery. */
  drillWatchMs: 250,
  /**
   * The interval between two counts of the missing copies, the number of rows that one query reads, and the maximum
   * number of rows that one count reads.
   */
  drillCopiesMs: 1_000,
  drillCopiesPage: 1_000,
  drillCopiesCounted: 100_000,
  /** A pause of at least this length is reported in the timeline when the client resumes. */
  drillPauseReportedMs: 1_000,
  /**
   * The timeline reports a pause of a read-process-write loop or a share consumer if it lasts this long. Each of their
   * normal cycles needs several round trips between regions.
   */
  drillProcessorPauseMs: 3_000,
  /** The maximum number of pauses stored for each client, and of events in the timeline. */
  drillPausesMax: 200,
  drillEventsMax: 2_000,
  /** The maximum number of incorrect records that the report lists. The rest are only counted. */
  drillExamplesMax: 10,
  /** How often the progress line is redrawn in a terminal. */
  drillProgressMs: 500,

  // --- one application -----------------------------------------------------------------------------------------------
  /** How often the command renews the agents' lease, and how long it waits for them to stop an interrupted drill. */
  drillRenewMs: 1_000,
  drillStopMs: 5_000,
  /** The longest time between two lines of progress. */
  drillLineMs: 10_000,
  /** With the recommended settings, clients pause for less than this. A longer pause gets advice. */
  drillExpectedPauseMs: 10_000,
  /** The text lists at most this many rows. The JSON has all. */
  drillRowsShown: 40
} as const

assert(drillLimits.drillForMsMax + drillLimits.drillHealMs < 2 ** 31, "timeouts of a whole drill fit into a timer")
assert(
  (1_000 * drillLimits.drillPartitions) / drillLimits.drillRateMin + drillLimits.drillBatchMs <=
    drillLimits.drillPauseReportedMs / 2,
  "the gap between two batches at the lowest rate is not reported as a pause"
)
assert(drillLimits.drillRequestMs > clientLimits.consumerWaitMs * 2, "a fetch without records ends before its timeout")
