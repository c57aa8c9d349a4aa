/**
 * ConsumerGroupDescribe (key 69), v0-1.
 *
 * Describes groups that use the consumer protocol (KIP-848). Clients use DescribeGroups for other groups. v1 adds each
 * member's type, classic or consumer (KIP-1099). A group that is listed twice is described once.
 */
import { Effect } from "effect"
import { errorCodes, errorMessageOf } from "#core/protocol/error-codes.ts"
import { defineGroupApi } from "#core/groups/coordinator/group-api.ts"
import { describeConsumerGroup } from "#core/groups/rules/consumer/consumer-views.ts"
import { ConsumerGroupDescribe } from "#core/protocol/api/69-consumer-group-describe.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { describingHandler, undescribed, withOperations } from "../groups/group-handler.ts"
import { SUPPORTED_OPERATIONS, AUTHORIZED_OPERATIONS_UNKNOWN } from "#core/security/rules/operation-set.ts"
import { topicResource } from "#core/security/rules/acl.ts"

type Described = ResponseInput<typeof ConsumerGroupDescribe>["groups"][number]

export const consumerGroupDescribeApi = defineGroupApi({
  api: ConsumerGroupDescribe,
  isRepeatable: true,
  handle: ({ groupIds, includeAuthorizedOperations }, coordinator) =>
    Effect.map(coordinator.confirmCurrent, (isCurrent) => ({
      groups: groupIds.map((groupId): Described => {
        if (!isCurrent) return refused(groupId, errorCodes.NOT_COORDINATOR)
        const settings = coordinator.consumerGroupSettings(groupId)
        const group = describeConsumerGroup(groupId, coordinator.groups.get(groupId), coordinator.log.state, settings)
        const includesOperations = includeAuthorizedOperations && group.errorCode === errorCodes.NONE
        return {
          ...group,
          errorMessage: group.errorMessage && errorMessageOf(group.errorMessage),
          authorizedOperations: includesOperations ? SUPPORTED_OPERATIONS.Group : AUTHORIZED_OPERATIONS_UNKNOWN
        }
      })
    })),
  refusalOf:
    ({ groupIds }) =>
    (errorCode) => ({ groups: groupIds.map((groupId) => refused(groupId, errorCode)) })
})

const refused = (groupId: string, errorCode: number): Described =>
  undescribed(groupId, { errorCode, errorMessage: null })

const assignedTopicsOf = ({ members }: Described): ReadonlySet<string> =>
  new Set(
    members.flatMap(({ assignment, targetAssignment }) =>
      [...assignment.topicPartitions, ...targetAssignment.topicPartitions].map(({ topicName }) => topicName)
    )
  )

export const consumerGroupDescribe = describingHandler(consumerGroupDescribeApi, {
  namesOf: ({ groupIds }) => groupIds,
  withNames: (request, groupIds) => ({ ...request, groupIds }),
  refused,
  shown: (group, request, access) => {
    const hidden = [...assignedTopicsOf(group)].filter((name) => !access.authorize("Describe", topicResource(name)))
    if (hidden.length === 0) return withOperations(group, request, access)
    return {
      ...refused(group.groupId, errorCodes.TOPIC_AUTHORIZATION_FAILED),
      errorMessage: "The group reads topics that this client may not describe."
    }
  }
})
