/**
 * Writes the records of promotions (core/log/features/ownership/topic-ownership.ts), and the end of their reverse feeds.
 * The reverse feed and a rollback depend on the records, so a promotion is refused beforehand if the log has no room for them.
 */
import { Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { submitWhile } from "#core/log/submit-while.ts"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"
import {
  encodePromotion,
  holdOf,
  lastPromotionOf,
  linkOf,
  mirrorNameOf,
  ownershipOf,
  promotionOf,
  type PromotionRecord,
  promotionResourceOf,
  shiftOf,
  termOf
} from "#core/log/features/ownership/topic-ownership.ts"
import { limits } from "#core/model/limits.ts"
import { sizeProblem } from "#core/log/change-configs.ts"
import { mirrorLimits } from "../limits.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { isSealed, namesText, sourceNameOf } from "../mirrored-topic.ts"
import { whileTopic } from "../precondition.ts"
import { type Configure } from "#core/log/features/configs/format.ts"

type Document = Pick<MirrorDocument, "forward" | "reverse">

/** If this cluster has never written to the source, the note of the promotion is enough (promoted-topics.ts). */
const needsRecord = ({ forward, reverse }: Document, topic: TopicState): boolean =>
  forward === true || reverse === true || termOf(topic) > 0

export const recordRefusals = (
  state: LogState,
  document: Document,
  topics: ReadonlyArray<TopicState>
): ReadonlyArray<string> => {
  const recorded = topics.filter((topic) => needsRecord(document, topic))
  const added = recorded.filter(({ topicId }) => lastPromotionOf(state, topicId) === undefined).length
  const fix = "promote them after you have removed `forward` and `reverse` from the mirror"
  const tooLarge = recorded.filter((topic) => isTooLarge(state, topic)).map(({ name }) => name)
  const excess = Math.min(added, state.configs.count + added - limits.configResourcesMax)
  return [
    ...(tooLarge.length > 0 ? [`these topics have too many partitions: ${namesText(tooLarge)}: ${fix}`] : []),
    ...(excess > 0 ? [`the commit log has no room to record ${excess} of the topics: ${fix}`] : [])
  ]
}

/** The offsets of all partitions must fit into one config resource, even if each grows by a digit before the seal. */
const isTooLarge = (state: LogState, topic: TopicState): boolean => {
  const { after } = buildPromotionRecord(state, topic, { isFedBack: false })
  return sizeProblem([...after, ["", "0".repeat(topic.partitions.length)]]) !== undefined
}

/**
 * Records the promotion of sealed topics. It must complete before their abort markers are written, because an agent
 * that takes over the release cannot tell those markers from copied ones.
 */
export const recordPromotions = (
  log: CommitLog["Service"],
  document: Document,
  topics: ReadonlyArray<TopicState>
): Effect.Effect<void, Failure> =>
  Effect.forEach(
    topics.filter((topic) => needsRecord(document, topic)),
    Effect.fnUntraced(function* (topic) {
      const { topicId } = topic
      const term = termOf(topic)
      const isUnrecorded = (state: LogState): boolean => lastPromotionOf(state, topicId)?.term !== term
      const isDue = whileTopic(topicId, (state) => isSealed(topic) && termOf(topic) === term && isUnrecorded(state))
      if (isDue(log.state) === undefined) return
      yield* submitWhile(log, isDue, buildPromotionRecord(log.state, topic, { isFedBack: document.reverse === true }))
      if (isDue(log.state) === undefined || log.state.topicById(topicId) === undefined) return
      return yield* new MirrorError({
        message: `the promotion of ${topic.name} could not be recorded in the commit log`
      })
    }),
    { concurrency: mirrorLimits.mirrorRecordsAtOnce, discard: true }
  )

/** Builds the command that records the promotion of a mirror topic at its current end offsets. */
export const buildPromotionRecord = (
  state: Pick<LogState, "configsOf">,
  topic: TopicState,
  { isFedBack }: { readonly isFedBack: boolean }
): Configure => {
  const { topicId, name, partitions } = topic
  const ownership = ownershipOf(topic)
  const aborted = partitions.map(({ transactions }) => transactions?.open.size ?? 0)
  const record = encodePromotion({
    topicId,
    mirror: mirrorNameOf(topic)!,
    topic: name,
    sourceTopic: sourceNameOf(topic),
    sourceTopicId: linkOf(topic)?.sourceTopicId,
    term: termOf(topic),
    isFedBack,
    ...(!(ownership.kind === "sealed" && ownership.isDrained) && { isUndrained: true }),
    offsets: partitions.map(({ partition, highWatermark }) => highWatermark + aborted[partition]!),
    sourceOffsets: partitions.map((each) => each.highWatermark - shiftOf(each)),
    aborted
  })
  const resource = promotionResourceOf(topicId)
  return buildConfigure(resource, state.configsOf(resource), record)
}

/**
 * Ends the reverse feed of promoted topics, which gives up their way back. A feed cannot start again, because the
 * records that it lacks may be deleted or compacted from then on. A dry run fails if a rollback holds one of the topics,
 * as the real run would.
 */
export const endFeeds = (
  log: CommitLog["Service"],
  topics: ReadonlyArray<TopicState>,
  { isDryRun }: { readonly isDryRun: boolean }
): Effect.Effect<void, Failure> =>
  Effect.forEach(topics, (topic) => (isDryRun ? checkNotHeld(topic) : endFeed(log, topic)), {
    concurrency: mirrorLimits.mirrorRecordsAtOnce,
    discard: true
  })

const checkNotHeld = (topic: TopicState) => (holdOf(topic) === undefined ? Effect.void : rollbackError(topic))

const rollbackError = ({ name }: TopicState): MirrorError =>
  new MirrorError({ message: `the feed of ${name} was not ended, because a rollback has started` })

const endFeed = Effect.fnUntraced(function* (log: CommitLog["Service"], topic: TopicState) {
  const promotion = promotionOf(log.state, topic)
  // A rollback that holds the topic relies on its feed.
  const isUnchanged = whileTopic(topic.topicId, (state) => promotionOf(state, topic) === promotion && !holdOf(topic))
  if (promotion !== undefined) yield* submitWhile(log, isUnchanged, buildFeedEnd(log.state, promotion))
  if (promotionOf(log.state, topic)?.isFedBack === false) return
  return yield* rollbackError(topic)
})

export const buildFeedEnd = (state: Pick<LogState, "configsOf">, promotion: PromotionRecord): Configure => {
  const resource = promotionResourceOf(promotion.topicId)
  return buildConfigure(resource, state.configsOf(resource), encodePromotion({ ...promotion, isFedBack: false }))
}
