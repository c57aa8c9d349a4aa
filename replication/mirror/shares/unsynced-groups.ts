/** The step of a promotion that keeps unsynced share groups from skipping jobs (core/log/features/shares/lost-starts.ts). */
import { Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { LOST_STARTS_RESOURCE, withPromotedTopics } from "#core/log/features/shares/lost-starts.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type MirrorError, requireDone } from "../mirror-error.ts"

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
