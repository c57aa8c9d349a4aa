/**
 * Selects the topics whose committed offsets are synced in both directions [pure]. These are the topics that are fed
 * back, and the mirror topics that have been rolled back.
 *
 * Each committed offset of such a topic has one owner, which the mark of core/model/copied-offset.ts determines:
 *
 *                    a client commits in this cluster
 *     marked      -------------------------------------->  unmarked
 *     follows     <--------------------------------------  is fed to
 *     the source      the source has stored the offset     the source
 *
 * An offset is only ever copied from its owner, so the two directions neither overwrite nor echo each other. The
 * source also becomes the owner if a client commits there before the offset is fed (commit-order.ts).
 */
import { feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { fedBackTopicsOf, linkOf, promotionOf, termOf } from "#core/log/features/ownership/topic-ownership.ts"
import { copiedAtSeqOf } from "#core/model/copied-offset.ts"
import { type PartitionPlace } from "#core/client/admin/list-offsets.ts"
import { divergedOf, sourceNameOf } from "../mirrored-topic.ts"
import { topicsOfMirror } from "../mirrors-in-log.ts"

export const isOwnedHere = (offset: { readonly expiresAtMs: number }): boolean => copiedAtSeqOf(offset) === undefined

export const isTwoWay = (state: LogState, topic: TopicState): boolean =>
  termOf(topic) > 0 || promotionOf(state, topic)?.isFedBack === true

/** Returns all topics for which the mirror syncs committed offsets, in one direction or in both. */
export const syncedTopicsOf = (state: LogState, mirror: string): ReadonlyArray<TopicState> => [
  ...topicsOfMirror(state, mirror),
  ...fedBackTopicsOf(state, mirror).map(({ topic }) => topic)
]

/** Returns the source's name for a mirror topic or a topic that is fed back. */
export const sourceTopicOf = (state: LogState, topic: TopicState): string =>
  promotionOf(state, topic)?.sourceTopic ?? sourceNameOf(topic)

/** Works like `sourcePlaceOf`, but also for a topic that is fed back. */
export const syncedPlaceOf = (state: LogState, { topic, partition }: PartitionState): PartitionPlace => ({
  topic: sourceTopicOf(state, topic),
  partition
})

/** Returns the id that the source's topic had when it was mirrored or promoted, if the source has topic ids. */
export const recordedIdOf = (state: LogState, topic: TopicState): string | undefined =>
  (linkOf(topic) ?? promotionOf(state, topic))?.sourceTopicId

/** Returns whether the source no longer has the records that the partition's offsets refer to. */
export const hasDiverged = (state: LogState, place: Pick<PartitionState, "topic" | "partition">): boolean =>
  divergedOf(place.topic).includes(place.partition) || feedProgressOf(state, place)?.stop?.kind === "diverged"
