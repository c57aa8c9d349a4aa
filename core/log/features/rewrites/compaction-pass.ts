/**
 * Decides when a compaction pass over a partition is due, and computes the parameters of its plans [pure].
 *
 * A pass builds a map of the keys in [dirtyOffset, endOffset). It then cleans the records from the log start to
 * `endOffset`, in steps that are called plans. A plan ends with a swap, in which its output runs replace its input
 * runs. The parameters of the last swapped plan are stored in the log, and they are the only state of a pass. Any agent
 * can therefore continue a pass.
 *
 * The record at a partition's last offset is always kept, as in Kafka, which never cleans the active segment. The
 * reason is that some clients advance past an offset only when they receive a record at or after it. If the last record
 * is a tombstone, the pass that adds it to the key map keeps it, like any new tombstone. Later passes stop just before
 * that record until another record is appended (see `cleanedEndOf`). In those later passes, `endOffset` is below
 * `dirtyOffset`.
 *
 * A pass is stored as a plan's parameters: the fields in the order of `FIELDS`, followed by the log start, and by
 * `markerHorizonMs` if it is set. An unset time is stored as 0.
 */
import { compactionLimits } from "./limits.ts"
import { type CompactionConfig } from "#core/config/topic-config.ts"

export interface Pass {
  readonly dirtyOffset: number
  readonly endOffset: number
  /**
   * The end of the range that was cleanable when compaction became due. If the key map fills up before this offset,
   * further passes follow immediately.
   */
  readonly goalOffset: number
  /** The number of distinct keys in the map. */
  readonly keyCount: number
  /** Delete horizons at or before this time have passed (see `CleaningRules`). */
  readonly expiredMs: number
  /** The delete horizon that this plan assigns, or 0 if the dirty records have nothing that needs one. */
  readonly deleteHorizonMs: number
  /**
   * The time at which a pass becomes due for the remaining tombstones, and the time at which the last remaining
   * tombstone expires.
   */
  readonly nextHorizonMs: number
  readonly lastHorizonMs: number
  /**
   * The delete horizon that this plan assigns to the markers of transactions without records. It is 0 if the pass
   * started below format level 5, and the pass then leaves all markers unchanged.
   */
  readonly markerHorizonMs: number
}

/** The dirty records that are eligible for cleaning. */
export interface Cleanable {
  readonly endOffset: number
  readonly dirtyBytes: number
  /** The size of the part of the partition that precedes the dirty records. */
  readonly cleanBytes: number
  /** The timestamp of the first dirty record. */
  readonly firstMs: number
}

export interface Times {
  /** A time that never decreases. Use it for actions that may safely happen late. */
  readonly nowMs: number
  /**
   * A time that no single clock can advance, or undefined until it is known. Use it for actions that must not
   * happen early.
   */
  readonly steadyMs: number | undefined
}

const FIELDS = [
  "dirtyOffset",
  "endOffset",
  "goalOffset",
  "keyCount",
  "expiredMs",
  "deleteHorizonMs",
  "nextHorizonMs",
  "lastHorizonMs"
] as const satisfies ReadonlyArray<keyof Pass>

export const parametersOf = (pass: Pass, logStartOffset: number): Array<number> => [
  ...FIELDS.map((field) => pass[field]),
  logStartOffset,
  ...(pass.markerHorizonMs > 0 ? [pass.markerHorizonMs] : [])
]

/** Returns the log start offset at the time the plan was made. */
export const startOffsetOf = (parameters: ReadonlyArray<number>): number => parameters[FIELDS.length] ?? 0

export const passOf = (parameters: ReadonlyArray<number>): Pass => {
  const fields = Object.fromEntries(FIELDS.map((field, index) => [field, parameters[index] ?? 0]))
  return { ...(fields as Record<keyof Pass, number>), markerHorizonMs: parameters[FIELDS.length + 1] ?? 0 }
}

/** Returns the offset of the first dirty record after this pass. */
export const mappedEndOf = ({ dirtyOffset, endOffset }: Pass): number => Math.max(dirtyOffset, endOffset)

/**
 * Returns the offset at which a pass stops cleaning. If the partition has no dirty records, the pass stops before the
 * partition's last record, so that this record is kept.
 */
export const cleanedEndOf = (
  { dirtyOffset, endOffset }: Pick<Pass, "dirtyOffset" | "endOffset">,
  highWatermark: number
): number => (dirtyOffset === highWatermark ? highWatermark - 1 : endOffset)

