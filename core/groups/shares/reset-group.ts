/** Sets or removes the start offsets of a share group without members, or deletes the group. */
import { Effect } from "effect"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { type ResetShares } from "#core/log/features/shares/format.ts"
import { shareLogLimits } from "#core/log/features/shares/limits.ts"
import { type ResultOf } from "#core/log/format/command.ts"
import { errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"
import { groupIdProblem, SHARE_OUTCOMES, toOutcome } from "./share-errors.ts"

interface ResetLog extends Pick<CommitLog["Service"], "state"> {
  readonly submit: (command: ResetShares) => Effect.Effect<ResultOf<ResetShares>, CommitLogError>
}

/** The change is refused if a member has joined since the caller's log state. */
export const resetShareGroup = (
  log: ResetLog,
  groupId: string,
  { offsets = [], removed = [], ends = false }: Partial<Pick<ResetShares, "offsets" | "removed" | "ends">>
): Effect.Effect<Outcome> => {
  const problem = groupIdProblem(groupId)
  if (problem !== undefined) return Effect.succeed(refusal(errorCodes.INVALID_GROUP_ID, problem))
  if (offsets.length + removed.length > shareLogLimits.partitionsMax) return Effect.succeed(SHARE_OUTCOMES.full)
  const groupEpoch = log.state.shares.group(groupId)?.epoch ?? 0
  return toOutcome(log.submit({ kind: "reset-shares", groupId, groupEpoch, offsets, removed, ends }))
}
