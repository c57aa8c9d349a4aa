/**
 * The progress of reverse feeds in the log state [pure]. A feed writes the new records of a promoted topic to the
 * source of its mirror (replication/mirror/reverse).
 *
 * Invariant: the records from a partition's stored `offset` on are neither deleted nor compacted while it is fed back.
 * An agent that takes over counts them to find out which of them the source already has.
 */
import { type FeedAdvanced, type FeedProgress, type PartitionFeed } from "./format.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type OwnershipOverlay, promotionOf, type PromotionRecord } from "../ownership/topic-ownership.ts"
import { partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { type BaseOverlay } from "#core/log/state/base-overlay.ts"
import { type BaseView } from "#core/log/state/base-state.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"

/** The last stored progress of each partition, which may belong to a feed that has ended. */
export class Feeds {
  readonly #byTopic = new Map<Uuid, Map<number, FeedProgress>>()

  get(topicId: Uuid, partition: number): FeedProgress | undefined {
    return this.#byTopic.get(topicId)?.get(partition)
  }

  advance({ updates }: FeedAdvanced): void {
    for (const update of updates) this.#set(update)
  }

  notePurged(topicId: Uuid): void {
    this.#byTopic.delete(topicId)
  }

  capture(): ReadonlyArray<PartitionFeed> {
    return [...this.#byTopic].flatMap(([topicId, partitions]) =>
      Array.from(partitions, ([partition, progress]) => ({ topicId, partition, progress }))
    )
  }

  replaceWith(all: ReadonlyArray<PartitionFeed>): void {
    this.#byTopic.clear()
    for (const each of all) this.#set(each)
  }

  #set({ topicId, partition, progress }: PartitionFeed): void {
    this.#byTopic.set(topicId, (this.#byTopic.get(topicId) ?? new Map()).set(partition, progress))
  }
}

export interface FeedsView {
  /** The stored progress of reverse feeds. Read it with `feedProgressOf`. */
  readonly feeds: Pick<Feeds, "get">
}

export interface FeedsState extends FeedsView {
  readonly feeds: Feeds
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
  const stored = feeds.get(topicId, partition)
  if (stored?.term === term) return stored
  const [offset, sourceOffset] = [offsets[partition] ?? 0, sourceOffsets[partition] ?? 0]
  return { term, revision: 0, offset, sourceOffset, records: 0, stop: undefined, foreign: [] }
}

/** Returns the offset from which the feed still needs the partition's records, or Infinity if there is no feed. */
export const firstUnfedOffsetOf = (state: State, partition: Pick<PartitionState, "topic" | "partition">): number =>
  feedProgressOf(state, partition)?.offset ?? Infinity
