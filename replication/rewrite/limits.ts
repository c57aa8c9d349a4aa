/** Limits of rewrites, merging and moves. The limits against which entries are validated are in core/log/limits.ts. */
import { logLimits } from "#core/log/limits.ts"
import { assert } from "#core/model/assert.ts"
import { MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"
import { compactionLimits } from "#core/log/features/rewrites/limits.ts"

export const rewriteLimits = {
  /** The interval at which an agent looks for work, unless a rewrite step wakes it earlier. */
  rewriteCheckMs: 5_000,
  /**
   * The number of open plans of one kind is limited to `rewritesPerWorker` for each rewriting agent in the smallest
   * region, plus `rewritesAhead`. A worker then finds its next plan waiting when it finishes one.
   */
  rewritesPerWorker: 2,
  rewritesAhead: 1,
  /**
   * Planning pauses while the open and swapped plans list this many partitions in all, because every agent holds these
   * lists in memory.
   */
  rewritePartitionsTrackedMax: 400_000,
  /** The number of plans that one leader drafts concurrently, and the number that it advances or ends concurrently. */
  rewriteDraftsAtOnce: 2,
  rewriteStepsAtOnce: 16,
  /** The number of random ids from which a merge plan gets the one whose workers have the least to do. */
  rewritePlanIdsDrawn: 64,
  /**
   * How long a rewrite whose outputs are in a quorum of buckets waits for the other buckets. After that, repair copies
   * the outputs to them.
   */
  rewritePatienceMs: 120_000,
  /**
   * How long the index pages that a swap has superseded (hidden pages) are kept, for agents that have not applied the
   * swap yet.
   */
  hiddenPagesKeptMs: 30_000,
  /**
   * A worker's concurrent reads, and its concurrent writes to one bucket, for every `rewriteConcurrencyBytes` of its
   * memory, and their maximum.
   */
  rewriteConcurrencyBytes: 128 * MiB,
  rewriteReadsInFlight: 16,
  rewriteReadsInFlightMax: 48,
  rewritePutsInFlight: 4,
  rewritePutsInFlightMax: 16,
  /**
   * Inputs that are at most this far apart in a segment are read with one request, as long as that at most doubles the
   * bytes read.
   */
  rewriteGapBytesMax: 1 * MiB,
  /** Reading across a gap of this size costs less CPU time than another request, however small the runs are. */
  rewriteCheapGapBytes: 64 * 1024,
  /** The ranges that are being read may take this share of `rewrite.memory.bytes`, in addition to the outputs. */
  rewriteReadingShare: 1 / 4,
  /** The input of one job, unless a single run is larger. It takes 1 ms, or 5 ms if the batches are tiny. */
  rewriteJobBytes: 2 * MiB,
  /** The main thread copies the runs of a range itself if they have at most this size, which costs less than a job. */
  rewriteInlineBytesMax: 64 * 1024,
  /** The main thread yields to clients after it has processed the descriptions of this many runs. */
  rewriteYieldRuns: 2_000,
  /**
   * While a bucket has this many unfinished PUTs of producers, or `segments.in.flight` if that is more, a rewrite
   * pauses before each request. The next two limits are the length and the maximum number of those pauses.
   */
  rewriteBusyPuts: limits.putsInFlightPerBucket / 2,
  rewriteBusyPauseMs: 50,
  rewriteBusyPausesMax: 20,
  /** The maximum input bytes of one output, unless a single piece is larger. */
  rewriteOutputBytes: 16 * MiB,
  /**
   * A topic with at least this many bytes in a rewrite plan gets its own output segments, so that they can be deleted
   * together with its records.
   */
  rewriteOwnOutputBytes: 4 * MiB,
  /** How often a worker repeats its report while the sequencer defers it to a later entry. */
  rewriteReportRetriesMax: 16,

  /**
   * The inputs of the smallest merge plan. A group of partitions also waits for at least `mergePlanBytes`,
   * unless it is overdue.
   */
  mergePlanBytes: 64 * MiB,
  mergePlanRuns: 65_536,
  /**
   * A plan has several slices, each as large as `rewrite.memory.bytes`, and its number of runs grows
   * with that memory. A worker must be able to read a plan in `mergePlanSeconds` at `rewrite.bytes.per.second`, so that
   * a short queue of plans takes much less than `rewritePatienceMs`.
   */
  mergeSliceBytesMax: 1024 * MiB,
  mergePlanSlicesMax: 4,
  mergePlanRunsMax: 262_144,
  mergePlanSeconds: 8,
  /** The most partitions in a merge plan, and in one of the ranges of partitions that the leaders divide. */
  mergePlanPartitionsMax: 2_048,
  /**
   * A group of partitions is large enough to read `mergeReadBytes` from each input segment. To avoid a second merge, it
   * may be smaller, down to reads of `mergeReadBytesMin`.
   */
  mergeReadBytes: MiB / 2,
  mergeReadBytesMin: MiB / 4,
  /** The target size of a merged run. A run can be up to twice as large. */
  mergeRunBytes: limits.blockBytes,
  /**
   * A partition's merged runs are merged a second time if their average size is below `mergeSmallRunBytes`. That merge
   * is due when they add up to `mergeSecondBytes`, or when their period (`mergePeriodDelays`) has ended.
   */
  mergeSmallRunBytes: 1 * MiB,
  mergeSecondBytes: 32 * MiB,
  /** The fraction of a leader's partitions whose first merge may be suspended for their second merge. */
  mergeReservedShare: 1 / 16,
  /**
   * The maximum number of runs in a plan that only joins the index pages of large runs. Each takes about 60 bytes in
   * the log entry.
   */
  mergeJoinRunsMax: 1_024,
  /** The most joins that are drafted from one read of index pages. A join needs no worker, and ends quickly. */
  mergeJoinsPerGroup: 8,
  /**
   * Two multiples of `merge.delay.ms`. `mergePeriodDelays` is the length of the time range whose runs the second merge
   * combines. A topic is merged only if its retention is at least `mergeRetentionDelaysMin`.
   */
  mergePeriodDelays: 24,
  mergeRetentionDelaysMin: 4,

  /** Merging may write this much to a region without agents, in addition to `merge.transfer.percent`. */
  mergeTransferFloorBytesPerSecond: 1 * MiB,
  /** For that allowance, a topic's rate is averaged over at least this time, so that a new topic's first burst is harmless. */
  mergeTransferSpanMinMs: 900_000,
  /**
   * Sending a byte to the regions without agents is assumed to cost as much as storing it in all buckets for
   * `mergeTransferAsStorageMs`. At list prices, 60 days is about right for three buckets on AWS and two in other clouds.
   * In that comparison, a longer retention counts as `mergePinningHorizonMs`.
   */
  mergeTransferAsStorageMs: 60 * 86_400_000,
  mergePinningHorizonMs: 365 * 86_400_000,

  /** A plan of a move has about this many bytes, from one group of neighbouring partitions of a topic. */
  movePlanBytes: 64 * MiB,
  moveGroupPartitions: 256,
  /** The planner's pause after a scan that found nothing to move yet, for every full group that it has visited. */
  moveRestMsPerGroup: 20,
  /** The worker of moves holds this share of `rewrite.memory.bytes`, in addition to the worker of merges. */
  moveMemoryShare: 1 / 4,
  /** A check for old copies records its progress after this range of time. */
  moveCheckedRangeMs: 600_000,
  /** A check of one bucket set starts no further range after this time, so that other moves get their turn. */
  moveCheckTurnMs: 60_000,

  /** The number of footers that a check reads at once, and the time after which one counts as unreadable. */
  footersAtOnce: 16,
  footerReadMs: 60_000,
  /** The eraser holds the topics of this many segments in memory, and lists this many ranges in one command. */
  erasureSegmentsAtOnce: 5_000,
  sharedRangesPerCommand: 4_096,
  /** The most buckets, snapshots or topics that one cause of a delayed erasure names. */
  erasureNamesMax: 5,
  /**
   * The time that is allowed, besides three rounds, for garbage collection to notice a deletion in a new segment. It sees
   * the segment only when its runs have moved to index pages, which takes up to 15 minutes if the sequencer changes.
   */
  erasureNoticeMs: 1_800_000
} as const

export const concurrencyOf = (memoryBytes: number): Readonly<Record<"readsInFlight" | "putsInFlight", number>> => {
  const factor = Math.ceil(memoryBytes / rewriteLimits.rewriteConcurrencyBytes)
  return {
    readsInFlight: Math.min(factor * rewriteLimits.rewriteReadsInFlight, rewriteLimits.rewriteReadsInFlightMax),
    putsInFlight: Math.min(factor * rewriteLimits.rewritePutsInFlight, rewriteLimits.rewritePutsInFlightMax)
  }
}

assert(rewriteLimits.rewritePatienceMs * 2 < limits.orphanHorizonMs, "a plan is sealed before it is too late")
assert(rewriteLimits.mergePlanPartitionsMax * 2 <= logLimits.rewritePiecesMax, "a merge fits into a plan")
assert(
  rewriteLimits.moveGroupPartitions * compactionLimits.planPieces <= logLimits.rewritePiecesMax,
  "a group of a move fits into a plan"
)
assert(logLimits.rewritePiecesMax <= limits.segmentBatchesMax, "the pieces of a plan fit into one segment")
assert(rewriteLimits.mergeRunBytes * 2 <= limits.peerBlockBytesMax, "agents can share merged runs")
