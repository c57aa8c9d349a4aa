/**
 * Keeps an incomplete log from giving a topic of a mirror two owners (docs/internals/decisions/0027-mirrors.md).
 *
 * A promotion and a rollback are only log entries, so the lost rows may have either.
 *
 *     | The topic in the log    | Afterwards                              |
 *     |-------------------------|-----------------------------------------|
 *     | mirrored                | It is mirrored, so the source owns it   |
 *     | sealed, or fed back     | It is promoted without a feed, and held |
 *     | promoted without a feed | It is unchanged: it had no way back     |
 *
 * Only an operator ends the hold (mirror/ownership/confirm-owner.ts).
 *
 * Invariant: a topic gets its hold no later than the entry that promotes it or ends its feed. A command that is stopped
 * and run again could not tell otherwise that the topic needs one.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { lastPromotionOf, linkOf, mirrorNameOf, promotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import { logLimits } from "#core/log/limits.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"
import { isSealed, sourceNameOf } from "../mirror/mirrored-topic.ts"
import { buildFeedEnd, buildPromotionRecord } from "../mirror/ownership/promotion-records.ts"
import { configsAfter } from "../mirror/ownership/topic-changes.ts"
import { buildPromotionNote } from "../mirror/promotion/promoted-topics.ts"
import { type Changing, type SalvageParts } from "./salvage-parts.ts"

/** Agents would complete these promotions without a hold. The topics' open transactions must be aborted afterwards. */
export const holdSealedTopics = Effect.fnUntraced(function* ({ state, recovery }: SalvageParts): Changing {
  for (const topic of state.topics().filter(isSealed)) {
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
    // The record of an earlier term would apply again.
    if (lastPromotionOf(state, topic.topicId) !== undefined)
      yield* recovery.submit(buildPromotionRecord(state, topic, { isFedBack: false }))
    yield* recovery.submit(buildHold(topic, mirror))
  }
})

/**
 * A feed counts records to find its place at the source, and the salvaged records can differ from those of the lost rows in
 * their number and order. This follows the salvage, because a held topic accepts no records.
 */
export const endFeeds = Effect.fnUntraced(function* ({ state, recovery }: SalvageParts): Changing {
  const commands = state.topics().flatMap((topic) => {
    const promotion = promotionOf(state, topic)
    return promotion?.isFedBack === true ? [buildHold(topic, promotion.mirror), buildFeedEnd(state, promotion)] : []
  })
  for (const some of chunksOf(commands, logLimits.commandsPerEntry)) yield* recovery.submitAll(some)
})

const buildHold = (topic: TopicState, mirror: string): ReturnType<typeof buildConfigure> => {
  const held = configsAfter(topic, { kind: "recover", mirror })
  return buildConfigure({ type: "topic", name: topic.topicId }, topic.configs, held)
}
