/**
 * The progress of reverse feeds in the log state [pure]. A feed writes the new records of a promoted topic to the
 * source of its mirror (docs/internals/decisions/0027-mirrors.md).
 *
 * Invariant: the records from a partition's stored `offset` on are neither deleted nor compacted while it is fed back.
 * An agent that takes over counts them to find out which of them the source already has.
 */
import { list, number, oneOf, optional, record, text, type ValueOf } from "#core/log/format/field.ts"
import { type OwnershipOverlay, promotionOf, type PromotionRecord } from "../ownership/topic-ownership.ts"
import { PARTITION_FIELDS, partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { type BaseOverlay } from "#core/log/state/base-overlay.ts"
import { type BaseView } from "#core/log/state/base-state.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import { type PartitionMap } from "#core/log/state/partition-map.ts"
import { type Tagged } from "#core/log/format/kinds.ts"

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

const stopField = record({ kind: oneOf("kind of stop", STOP_KINDS), detail: text("stop's detail") })
export type FeedStop = ValueOf<typeof stopField>

const offsets = { offset: number("feed's offset"), sourceOffset: number("feed's source offset") }

export const progressField = record({
  /** The term in which the topic was promoted. */
  term: number("feed's term"),
  /** The number of updates in this term. An update is stored only if it has the next revision. */
  revision: number("feed's revision"),
  ...offsets,
  records: number("feed's records"),
  stop: optional("feed's stop", stopField),
  /** The foreign ranges that have not been carried over, in ascending order. They lie below `sourceOffset`. */
  foreign: list("foreign ranges", 3, record<ForeignRange>({ ...offsets, count: number("foreign offsets") }))
})
export type FeedProgress = ValueOf<typeof progressField>

export const partitionFeedField = record({ ...PARTITION_FIELDS, progress: progressField })
export type PartitionFeed = ValueOf<typeof partitionFeedField>

export const updateField = record({
  ...PARTITION_FIELDS,
  progress: progressField,
  /**
   * The points since the previous revision at which the difference between the two offsets changes, in ascending
   * order. Each jump skips offsets in only one of the two clusters, and follows them.
   */
  jumps: list("feed's jumps", 2, record<OffsetPair>(offsets)),
  /** The bytes that were fed since the previous revision. Other agents charge them to the mirror's rate limit. */
  bytes: number("feed's bytes")
})
export type FeedUpdate = ValueOf<typeof updateField>

export const updatesField = record({ updates: list("feed's updates", 26, updateField) })
export type FeedAdvanced = Tagged<"feed-advanced", typeof updatesField>

export interface FeedsView {
  /** The last stored progress of each partition, whose feed may have ended. Read it with `feedProgressOf`. */
  readonly feeds: Pick<PartitionMap<PartitionFeed>, "find">
}

export interface FeedsState extends FeedsView {
  readonly feeds: PartitionMap<PartitionFeed>
}

export interface FeedsOverlay {
  /** The progress that the entry has stored, by `partitionKeyOf`. */
  readonly advancedFeeds: Map<string, FeedProgress>
}

type State = Pick<BaseView, "configsOf"> & FeedsView

/** Returns the progress of a partition's feed, or undefined if the partition is not fed back. */
export const feedProgressOf = (
  state: State,
  { topic, partition }: Pick<PartitionState, "topic" | "partition">
): FeedProgress | undefined => {
  const promotion = promotionOf(state, topic)
  return promotion?.isFedBack === true ? progressSince(state, promotion, partition) : undefined
}

/** Works like `feedProgressOf` for the entry that is being decided. A topic that it promotes has no progress yet. */
export const feedProgressInEntry = (
  overlay: BaseOverlay & OwnershipOverlay & FeedsOverlay & { readonly applied: FeedsView },
  place: TopicPartition
): FeedProgress | undefined => {
  const { topicId } = place
  const partition = overlay.applied.topicById(topicId)?.partitions[place.partition]
  if (partition === undefined || overlay.topic(topicId) === undefined || overlay.isMirrored(topicId)) return undefined
  return overlay.advancedFeeds.get(partitionKeyOf(place)) ?? feedProgressOf(overlay.applied, partition)
}

/** Returns how far the partition was fed after this promotion. The feed may have ended since. */
export const progressSince = (
  { feeds }: FeedsView,
  { topicId, term, offsets, sourceOffsets }: PromotionRecord,
  partition: number
): FeedProgress => {
  const stored = feeds.find(topicId, partition)?.progress
  if (stored?.term === term) return stored
  const [offset, sourceOffset] = [offsets[partition] ?? 0, sourceOffsets[partition] ?? 0]
  return { term, revision: 0, offset, sourceOffset, records: 0, stop: undefined, foreign: [] }
}

/** Returns the offset from which the feed still needs the partition's records, or Infinity if there is no feed. */
export const firstUnfedOffsetOf = (state: State, partition: Pick<PartitionState, "topic" | "partition">): number =>
  feedProgressOf(state, partition)?.offset ?? Infinity
