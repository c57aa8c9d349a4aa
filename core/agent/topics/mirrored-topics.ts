/**
 * Refuses the changes by clients that would make a mirror topic differ from its source, or would delete records that a
 * mirror still has to write to its source (core/log/features/feeds/feed-progress.ts).
 */
import { type Effect } from "effect"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { isMirrored, mirrorNameOf, mirrorProblem, promotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import { isMirrorConfig } from "#core/model/mirror-config.ts"
import { isClusterSpecific } from "#core/model/topic-placement.ts"
import { awaitState, type CommitLog } from "#core/log/commit-log.ts"
import { firstUnfedOffsetOf } from "#core/log/features/feeds/feed-progress.ts"
import { type Precondition } from "#core/log/submit-while.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { agentLimits } from "../limits.ts"

/** The precondition that the topic is not a mirror topic. */
export const isOwnedHere =
  (topicId: Uuid): Precondition =>
  (state) =>
    isMirrored(state.topicById(topicId)) ? undefined : [{ type: "topic", name: topicId }]

/** Like `mirrorProblem`, for a change of configs. The mirror file sets the `meridian.*` configs. */
export const mirrorConfigProblem = (
  topic: Pick<TopicState, "name" | "configs"> | undefined,
  { before, after }: Record<"before" | "after", TopicState["configs"]>
): string | undefined => {
  const mirror = mirrorNameOf(topic)
  if (mirror === undefined) return undefined
  const own = [...after.keys(), ...before.keys()].find(
    (name) => isClusterSpecific(name) && !isMirrorConfig(name) && before.get(name) !== after.get(name)
  )
  return own === undefined
    ? mirrorProblem(topic)
    : `${topic!.name} is a mirror topic of mirror ${mirror}: set ${own} under \`settings\` in the mirror file, and run \`meridian mirror apply\``
}

/** Returns why a client may not delete the topic, or undefined if it is not fed back. */
export const fedBackProblem = (state: LogState, topic: TopicState): string | undefined => {
  const promotion = promotionOf(state, topic)
  return promotion?.isFedBack === true
    ? `mirror ${promotion.mirror} feeds ${topic.name} back to its source: to give up the way back, run \`meridian mirror end-feed ${promotion.mirror} --topic ${topic.name}\` first`
    : undefined
}

interface NewStart {
  readonly state: PartitionState
  readonly offset: number
}

/** Returns whether the new log start would delete records that have not been fed back yet. */
export const deletesUnfed = (logState: LogState, { state, offset }: NewStart): boolean =>
  offset > firstUnfedOffsetOf(logState, state)

/**
 * Waits a short time until the records below the new log starts are fed. Kafka Streams deletes records as soon as it
 * has processed them, which is usually before the feed has stored its progress.
 */
export const awaitFed = (log: CommitLog["Service"], starts: ReadonlyArray<NewStart>): Effect.Effect<void> =>
  awaitState(log, () => !starts.some((start) => deletesUnfed(log.state, start)), agentLimits.feedWaitMs)
