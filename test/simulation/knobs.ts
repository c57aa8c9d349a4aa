/**
 * Lowers the product's limits, so that events which are rare in production happen in every run: queues overflow, waits
 * time out, and entries and pages fill up.
 *
 * A limit is listed only if the product's guarantees hold for its small values. Dependencies between limits are
 * respected.
 */
import { logLimits } from "#core/log/limits.ts"
import { type LimitName } from "../support/limits.ts"
import { type Prng, streamOf } from "./engine/prng.ts"

export type Knobs = Partial<Readonly<Record<LimitName, number>>>

/** The small values that each limit can get instead of its default. */
const SMALL: Readonly<Partial<Record<LimitName, ReadonlyArray<number>>>> = {
  commandsQueued: [1, 3],
  pipelineIntervalMs: [1, 4],
  pipelineBytes: [500],
  lookaheadEntries: [1, 3],
  updatesInFlight: [1],
  updateRowsQueued: [1, 5],
  indexPageRuns: [1, 3],
  indexPagesPerWrite: [1, 3],
  indexRangesPerRead: [1, 3],
  indexPagesPerRead: [2, 5],
  indexRangesPerDelete: [1, 3],
  retentionScanPages: [0, 2],
  segmentListPeriodMs: [100, 1_000],
  segmentListsPerWrite: [1, 3],
  residentRunsPerSlice: [1, 10],
  logRowsPerTrim: [1, 10],
  checkpointChunkBytesMax: [200, 5_000],
  checkpointChunksPerDelete: [1, 3],
  commandsUnresolved: [8, 40],
  commandsPerEntry: [1, 2],
  commandResolveMs: [800, 3_000, 8_000],
  appendAttemptsMax: [1, 3],
  logRowsPerRead: [1, 3],
  logBackoffMaxMs: [50],
  barriersWaiting: [1, 2],
  // The lower value can prevent a takeover from a distant region. A scenario that limits pauses must override it.
  barrierWaitMs: [300, 2_000],
  metadataTimeoutMs: [700, 3_000],
  producerIdBlock: [1, 2],
  segmentBatchesMax: [1, 3],
  blockBytes: [100, 2_000],
  lateCopyBytes: [500, 20_000],
  requestsInFlightPerConnection: [1, 2],
  blockReadsInFlight: [1, 2],
  peerBlockBytesMax: [300],
  peerBlockTimeoutMs: [30, 200],
  peerBlockAvoidMs: [50],
  peerBlocksServed: [1],
  peerBlockBytesInFlight: [1],
  groupsLoadedPerTurn: [1],
  groupsWokenPerTurn: [1],
  groupCoordinatorWaitMs: [100],
  offsetsCommandLength: [100],
  copiesAbsentMs: [100],
  bucketProbeDelayMaxMs: [2_000]
}

/** Draws the limits to lower. Half of the seeds lower none. */
export const knobsOf = (random: Prng): Knobs => {
  if (random.chance(0.5)) return {}
  const knobs: Partial<Record<LimitName, number>> = {}
  for (const [name, values] of Object.entries(SMALL) as ReadonlyArray<[LimitName, ReadonlyArray<number>]>) {
    if (random.chance(0.25)) knobs[name] = random.pick(values)
  }
  // With one batch per segment and one segment per entry, throughput is below the clients' load. Clients with a timeout
  // of one second would then never finish.
  const isNarrow = knobs.commandsQueued !== undefined || knobs.commandsPerEntry !== undefined
  if (isNarrow) delete knobs.segmentBatchesMax
  // The budget for responses to other agents would otherwise follow the size of the cache, and never be reached.
  if (knobs.peerBlockBytesInFlight !== undefined) knobs.peerBlockCacheShare = 0
  return knobs
}

/** The inline runs of one entry must fit into one pack, so small segments need small entries. */
export const withPackableEntries = (knobs: Knobs): Knobs => {
  const { segmentBatchesMax = Infinity } = knobs
  return segmentBatchesMax < logLimits.markersPerEntry
    ? { ...knobs, markersPerEntry: segmentBatchesMax, inlineBatchesPerEntry: segmentBatchesMax }
    : knobs
}

/**
 * The limits for a cluster with tiering. They shorten half an hour to half a minute, and make many batch sizes small.
 * They always apply, because no segment would otherwise move during a run.
 */
