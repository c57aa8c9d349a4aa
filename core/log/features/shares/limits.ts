/** Limits on share groups in the log state, which every agent holds in memory [pure]. */
import { MiB } from "#core/model/byte-units.ts"

export const LOST_STARTS_DAYS = 7

export const shareLogLimits = {
  groupsMax: 10_000,
  /** The size of the ids and subscriptions of all groups and members, and that of one member. */
  groupsBytesMax: 32 * MiB,
  memberBytesMax: 1 * MiB,
  /** The most share partitions of all groups. */
  partitionsMax: 50_000,
  /** The most pending ranges of all share partitions. Each may still have `rangesAssured`, so that all make progress. */
  rangesMax: 200_000,
  rangesAssured: 4,
  /** The most ranges that one acquisition locks. */
  lockRangesMax: 128,
  /** The most regions that take turns in one share partition. */
  turnsMax: 8,
  /** It exceeds the grace of a lock. A lock that ends this long after the longest one is from before the clock was set back. */
  lockAheadMarginMs: 20_000,
  /** How long after a recovery or promotion a group may return without its start offset. Kafka keeps committed offsets equally long. */
  lostStartsMs: LOST_STARTS_DAYS * 86_400_000,
  /** A recovery that resumes within this time does not extend that period. */
  lostStartsMarginMs: 3_600_000,
  /** The most promoted topics that have their own period. Their deadlines must fit into one config resource. */
  lostStartsTopicsMax: 1_000
} as const
