/** Keeps clients from deleting records that a mirror still has to write to its source (core/log/features/feeds/feed-progress.ts). */
import { type Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { firstUnfedOffsetOf } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { promotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import { awaitState } from "#core/log/tail/await-state.ts"
import { agentLimits } from "../limits.ts"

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
