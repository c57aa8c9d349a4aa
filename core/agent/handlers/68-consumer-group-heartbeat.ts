/**
 * ConsumerGroupHeartbeat (key 68), v0-1: the consumer protocol of KIP-848.
 *
 * Members use this request to join, stay in and leave a group, and to receive their partitions. The response is sent
 * once any change is in the log. The rules are in core/groups/rules/consumer.
 *
 * From v1 on, members generate their own ids and may subscribe with a regular expression (RE2), which matches only
 * topics that the member may describe. If the coordinator fails, clients resend a full heartbeat. An agent that is
 * redirecting its clients rejects the request.
 */
import { Effect } from "effect"
import { defineGroupApi } from "#core/groups/coordinator/group-api.ts"
import { type ConsumerHeartbeatResponse } from "#core/groups/rules/consumer/consumer-types.ts"
import { heartbeatRefusal } from "#core/groups/rules/group-event.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { errorCodes, errorMessageOf } from "#core/protocol/error-codes.ts"
import {
  isGroupElsewhere,
  submitToCoordinator,
  onGroup,
  groupHandler,
  subscribesToDenied
} from "../groups/group-handler.ts"
import { clientOf } from "#core/security/rules/acl-index.ts"
import { isUnchangedConsumer } from "#core/groups/rules/stored-members.ts"

export const consumerGroupHeartbeatApi = defineGroupApi({
  api: ConsumerGroupHeartbeat,
  isRepeatable: false,
  handle: (request, coordinator, { apiVersion, clientId, clientHost, principal }) => {
    const topicFilter = coordinator.authorizer?.topicFilterOf(clientOf(principal, clientHost.slice(1)))
    const client = { version: apiVersion, clientId, clientHost, topicFilter }
    const requested = { ...request, ...client, freshId: coordinator.freshId() }
    const { groups, nowMs } = coordinator
    const responded = coordinator.submit("consumerHeartbeatResponse", (token) =>
      groups.consumerHeartbeat(token, requested, nowMs)
    )
    return Effect.map(responded, ({ response }) => bodyOf(response))
  },
  duringOutage: (request, groups) => {
    const { groupId, memberId, memberEpoch } = request
    if (!isUnchangedConsumer(groups.recordsOf(groupId), request)) return undefined
    const { heartbeatIntervalMs } = groups.settingsOf(groupId)
    return bodyOf({ ...NOTHING, memberId, memberEpoch, heartbeatIntervalMs })
  },
  refusalOf: () => refused
})

const PERMISSION = onGroup("Read", consumerGroupHeartbeatApi)

export const consumerGroupHeartbeat = groupHandler(consumerGroupHeartbeatApi, PERMISSION, (services) =>
  Effect.fnUntraced(function* (request, context, access) {
    if (yield* subscribesToDenied(services, access, request.subscribedTopicNames))
      return refused(errorCodes.TOPIC_AUTHORIZATION_FAILED)
    // A member that is leaving does not retry, so its request is always proxied.
    if (request.memberEpoch >= 0 && isGroupElsewhere(services, context.listener))
      return refused(errorCodes.NOT_COORDINATOR)
    return yield* submitToCoordinator(services, consumerGroupHeartbeatApi, request, context)
  })
)

const refused = (errorCode: number) => bodyOf({ ...NOTHING, errorCode })

const NOTHING = heartbeatRefusal(0, null)

const bodyOf = (response: ConsumerHeartbeatResponse): ResponseInput<typeof ConsumerGroupHeartbeat> => ({
  ...response,
  errorMessage: response.errorMessage && errorMessageOf(response.errorMessage)
})
