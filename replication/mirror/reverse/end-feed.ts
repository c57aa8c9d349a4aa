/**
 * Ends the reverse feed of promoted topics, which gives up their way back. A feed cannot start again, because the
 * records that it lacks may be deleted or compacted from then on.
 */
import { Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type Precondition, submitWhile } from "#core/log/submit-while.ts"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"
import {
  encodePromotion,
  holdOf,
  promotionOf,
  type PromotionRecord,
  promotionResourceOf
} from "#core/log/features/ownership/topic-ownership.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type Configure } from "#core/log/features/configs/format.ts"

/** A dry run fails if a rollback holds one of the topics, as the real run would. */
export const endFeeds = (
  log: CommitLog["Service"],
  topics: ReadonlyArray<TopicState>,
  { isDryRun }: { readonly isDryRun: boolean }
): Effect.Effect<void, Failure> =>
  Effect.forEach(topics, (topic) => (isDryRun ? checkNotHeld(topic) : endFeed(log, topic)), {
    concurrency: mirrorLimits.mirrorRecordsAtOnce,
    discard: true
  })

const checkNotHeld = (topic: TopicState): Effect.Effect<void, Failure> =>
  holdOf(topic) === undefined ? Effect.void : Effect.fail(rollbackError(topic))

const rollbackError = ({ name }: TopicState): MirrorError =>
  new MirrorError({ message: `the feed of ${name} was not ended, because a rollback has started` })

const endFeed = Effect.fnUntraced(function* (log: CommitLog["Service"], topic: TopicState) {
  const promotion = promotionOf(log.state, topic)
  // A rollback that holds the topic relies on its feed.
  const isUnchanged: Precondition = (state) =>
    promotionOf(state, topic) === promotion && holdOf(topic) === undefined
      ? [{ type: "topic", name: topic.topicId }]
      : undefined
  if (promotion !== undefined) yield* submitWhile(log, isUnchanged, buildFeedEnd(log.state, promotion))
  if (promotionOf(log.state, topic)?.isFedBack === false) return
  return yield* rollbackError(topic)
})

export const buildFeedEnd = (state: Pick<LogState, "configsOf">, promotion: PromotionRecord): Configure => {
  const resource = promotionResourceOf(promotion.topicId)
  return buildConfigure(resource, state.configsOf(resource), encodePromotion({ ...promotion, isFedBack: false }))
}
