/**
 * Keeps a recovery from giving a topic of a mirror two owners (docs/internals/decisions/0027-mirrors.md).
 *
 * A promotion and a rollback are only log entries. The buckets can prove that this cluster owned a topic at some time
 * after the backup, but never that it still did at the failure, because a rollback leaves no trace there.
 *
 *     | The topic in the backup | Segments of producers | After the recovery                      |
 *     |-------------------------|-----------------------|-----------------------------------------|
 *     | mirrored                | none                  | It is mirrored, so the source owns it   |
 *     | mirrored                | some                  | It is promoted, and held                |
 *     | sealed, or fed back     | none or some          | It is promoted without a feed, and held |
 *     | absent, but matched     | none or some          | It is held, if it may have copies       |
 *     | promoted without a feed | none or some          | It is unchanged: it had no way back     |
 *
 * Only an operator ends the hold (mirror/ownership/confirm-owner.ts). The mirror's document does not matter, because
 * `reverse` may have been added after the backup.
 *
 * Invariant: a topic gets its hold no later than the entry that promotes it or ends its feed. A recovery that is
 * stopped and run again could not tell otherwise that the topic needs one.
 */
import { Effect } from "effect"
import { type TopicState } from "#core/log/state/log-state.ts"
import {
  lastPromotionOf,
  linkOf,
  mirrorNameOf,
  ownershipOf,
  promotionOf
} from "#core/log/features/ownership/topic-ownership.ts"
import { type RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { isSealed, sourceNameOf } from "../mirror/mirrored-topic.ts"
import { claimsOn } from "../mirror/ownership/name-claims.ts"
import { buildPromotionRecord } from "../mirror/ownership/promotion-records.ts"
import { buildPromotionNote } from "../mirror/promotion/promoted-topics.ts"
import { buildFeedEnd } from "../mirror/reverse/end-feed.ts"
import { configsAfter } from "../mirror/ownership/topic-changes.ts"
import { replaceTopicConfigs, type TopicParts } from "./recovered-topics.ts"

type Changing = Effect.fn.Return<void, RecoveryFailed>

/** Ends the mirroring of a topic as `meridian mirror promote` does. Open transactions are aborted when the recovery ends. */
export const promoteTopic = Effect.fnUntraced(function* (parts: TopicParts, topic: TopicState): Changing {
  const { state, recovery, ledger } = parts
  const mirror = mirrorNameOf(topic)!
  const promoted = {
    topic: topic.name,
    topicId: topic.topicId,
    sourceTopic: sourceNameOf(topic),
    sourceTopicId: linkOf(topic)?.sourceTopicId,
    copiedOffsets: topic.partitions.map(({ highWatermark }) => highWatermark),
    aborted: topic.partitions.map(() => 0)
  }
  yield* recovery.submit(buildPromotionNote(state, mirror, promoted))
  // The record of an earlier term would apply again. Nothing shows how far the lost log had fed the source.
  if (lastPromotionOf(state, topic.topicId) !== undefined) {
    yield* recovery.submit(buildPromotionRecord(state, topic, { isFedBack: false }))
  }
  yield* replaceTopicConfigs(parts, topic, configsAfter(topic, { kind: "recover", mirror }))
  ledger.topicPromoted(topic.topicId, mirror)
})

/** Holds a topic that a mirror may have created after the backup, if it is restored under a name that the source may still own. */
export const holdCopiedTopic = Effect.fnUntraced(function* (parts: TopicParts, topic: TopicState): Changing {
  if (!parts.topicNames.has(topic.topicId) || ownershipOf(topic).kind !== "local") return
  const mirror = claimsOn(parts.state, topic.name)[0]?.document.name
  if (mirror === undefined) return
  yield* replaceTopicConfigs(parts, topic, configsAfter(topic, { kind: "recover", mirror }))
})

/**
 * Holds the topics that could have been rolled back without any segment of producers, and ends their reverse feeds. A
 * feed counts records to find its place at the source, and the recovered records can differ from those of the lost log
 * in their number and order.
 */
export const endWaysBack = Effect.fnUntraced(function* (parts: TopicParts): Changing {
  const { state, recovery, ledger } = parts
  for (const topic of state.topics()) {
    // The agents would complete the promotion of a sealed topic.
    if (isSealed(topic)) yield* promoteTopic(parts, topic)
    const promotion = promotionOf(state, topic)
    if (promotion?.isFedBack !== true) continue
    const held = configsAfter(topic, { kind: "recover", mirror: promotion.mirror })
    yield* replaceTopicConfigs(parts, topic, held)
    yield* recovery.submit(buildFeedEnd(state, promotion))
    ledger.feedEnded(topic.topicId, promotion.mirror)
  }
})
