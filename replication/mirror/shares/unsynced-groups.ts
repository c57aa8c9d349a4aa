/** The step of a promotion that keeps unsynced share groups from skipping jobs (core/log/features/shares/lost-starts.ts). */
import { Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { LOST_STARTS_RESOURCE, mayHaveLostStarts, withPromotedTopics } from "#core/log/features/shares/lost-starts.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type MirrorError, requireDone } from "../mirror-error.ts"
import { type PromotedTopic } from "../promotion/promoted-topics.ts"

/** A delayed command is harmless, so it needs no precondition. The limit on config resources must not block a promotion. */
export const protectUnsyncedGroups = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  topics: ReadonlyArray<TopicState>
): Effect.fn.Return<void, MirrorError> {
  const topicIds = topics.map(({ topicId }) => topicId)
  const outcome = yield* changeConfigs({ log }, LOST_STARTS_RESOURCE, (note) =>
    withPromotedTopics(note, topicIds, log.databaseMs())
  )
  if (outcome.errorCode !== errorCodes.POLICY_VIOLATION) yield* requireDone(outcome)
})

/** Returns the names of the promoted topics whose deadline has not passed. */
export const protectedTopicsOf = (
  log: CommitLog["Service"],
  promoted: ReadonlyArray<PromotedTopic>
): ReadonlyArray<string> =>
  promoted
    .flatMap(({ topic }) => log.state.topicByName(topic) ?? [])
    .filter(({ topicId }) => mayHaveLostStarts(log.state, log.databaseMs(), topicId))
    .map(({ name }) => name)

/** The warning depends on the log state, because any agent may have released the topics. The limit refuses only a new note. */
export const unprotectedWarnings = (
  { state }: CommitLog["Service"],
  promoted: ReadonlyArray<PromotedTopic>
): ReadonlyArray<string> =>
  promoted.length > 0 && state.configsOf(LOST_STARTS_RESOURCE).size === 0 ? [UNPROTECTED] : []

const UNPROTECTED =
  "share groups without a start offset may skip jobs, because the limit on config resources was reached or an older agent made the promotion: set their offsets before their workers move"
