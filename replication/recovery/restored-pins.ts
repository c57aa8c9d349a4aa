/**
 * Gives each topic that must be refilled the placement that its newest output shows. A topic is unpinned only if it was
 * moved out of a region that is lost, because a rewrite can write only to the bucket set of the topic's placement.
 */
import { Effect } from "effect"
import { type TopicState } from "#core/log/state/log-state.ts"
import { type RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { bucketSetOfTopic, QUORUM_SET } from "#core/model/topic-placement.ts"
import { pinnedText, restoredText } from "./ledger.ts"
import { regionToPinOf, restoreTopic, setPin, showsPlacement, type TopicParts } from "./recovered-topics.ts"
import { type PartitionLoss, type SurveyParts } from "./survey.ts"

export type PinParts = Omit<TopicParts, "ledger"> & Pick<SurveyParts, "lostSets" | "report">

interface PinChange {
  readonly topic: TopicState
  /** The region is undefined if the topic was unpinned. */
  readonly region: string | undefined
}

export const pinChangesOf = (
  { state, lostSets }: Pick<PinParts, "state" | "lostSets">,
  losses: ReadonlyArray<PartitionLoss>
): ReadonlyArray<PinChange> =>
  [...Map.groupBy(losses, ({ partition }) => partition.topic)].flatMap(([topic, ofTopic]) => {
    const outputs = ofTopic.flatMap(({ later }) => later[0]?.segment ?? [])
    const [newest] = outputs.sort((left, right) => right.createdAtMs - left.createdAtMs)
    if (newest === undefined || !showsPlacement(state, topic.topicId, newest)) return []
    const wasUnpinned = newest.bucketSet === QUORUM_SET && lostSets.has(bucketSetOfTopic(topic.configs))
    const region = regionToPinOf(state, topic, newest)
    return wasUnpinned || region !== undefined ? [{ topic, region }] : []
  })

export const restorePins = Effect.fnUntraced(function* (
  parts: PinParts,
  losses: ReadonlyArray<PartitionLoss>,
  isDryRun: boolean
): Effect.fn.Return<void, RecoveryFailed> {
  const { state, report } = parts
  for (const { topic, region } of pinChangesOf(parts, losses)) {
    const { topicId, name, partitions } = topic
    if (state.topicById(topicId) === undefined) {
      yield* restoreTopic(parts, topicId, partitions.length)
      yield* report(`${restoredText(state.topicById(topicId)!, name, isDryRun)}\n`)
    }
    yield* report(`${pinnedText(yield* setPin(parts, state.topicById(topicId)!, region), isDryRun)}\n`)
  }
})
