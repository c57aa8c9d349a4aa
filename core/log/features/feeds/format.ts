/**
 * The command and the effect that store the progress of a mirror's reverse feed [pure types]. See
 * docs/internals/decisions/0045-reverse-feed.md.
 */
import { type Uuid } from "#core/model/uuid.ts"

/** An offset in this cluster, and the offset at the source that corresponds to it. */
export interface OffsetPair {
  readonly offset: number
  readonly sourceOffset: number
}

/** All committed records below `offset` are at the source, below `sourceOffset`. */
export interface FeedPosition extends OffsetPair {
  /** The number of records that were fed in this term. It determines the next sequence number. */
  readonly records: number
}

/** Offsets at the source that the feed did not write. They precede the fed records from `offset` on. */
export interface ForeignRange extends OffsetPair {
  readonly count: number
}

export const STOP_KINDS = [
  /** Another producer has written to the source. The feed resumes when the foreign ranges have been carried over. */
  "foreign",
  /** The source no longer has the history that was fed. The feed never resumes. */
  "diverged",
  /** The source rejects the feed's requests. The feed retries them. */
  "refused"
] as const

export interface FeedStop {
  readonly kind: (typeof STOP_KINDS)[number]
  readonly detail: string
}

export interface FeedProgress extends FeedPosition {
  /** The term in which the topic was promoted. */
  readonly term: number
  /** The number of updates in this term. An update is stored only if it has the next revision. */
  readonly revision: number
  readonly stop: FeedStop | undefined
  /** The foreign ranges that have not been carried over, in ascending order. They lie below `sourceOffset`. */
  readonly foreign: ReadonlyArray<ForeignRange>
}

export interface PartitionFeed {
  readonly topicId: Uuid
  readonly partition: number
  readonly progress: FeedProgress
}

export interface FeedUpdate extends PartitionFeed {
  /**
   * The points since the previous revision at which the difference between the two offsets changes, in ascending
   * order. Each jump skips offsets in only one of the two clusters, and follows them.
   */
  readonly jumps: ReadonlyArray<OffsetPair>
  /** The bytes that were fed since the previous revision. Other agents charge them to the mirror's rate limit. */
  readonly bytes: number
}

/** Stores the progress of some partitions. A repeated command changes nothing. */
export interface AdvanceFeed {
  readonly kind: "advance-feed"
  readonly updates: ReadonlyArray<FeedUpdate>
}

export interface AdvanceFeedResult {
  /** For each update, whether this command stored it. */
  readonly areStored: ReadonlyArray<boolean>
}

export interface FeedAdvanced {
  readonly kind: "feed-advanced"
  readonly updates: ReadonlyArray<FeedUpdate>
}
