/**
 * JoinGroup (key 11), v0-9.
 *
 * The response waits until all members have joined, which may take minutes. The rules are in core/groups/rules.
 *
 * - v0 has no rebalance timeout, so the session timeout is used.
 * - v4+ gives a new member its id before it joins (KIP-394).
 * - v5+ has static members (KIP-345).
 * - Before v7, a missing protocol name is "" instead of null.
 * - v9 lets a returning leader skip the assignment (KIP-814).
 */
import { Effect } from "effect"
import { type ActingCoordinator } from "#core/groups/coordinator/acting-coordinator.ts"
import { defineGroupApi } from "#core/groups/coordinator/group-api.ts"
import { joinDefaults } from "#core/groups/rules/group-event.ts"
import { type JoinResponse } from "#core/groups/rules/group-types.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { groupHandler, onGroup } from "../groups/group-handler.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"

export const joinGroupApi = defineGroupApi({
  api: JoinGroup,
  isRepeatable: false,
  handle: (request, coordinator, { apiVersion, clientId, clientHost }) => {
    const { groupId, memberId } = request
    const join = {
      ...request,
      version: apiVersion,
      instanceId: request.groupInstanceId,
      clientId,
      clientHost,
      rebalanceTimeoutMs: apiVersion === 0 ? request.sessionTimeoutMs : request.rebalanceTimeoutMs,
      freshId: coordinator.freshId()
    }
    const { groups, nowMs } = coordinator
    const responded = coordinator.submit("joinResponse", (token) => groups.join(token, join, nowMs))
    const body = Effect.map(responded, bodyIn(apiVersion))
    return memberId === "" ? Effect.tap(body, notingNewMember(coordinator, groupId)) : body
  },
  refusalOf:
    ({ memberId }, apiVersion) =>
    (errorCode) =>
      bodyOf({ ...joinDefaults, errorCode, memberId }, apiVersion)
})

export const joinGroup = groupHandler(joinGroupApi, {
  ...onGroup("Read", joinGroupApi),
  // As in Kafka, the denial does not include the member id.
  denied: (_, { apiVersion }) =>
    bodyOf({ ...joinDefaults, errorCode: errorCodes.GROUP_AUTHORIZATION_FAILED, memberId: "" }, apiVersion)
})

/**
 * Builds the response callback outside the handler, so that the callback does not capture the request and keep the
 * request's bytes in memory while the join waits.
 */
const bodyIn =
  (apiVersion: number) =>
  ({ response }: { readonly response: JoinResponse }) =>
    bodyOf(response, apiVersion)

const notingNewMember =
  ({ commitOrder }: ActingCoordinator, groupId: string) =>
  ({ memberId }: ResponseInput<typeof JoinGroup>): Effect.Effect<void> =>
    Effect.sync(() => commitOrder.noteNewMember(groupId, memberId))

const bodyOf = (response: JoinResponse, apiVersion: number): ResponseInput<typeof JoinGroup> => ({
  ...response,
  protocolName: response.protocolName ?? (apiVersion < 7 ? "" : null),
  members: response.members.map((member) => ({ ...member, groupInstanceId: member.instanceId }))
})