/** Returns whether a new pass is due. The previous pass, `last`, must be complete. */
export const isPassDue = (
  last: Pass | undefined,
  { dirtyBytes, cleanBytes, firstMs }: Cleanable,
  config: CompactionConfig,
  { nowMs, steadyMs = 0 }: Times
): boolean => {
  if (last !== undefined && last.nextHorizonMs > 0 && last.nextHorizonMs <= steadyMs) return true
  if (dirtyBytes === 0) return false
  if (last !== undefined && mappedEndOf(last) < last.goalOffset) return true
  const ageMs = nowMs - firstMs
  if (ageMs > config.maxLagMs) return true
  const isEnough =
    dirtyBytes >= Math.min(config.segmentBytes, compactionLimits.dirtyBytesAwaitedMax) ||
    ageMs >= Math.min(config.segmentMs, compactionLimits.dirtyAgeAwaitedMsMax)
  return isEnough && dirtyBytes / (dirtyBytes + cleanBytes) >= config.dirtyRatioMin
}

interface MappedRecords extends Pick<Pass, "dirtyOffset" | "endOffset" | "goalOffset" | "keyCount"> {
  readonly hasTombstones: boolean
  readonly hasMarkers: boolean
}

/** Returns the parameters for the first plan of a new pass. The previous pass, `last`, must be complete. */
export const firstStep = (
  last: Pass | undefined,
  mapped: MappedRecords,
  config: CompactionConfig,
  times: Times
): Pass => {
  const { dirtyOffset, endOffset, keyCount } = mapped
  // The previous pass has forgotten the horizon of an expired tombstone that it kept at the last offset. This pass must
  // remove that tombstone even if this agent's steady time is unknown or behind, because no further pass would be due.
  const expiredMs = Math.max(0, times.steadyMs ?? 0, Math.min(last?.expiredMs ?? 0, Math.floor(times.nowMs)))
  const lastHorizonMs = last !== undefined && last.lastHorizonMs > expiredMs ? last.lastHorizonMs : 0
  // Only two delete horizons are stored: the next one and the last one. A tombstone that expires between the two is
  // removed at the last horizon, or earlier if a pass runs for another reason.
  const nextHorizonMs = last !== undefined && last.nextHorizonMs > expiredMs ? last.nextHorizonMs : lastHorizonMs
  // Keep the previous `goalOffset` until it is reached. If it advanced with every pass, the passes over a partition
  // that is being written would never end.
  const goalOffset = last !== undefined && last.goalOffset > dirtyOffset ? last.goalOffset : mapped.goalOffset
  const pass = {
    dirtyOffset,
    endOffset,
    goalOffset,
    keyCount,
    expiredMs,
    deleteHorizonMs: 0,
    nextHorizonMs,
    lastHorizonMs,
    markerHorizonMs: horizonOf(config, times)
  }
  // New markers make a pass due at their horizon, as tombstones do, so that a partition that becomes idle sheds them.
  return mapped.hasTombstones || mapped.hasMarkers ? withHorizon(pass, config, times) : pass
}

/**
 * Returns the parameters for the next plan. A tombstone's delete horizon is measured from the time at which the
 * tombstone is rewritten, not from the start of the pass.
 */
export const nextStep = (pass: Pass, config: CompactionConfig, times: Times): Pass => ({
  ...(pass.deleteHorizonMs === 0 ? pass : withHorizon(pass, config, times)),
  markerHorizonMs: pass.markerHorizonMs === 0 ? 0 : horizonOf(config, times)
})

const horizonOf = ({ deleteRetentionMs }: CompactionConfig, { nowMs }: Times): number =>
  Math.min(Math.ceil(nowMs) + deleteRetentionMs, HORIZON_MS_MAX)

const withHorizon = (pass: Pass, config: CompactionConfig, times: Times): Pass => {
  const deleteHorizonMs = horizonOf(config, times)
  return {
    ...pass,
    deleteHorizonMs,
    nextHorizonMs: Math.min(pass.nextHorizonMs || deleteHorizonMs, deleteHorizonMs),
    lastHorizonMs: Math.max(pass.lastHorizonMs, deleteHorizonMs)
  }
}

/**
 * The latest delete horizon, about 35,000 years after 1970. Clients that use doubles can still subtract timestamps from
 * this value exactly.
 */
const HORIZON_MS_MAX = 2 ** 50