export const zoneKnobsOf = (random: Prng): Knobs => ({
  orphanHorizonMs: 10_000,
  segmentAheadMaxMs: 6_000,
  commandResolveMs: random.pick([800, 3_000, 6_000]),
  segmentListPeriodMs: random.pick([1_000, 2_000]),
  zoneGraceMs: random.pick([0, 1_000]),
  tieringCheckMs: random.pick([300, 1_000]),
  zoneCheckMs: random.pick([300, 1_000]),
  zoneLeftoversMs: 8_000,
  bucketCallMs: random.pick([2_000, 10_000]),
  zoneHoursMax: random.pick([1, 48]),
  zoneCheckValidMs: 15_000,
  listKeysMax: random.pick([1, 3, 1_000]),
  deleteKeysMax: random.pick([1, 1_000]),
  movesAtOnce: random.pick([1, 3]),
  movesPerBatch: random.pick([1, 2, 100]),
  moveStuckMax: random.pick([1, 3, 1_000]),
  repairRowPauseMs: 1_000,
  repairRowPauseMaxMs: 10_000
})

/**
 * Splits even small index windows into several shares, which other agents in the sequencer's region write if there are
 * any.
 */
export const flushKnobsOf = (random: Prng): Knobs => ({
  indexShareRuns: random.pick([1, 5, 16_000]),
  encodedRunsPerSlice: random.pick([1, 1_000]),
  checkpointRuns: random.pick([50, 2_000_000]),
  delegatedRunsMin: random.pick([0, 10]),
  delegatedTaskMs: random.pick([100, 750]),
  delegatedCheckpointMs: random.pick([200, 3_000]),
  delegateCatchUpMs: random.pick([0, 50]),
  delegateSuspendedMs: random.pick([100, 2_000]),
  delegateNoncesKept: random.pick([1, 1_024]),
  directUpdatesMax: random.pick([2, 8])
})

/** Makes most runs write several bases, with many parts and layers, and trim their archive. */
export const archiveKnobsOf = (random: Prng): Knobs =>
  random.chance(0.3)
    ? {}
    : {
        baseIntervalMs: random.pick([2_000, 6_000, 30_000]),
        graceMs: random.pick([5_000, 20_000]),
        trickleIntervalMs: 1_500,
        logObjectBytes: random.pick([2_000, 2 ** 23]),
        recentRowBytesMax: random.pick([500, 2 ** 25]),
        partBytes: random.pick([2_000, 2 ** 20]),
        inlinePartBytesMax: random.pick([300, 2 ** 15]),
        layerBytes: random.pick([5_000, 2 ** 28]),
        layersChecked: random.pick([1, 8]),
        firstPagesPerRange: random.pick([2, 16]),
        laterPagesPerRange: random.pick([2, 512])
      }

/** Makes most runs validate even their small batches in jobs. */
export const jobKnobsOf = (random: Prng): Knobs =>
  random.chance(0.25)
    ? {}
    : {
        offloadedBatchWorkMin: random.pick([1, 1, 500]),
        offloadedRequestWorkMin: random.pick([1, 1_000]),
        validationJobWork: random.pick([1, 2 ** 23])
      }

/** The limits for a cluster with compacted topics. A pass needs several plans, and failures are retried soon. */
export const compactionKnobsOf = (random: Prng): Knobs => ({
  pieceBytes: random.pick([300, 2_000]),
  planBytes: random.pick([1_000, 100_000]),
  keysSmallMax: random.pick([3, 1_000]),
  mappedBytesPerTurn: random.pick([1_000, 100_000]),
  largePassGapMs: 500,
  retryMsMin: 300,
  retryMsMax: 3_000
})

/** The limits for a cluster that merges. Plans end in the middle of pages, follow each other, and have many outputs. */
export const mergeKnobsOf = (random: Prng): Knobs => ({
  mergePlanBytes: random.pick([30_000, 200_000, 2 ** 26]),
  mergeSliceBytesMax: random.pick([10_000, 60_000, 2 ** 30]),
  mergeSecondBytes: random.pick([5_000, 2 ** 25]),
  mergeReservedShare: random.pick([1 / 16, 1]),
  rewritePlanIdsDrawn: 4,
  mergePlanPartitionsMax: random.pick([2, 2_048]),
  mergeReadBytes: random.pick([1, 2 ** 19]),
  mergeRunBytes: random.pick([5_000, 2 ** 22]),
  mergeSmallRunBytes: random.pick([1, 1_000, 3_000, 2 ** 20]),
  mergePeriodDelays: random.pick([6, 24]),
  rewriteOutputBytes: random.pick([10_000, 2 ** 24]),
  longRunBytes: random.pick([3_000, 2 ** 21]),
  fetchBlockBytesMax: random.pick([12_000, 2 ** 24])
})

/** Draws the setting `log.pipeline.depth`. */
export const drawPipelineDepth = (seed: number): number => streamOf(seed, "pipeline depth").pick([1, 2, 3, 8, 8, 16])
