/** Limits of an agent's share sessions. core/log/features/shares/limits.ts has those of the log state. */
import { MiB } from "#core/model/byte-units.ts"

export const shareLimits = {
  /** The most partitions in one session, and in all of an agent's sessions. */
  shareSessionPartitionsMax: 10_000,
  shareSessionsPartitionsMax: 500_000,
  shareMemberIdLengthMax: 36,
  /** Every update of a share partition contains the group's id. */
  shareGroupIdLengthMax: 1_024,
  /** The most partitions that one acquisition tries. */
  sharePartitionsPerAcquisition: 64,
  /** How often an agent looks for closed connections and expired locks. */
  shareSweepMs: 250,
  /** An agent forgets that it has fetched a share partition after this time without a fetch. */
  shareQueueIdleMs: 60_000,
  /** A lock lasts this much longer in the log than for its consumer. A slower commit and read need a renewal. */
  shareLockGraceMs: 10_000,
  /** A request that has waited this long for its commit gets a retriable error. franz-go would disconnect after 5 s. */
  shareCommitWaitMs: 4_000,
  /** Further work waits while this many commands are in flight, and then shares one command. */
  shareCommandsInFlight: 8,
  shareCommandBytes: 1 * MiB,
  shareStepsQueued: 50_000,
  /** How long an agent leaves scarce records to the region whose turn it is. It covers a commit from a distant region. */
  shareYieldMs: 250,
  /** A waiting fetch checks its partitions at least this often, because no entry announces the end of a lock. */
  shareRecheckMs: 500,
  /** How long an agent acquires nothing from a partition that it could not read. */
  shareUnreadablePauseMs: 1_000,
  /** The pause after an attempt that got no records although the log state shows some, from the second such attempt on. */
  shareRetryMs: 20,
  /** Locked ranges that are at most this many offsets apart are read together. */
  shareReadGapOffsets: 256,
  /** An agent logs a group's discarded records, and each limit that refuses clients, once in this time. */
  shareLogMs: 60_000,
  shareLoggedGroupsMax: 10_000,
  /** How far an agent reads ahead to find the end of a gap or of aborted records. */
  shareSearchBytes: 4 * MiB
} as const
