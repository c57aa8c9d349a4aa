/**
 * DescribeGroups (key 15), v0-6.
 *
 * Describes classic groups. Only stable groups include their members' metadata and assignments. A missing group is
 * reported as Dead, or from v6 on as GROUP_ID_NOT_FOUND (KIP-1043). The coordinator first confirms with the database
 * that it is still the coordinator. A group that is listed twice is described once, because a description can take
 * megabytes.
 */
import { Effect } from "effect"
import { errorCodes, errorMessageOf } from "#core/protocol/error-codes.ts"
import { defineGroupApi } from "#core/groups/coordinator/group-api.ts"
import { describeGroup } from "#core/groups/rules/group-views.ts"
import { DescribeGroups } from "#core/protocol/api/15-describe-groups.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { describingHandler, withOperations } from "../groups/group-handler.ts"
import { SUPPORTED_OPERATIONS, AUTHORIZED_OPERATIONS_UNKNOWN } from "#core/security/rules/operation-set.ts"

type Described = ResponseInput<typeof DescribeGroups>["groups"][number]

/** The first version that has an error message. */
const MESSAGE_VERSION = 6

export const describeGroupsApi = defineGroupApi({
  api: DescribeGroups,
  isRepeatable: true,
  handle: ({ groups, includeAuthorizedOperations }, coordinator, { apiVersion }) =>
    Effect.map(coordinator.confirmCurrent, (isCurrent) => ({
      groups: groups.map((groupId): Described => {
        if (!isCurrent) return refused(groupId, errorCodes.NOT_COORDINATOR)
        const group = coordinator.groups.get(groupId)
        const { protocol, state, errorCode, members, protocolType } = describeGroup(groupId, group, apiVersion)
        const isFound = errorCode === errorCodes.NONE
        return {
          errorCode,
          errorMessage: isFound || apiVersion < MESSAGE_VERSION ? null : errorMessageOf(`Group ${groupId} not found.`),
          groupId,
          groupState: state,
          protocolType,
          protocolData: protocol,
          members: members.map((member) => ({
            ...member,
            groupInstanceId: member.instanceId,
            memberMetadata: member.metadata,
            memberAssignment: member.assignment
          })),
          authorizedOperations:
            includeAuthorizedOperations && isFound ? SUPPORTED_OPERATIONS.Group : AUTHORIZED_OPERATIONS_UNKNOWN
        }
      })
    })),
  refusalOf:
    ({ groups }) =>
    (errorCode) => ({ groups: groups.map((groupId) => refused(groupId, errorCode)) })
})

const refused = (groupId: string, errorCode: number): Described => ({
  errorCode,
  errorMessage: null,
  groupId,
  groupState: "",
  protocolType: "",
  protocolData: "",
  members: [],
  authorizedOperations: AUTHORIZED_OPERATIONS_UNKNOWN
})

export const describeGroups = describingHandler(describeGroupsApi, {
  namesOf: ({ groups }) => groups,
  withNames: (request, groups) => ({ ...request, groups }),
  refused,
  shown: withOperations
})
