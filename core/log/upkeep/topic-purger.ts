/**
 * Purges deleted topics whose grace period has ended. It runs on the sequencer.
 *
 * A topic is purged only after its runs have left memory. Its segments are then in segment lists, where garbage
 * collection finds them. The command identifies one specific deletion of the topic, so a delayed command does not
 * affect a topic that was restored and deleted again.
 */
import { Effect } from "effect"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { type KeptTopic } from "#core/log/state/kept-topic.ts"
import { logLimits } from "#core/log/limits.ts"
import { expiryTimeOf } from "./clock-doubts.ts"

type PurgerParts = Pick<CommitLog["Service"], "state" | "submit" | "steadyMs">

export const purgeTopics = (log: PurgerParts): Effect.Effect<void, CommitLogError> =>
  Effect.suspend(() =>
    Effect.forEach(
      [...log.state.keptTopics.values()].filter((kept) => isDue(kept, log)),
      ({ topic: { topicId }, deletedAtMs }) => log.submit({ kind: "purge-topic", topicId, deletedAtMs }),
      { concurrency: logLimits.purgesAtOnce, discard: true }
    )
  )

const isDue = ({ topic, deletedAtMs, untilMs }: KeptTopic, { state, steadyMs }: PurgerParts): boolean =>
  (untilMs === deletedAtMs || expiryTimeOf(state, steadyMs(), untilMs - deletedAtMs) >= untilMs) &&
  topic.partitions.every(({ runCount }) => runCount === 0)
