/**
 * ListGroups (key 16), v0-5.
 *
 * Clients ask every broker for the groups that it coordinates, and merge the results. So only one agent lists the
 * groups: the one whose address is in FindCoordinator responses. All other agents return an empty list. v4+ filters by
 * state, and v5+ by type.
 */
import { Effect } from "effect"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { defineGroupApi } from "#core/groups/coordinator/group-api.ts"
import { listGroups as listedGroups } from "#core/groups/rules/group-views.ts"
import { shareGroupStateOf } from "#core/log/features/shares/share-table.ts"
import { ListGroups } from "#core/protocol/api/16-list-groups.ts"
import { groupBrokerOf, submitToCoordinator, groupHandler } from "../groups/group-handler.ts"
import { PER_RESOURCE } from "../handler.ts"
import { CLUSTER, groupResource } from "#core/security/rules/acl.ts"
import { confirmIfDenied } from "#core/security/requests/access-checks.ts"

export const listGroupsApi = defineGroupApi({
  api: ListGroups,
  isRepeatable: true,
  handle: ({ statesFilter, typesFilter }, coordinator) =>
    Effect.map(coordinator.confirmCurrent, (isCurrent) => {
      // Java's Admin client sends ListGroups to every broker, so it does not retry NOT_COORDINATOR. It does retry this
      // code.
      if (!isCurrent) return refused(errorCodes.COORDINATOR_NOT_AVAILABLE)
      const shareGroups = coordinator.log.state.shares
        .groups()
        .map((group) => ({ groupId: group.groupId, type: "share" as const, state: shareGroupStateOf(group) }))
      const groups = listedGroups([...coordinator.groups.all(), ...shareGroups], statesFilter, typesFilter)
      return {
        errorCode: errorCodes.NONE,
        groups: groups.map((group) => ({ ...group, groupState: group.state, groupType: group.type }))
      }
    }),
  refusalOf: () => refused
})

const refused = (errorCode: number) => ({ errorCode, groups: [] })

export const listGroups = groupHandler(listGroupsApi, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* (request, context, access) {
    const { listener } = context
    if (groupBrokerOf(services, listener).nodeId !== services.cluster.nodeIdAt(listener))
      return refused(errorCodes.NONE)
    const response = yield* submitToCoordinator(services, listGroupsApi, request, context)
    yield* confirmIfDenied(services.log, access, "Describe", [CLUSTER])
    if (access.allows("Describe", CLUSTER)) return response
    const groups = response.groups.filter(({ groupId }) => access.allows("Describe", groupResource(groupId)))
    return { ...response, groups }
  })
)
