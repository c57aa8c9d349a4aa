/**
 * Heartbeat (key 12), v0-4.
 *
 * v3+ has static members. While the coordinator is loading its groups, heartbeats succeed, as in Kafka, because a
 * member's session restarts when its group is loaded. An agent that is redirecting its clients rejects heartbeats, so
 * that the members look up the coordinator again. That agent still proxies joins and commits, because clients would
 * report a failed join or commit as an error.
 */
import { Effect } from "effect"
import { defineGroupApi } from "#core/groups/coordinator/group-api.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { isGroupElsewhere, submitToCoordinator, onGroup, groupHandler } from "../groups/group-handler.ts"
import { isStableMember } from "#core/groups/rules/stored-members.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"

export const heartbeatApi = defineGroupApi({
  api: Heartbeat,
  isRepeatable: true,
  handle: ({ groupId, generationId, memberId, groupInstanceId }, coordinator) => {
    const heartbeatRequest = { groupId, generationId, memberId, instanceId: groupInstanceId }
    const { groups, nowMs } = coordinator
    const responded = coordinator.submit("heartbeatResponse", (token) =>
      groups.heartbeat(token, heartbeatRequest, nowMs)
    )
    return Effect.map(responded, ({ errorCode }) => ({ errorCode }))
  },
  duringOutage: (request, groups) =>
    isStableMember(groups.recordsOf(request.groupId), request) ? { errorCode: errorCodes.NONE } : undefined,
  refusalOf: () => (errorCode) => ({ errorCode })
})

export const heartbeat = groupHandler(heartbeatApi, onGroup("Read", heartbeatApi), (services) => (request, context) => {
  if (!isGroupElsewhere(services, context.listener)) {
    services.redirectedMembers.forget(request.groupId, request.memberId)
    return submitToCoordinator(services, heartbeatApi, request, context)
  }
  const errorCode = services.redirectedMembers.errorFor(request.groupId, request.memberId)
  return Effect.succeed({ errorCode })
})
