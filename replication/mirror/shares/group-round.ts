/** What the steps of one share group's sync have in common [pure]. */
import { ClusterError } from "#core/client/cluster.ts"
import { isUnsupported } from "#core/client/leaders.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { type Failure, failureText } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { type SourceRead } from "../offsets/sent-offsets.ts"
import { isTwoWay } from "../offsets/two-way-topics.ts"
import { type GroupNote } from "./group-note.ts"

export interface GroupRound extends OpenMirror, SourceRead {
  readonly groupId: string
  /** The group's epoch in this cluster at the start of the round. It is 0 if the group has never had a member here. */
  readonly epoch: number
  readonly hasMembersHere: boolean
  readonly hasMembersThere: boolean
  readonly note: GroupNote
  readonly isDryRun: boolean
}

/** Returns whether the mirror writes the topic's start offsets to the source. */
export const isFed = ({ document, log }: OpenMirror, topic: TopicState): boolean =>
  document.reverse === true && isTwoWay(log.state, topic)

/** Returns whether a retry cannot help. */
export const isRefusal = (failure: Failure): failure is ClusterError =>
  failure instanceof ClusterError && failure.reason === "Refused" && failure.cause !== "UNKNOWN_SERVER_ERROR"

/** `permission` is what the refused request needs on the group. */
export const refusalText = (refusal: ClusterError, permission: string): string => {
  if (isUnsupported(refusal)) return `the source does not support ${refusal.operation}`
  const fix =
    refusal.cause === "GROUP_AUTHORIZATION_FAILED" ? `: grant the mirror's user ${permission} on the group` : ""
  return failureText(refusal) + fix
}
