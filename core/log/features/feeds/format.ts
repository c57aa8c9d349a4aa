/**
 * The command and the effect that store the progress of a mirror's reverse feed, and their encoding [pure]. They
 * require format level 5. See docs/internals/decisions/0045-reverse-feed.md, and entry.ts for the notation.
 *
 *     advance-feed, feed-advanced  [topic id (16 bytes), partition, progress, [offset, source offset], bytes]
 *     progress                     term, revision, offset, source offset, records, optional stop (kind u8, detail),
 *                                  [offset, source offset, count]
 *     result                       [is stored u8]
 */
import { logLimits } from "../../limits.ts"
import { assert, assertCount } from "#core/model/assert.ts"
import { isUuid, type Uuid } from "#core/model/uuid.ts"
import { flag, list, number, oneOf, optional, record, text, uuid } from "../../format/field.ts"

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

const offsets = { offset: number("feed's offset"), sourceOffset: number("feed's source offset") }

export const PARTITION_FEED_FIELDS = {
  topicId: uuid("feed's topic"),
  partition: number("feed's partition"),
  progress: record<FeedProgress>({
    term: number("feed's term"),
    revision: number("feed's revision"),
    ...offsets,
    records: number("feed's records"),
    stop: optional("feed's stop", record({ kind: oneOf("kind of stop", STOP_KINDS), detail: text("stop's detail") })),
    foreign: list("foreign ranges", 3, record({ ...offsets, count: number("foreign offsets") }))
  })
}

const update = record<FeedUpdate>({
  ...PARTITION_FEED_FIELDS,
  jumps: list("feed's jumps", 2, record(offsets)),
  bytes: number("feed's bytes")
})

export const feedUpdatesField = record({ updates: list("feed's updates", 26, update) })

export const feedResultField = record({ areStored: list("results of a feed's updates", 1, flag("update's result")) })

/** Returns an upper bound for the encoded size of an update. */
export const updateBytesMax = ({ progress: { stop, foreign }, jumps }: FeedUpdate): number =>
  112 + 3 * (stop?.detail.length ?? 0) + 24 * foreign.length + 16 * jumps.length

/** Throws AssertionFailed unless the update is well formed. */
export const assertFeedUpdate = ({ topicId, partition, progress, jumps, bytes }: FeedUpdate): void => {
  const { stop, foreign, ...position } = progress
  assert(isUuid(topicId), "topicId must be a UUID")
  for (const numbers of [{ partition, bytes }, position, ...foreign, ...jumps]) {
    for (const [name, value] of Object.entries(numbers)) assertCount(value, name)
  }
  assert(foreign.length <= logLimits.feedForeignRangesMax, "a feed has too many foreign ranges")
  assert((stop?.detail.length ?? 0) <= logLimits.feedStopLengthMax, "the detail of a feed's stop is too long")
}
