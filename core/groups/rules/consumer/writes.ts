/**
 * Writes KIP-848 groups to the log, and responds to requests afterwards [pure].
 *
 * Invariant: a response reveals only state that is already in the log. It waits for the log entry that contains the
 * state it was built from, even if its own request changed nothing.
 *
 * A group has one entry in flight at a time, and later changes go into the next entry. If an entry fails, the in-memory
 * state is not rolled back. Members retry with their previous epoch, and the next entry includes the records of the
 * failed one. The log is therefore up to date except for the records whose keys are in the group's `dirty` and
 * `writing` sets.
 */
import { groupLimits } from "#core/groups/rules/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type GroupEvent } from "../group-event.ts"
import { type ConsumerGroup } from "./consumer-group.ts"
import { encodeRecord } from "./consumer-records.ts"
import { type ResponseAction } from "../group-types.ts"

/**
 * Finishes an event. It sends the responses, or queues them until the group's changes are in the log. It also writes
 * the changed records and schedules the next `wake`.
 */
export const endConsumerEvent = (
  event: GroupEvent,
  group: ConsumerGroup,
  responses: ReadonlyArray<ResponseAction> = []
): void => {
  const waiting =
    group.dirty.size > 0 ? group.waitingForNext : group.writing === undefined ? undefined : group.waitingForWrite
  for (const response of responses) {
    if (waiting === undefined) event.actions.push(response)
    else if (group.waitingForWrite.length + group.waitingForNext.length < groupLimits.groupResponsesWaitingMax) {
      waiting.push(response)
    } else event.respond([response], errorCodes.COORDINATOR_NOT_AVAILABLE)
  }
  write(event, group)
  event.schedule(group)
}

const write = (event: GroupEvent, group: ConsumerGroup): void => {
  if (group.isDead || group.writing !== undefined || group.dirty.size === 0) return
  // A failed entry is normally retried after a delay, but at once if a request is waiting for it.
  const isTooEarly = group.writeAgainMs !== Infinity && event.nowMs < group.writeAgainMs
  if (isTooEarly && group.waitingForNext.length === 0) return
  const keys = new Set(group.dirty)
  // Encode before changing any state, so that an exception does not leave the group waiting for an entry that was never
  // submitted.
  const records = Array.from(keys, (key) => [key, encodeRecord(group, key)] as const)
  group.dirty.clear()
  group.writing = keys
  group.waitingForWrite = group.waitingForNext
  group.waitingForNext = []
  group.writeAgainMs = Infinity
  event.write(group, records, { kind: "records" })
}

/** Called when the entry is in the log, or has failed. */
export const writeConfirmed = (event: GroupEvent, group: ConsumerGroup, errorCode: number): void => {
  event.respond(group.waitingForWrite.splice(0), errorCode)
  if (errorCode !== errorCodes.NONE) {
    for (const key of group.writing!) group.dirty.add(key)
    group.writeAgainMs = event.nowMs + groupLimits.groupWriteRetryMs
    group.wakeBy(group.writeAgainMs)
  }
  group.writing = undefined
}

/** Fails all waiting requests with this error. */
export const failWaiting = (event: GroupEvent, group: ConsumerGroup, errorCode: number): void => {
  event.respond([...group.waitingForWrite.splice(0), ...group.waitingForNext.splice(0)], errorCode)
}
