/** Limits for the produce path. */
import { KiB, MiB } from "#core/model/byte-units.ts"

export const produceLimits = {
  /** A segment's creation time may be this far ahead of the clock, so that it follows that of the lane's previous segment. */
  creationAheadMsMax: 100,
  /** The maximum total uncompressed size of one request's batches. Validating this amount takes about a second. */
  requestBytesUncompressedMax: 512 * MiB,
  /**
   * The maximum number of bytes of one request that are recompressed for topics that set their own codec. Recompressing
   * this amount normally takes a quarter of a second, and far longer at the highest gzip levels. The remaining batches keep the producer's codec.
   */
  requestBytesRecompressedMax: 8 * MiB,
  /**
   * The work of validation is measured in bytes of uncompressed batches, of which 1 MiB takes about 0.4 ms. A byte of a
   * compressed batch counts this many times.
   */
  compressedWorkFactor: 16,
  /** A byte that is recompressed counts this many times, and more at the highest levels of gzip. */
  recompressionWorkFactor: 32,
  slowRecompressionWorkFactor: 256,
  /** A batch whose recompression is more work keeps the producer's codec, so that no thread seems to hang. */
  batchRecompressionWorkMax: 256 * MiB,
  /** The most work that the main thread does for one request. */
  mainThreadWorkMax: 4 * MiB,
  /** A batch or a request with less work than this is validated faster than it is sent to a thread. */
  offloadedBatchWorkMin: 16 * KiB,
  offloadedRequestWorkMin: 1 * MiB,
  /** A request is split into jobs of about this much work, so that several threads can share it. */
  validationJobWork: 8 * MiB,
  validationJobsAtOnce: 4,
  /** How many batches of one request are read back at once, if their producer id may be shared. */
  confirmationsAtOnce: 16,
  /** The concurrent reads with which an agent checks that the records of a commit or a retry still exist. */
  copyProbesAtOnce: 16,
  /** The maximum number of producers with a share of the inline budget or with aliases. */
  producersRemembered: 10_000,
  /**
   * A producer is busy enough for broker aliases if, within `spreadWithinMs`, it fills its window this often or changes
   * between its connections this often (producer-spreading.ts). A lower rate would leave its connections idle.
   */
  spreadFullWindows: 4,
  spreadConnectionChanges: 64,
  spreadWithinMs: 5_000,
  /** Full windows count only after the producer has written to this many partitions of the agent in that time. */
  spreadPartitions: 16,
  /** The count starts again when a producer has had no request in flight for this long. */
  spreadIdleMs: 250,
  /** An agent spreads one producer in this time, which limits its new connections. */
  spreadPaceMs: 100,
  /** The first and the longest pause between attempts to spread a producer that gets no aliases. */
  spreadPauseMs: 1_000,
  spreadPauseMaxMs: 60_000,
  /** The agent gives up after this many attempts in a row. */
  spreadRefusalsMax: 6,
  /** A connection with more bytes in flight does not write inline automatically. */
  inlineWindowBytesMax: 512 * KiB,
  /** Above this fraction of an inline budget, the largest producers have to write a part of their load to segments. */
  inlineContendedUsage: 0.75,
  /** The allowance of automatic inline writes does not apply to a producer with at most this many bytes per second. */
  smallProducerRate: 32 * KiB,
  /** A larger batch is written to a segment. It must fit into one inline commit. */
  inlineBatchBytesMax: 256 * KiB,
  /** The inline budget counts this many bytes for each batch, because every agent has to apply it. */
  inlineBatchOverheadBytes: 256,
  /** How many inline commits of one agent may wait for their results. Further batches wait, and share a command. */
  inlineCommitsInFlight: 128,
  /** An agent admits no further inline batches while this many bytes are waiting for their results. */
  inlineBytesInFlightMax: 3 * MiB,
  /** The horizons of the moving averages that are compared with the inline budget, and with the allowance. */
  inlineRateHorizonMs: 2_000,
  inlineAllowanceHorizonMs: 3_600_000,
  /** The minimum time for which a producer writes segments after it has exceeded its share, and after a large load. */
  excessDivertedMs: 1_000,
  largeLoadDivertedMs: 5_000,
  /** The agent logs that inline writes have resumed when no producer has been diverted for this long. */
  inlineResumedAfterMs: 10_000,
  /** The database is slow in a period whose commits all take this much longer than 1.5 times the baseline. */
  capacityPeriodMs: 250,
  capacitySlackMs: 50,
  /** A latency counts for the baseline for one to two times this long. */
  capacityBaselineMs: 300_000,
  /** The time in which the inline budget grows from nothing to the ceiling. */
  capacityRecoveryMs: 15_000,
  /** A lane saves up at most this much time's worth of its budget for early segments. */
  earlyBudgetSavedMs: 60_000,
  /** A segment is closed early only if that saves this fraction of the time between two regular segments. */
  earlyGainMin: 0.2,
  /** The flush interval grows to this time when the rate of runs exceeds `flush.runs.per.second` by this fraction. */
  pacedIntervalMaxMs: 1_000,
  runRateExcessMax: 0.5,
  /** That rate is averaged over this time. With a time of only a few intervals, the interval would oscillate. */
  runRateHorizonMs: 10_000,
  /** The number of times of each step that an agent keeps (write-times.ts). */
  writeTimesKept: 32,
  /** An idle agent saves up at most this much time's worth of its PUT budget. */
  putBudgetSavedMs: 1_000,
  /** A lane whose oldest write has waited this long for the buckets is treated as failing (segment-lane.ts). */
  laneStalledMs: 3_000,
  /** How long after a response a segment may wait for the producers' next requests (flush-policy.ts). */
  groupFlushMs: 3,
  /**
   * The maximum number of (producer, partition) pairs for which the agent tracks a batch that failed to commit and has
   * not been retried yet.
   */
  lostBatchesRemembered: 10_000,
  /**
   * How many batches behind a failed one the agent tracks for the rule of implied-acks.ts. A producer can have five
   * batches in flight for each partition, so this is five times `lostBatchesRemembered`.
   */
  successorsRemembered: 50_000,
  /** How many failed transactional batches a connection remembers. librdkafka has at most five in flight on it. */
  failuresPerConnection: 64,
  /** How many principals have their `ProducerOwner` value cached, so that it is not computed for every request. */
  ownersCached: 10_000,
  /**
   * After a batch fails to commit, its producer's later batches are refused with a retriable error for up to this long.
   * After that, the producer is assumed to have given up on the failed batch.
   */
  lostBatchHeldMs: 120_000
} as const
