/** The errors that clients get for the commands of share groups. */
import { Effect } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { type ShareVerdict } from "#core/log/features/shares/format.ts"
import { shareLogLimits } from "#core/log/features/shares/limits.ts"
import { errorOfGroupCommand, outcomeOfCommand } from "#core/log/kafka-error.ts"
import { MiB } from "#core/model/byte-units.ts"
import { DONE, errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"
import { shareLimits } from "./limits.ts"
import { type Verdict } from "#core/log/format/kinds.ts"

const { groupsMax, partitionsMax, groupsBytesMax } = shareLogLimits

export const SHARE_OUTCOMES: Readonly<Record<ShareVerdict, Outcome>> = {
  done: DONE,
  deposed: refusal(errorCodes.NOT_COORDINATOR, "Another agent has become the coordinator."),
  "too-early": refusal(errorCodes.COORDINATOR_NOT_AVAILABLE, "Share groups are not available."),
  unknown: refusal(errorCodes.GROUP_ID_NOT_FOUND, "There is no share group with this id."),
  "other-type": refusal(errorCodes.GROUP_ID_NOT_FOUND, "This id belongs to a consumer group. Use another group.id."),
  "not-empty": refusal(errorCodes.NON_EMPTY_GROUP, "The share group has members. Stop its consumers first."),
  "group-full": refusal(errorCodes.GROUP_MAX_SIZE_REACHED, "The share group has group.share.max.size members."),
  full: refusal(
    errorCodes.GROUP_MAX_SIZE_REACHED,
    `A cluster may have ${groupsMax} share groups, with ${partitionsMax} start offsets and ${groupsBytesMax / MiB} MiB of subscriptions in total. Delete unused groups.`
  )
}

const LOG_UNAVAILABLE_TEXT = "The commit log is unavailable."
export const LOG_UNAVAILABLE = refusal(errorCodes.COORDINATOR_NOT_AVAILABLE, LOG_UNAVAILABLE_TEXT)

export const toOutcome = (submitted: Effect.Effect<Verdict<ShareVerdict>, CommitLogError>): Effect.Effect<Outcome> =>
  Effect.match(submitted, {
    onSuccess: ({ result }) => SHARE_OUTCOMES[result],
    onFailure: (error) => outcomeOfCommand(error, LOG_UNAVAILABLE_TEXT, errorOfGroupCommand)
  })

export const groupIdProblem = (groupId: string): string | undefined =>
  groupId === "" || groupId.length > shareLimits.shareGroupIdLengthMax
    ? `GroupId must have 1 to ${shareLimits.shareGroupIdLengthMax} characters.`
    : undefined
