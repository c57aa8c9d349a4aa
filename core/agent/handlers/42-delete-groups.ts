/**
 * DeleteGroups (key 42), v0-2.
 *
 * Deletes empty groups and their committed offsets. The response is sent once the deletion is in the log. A group that
 * is listed twice gets one result.
 */
import { Effect } from "effect"
import { changeItems } from "#core/log/commit-log.ts"
import { defineGroupApi } from "#core/groups/coordinator/group-api.ts"
import { DeleteGroups } from "#core/protocol/api/42-delete-groups.ts"
import { submitToCoordinator, groupHandler } from "../groups/group-handler.ts"
import { groupResource } from "#core/security/rules/acl.ts"
import { authorizeEach } from "#core/security/requests/access-checks.ts"
import { PER_RESOURCE } from "../handler.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { auditItems } from "#core/security/authorization/change-audit.ts"
import { resetShareGroup } from "#core/groups/shares/reset-group.ts"

export const deleteGroupsApi = defineGroupApi({
  api: DeleteGroups,
  isRepeatable: false,
  handle: ({ groupsNames }, coordinator) => {
    const { groups, log, nowMs } = coordinator
    const remove = (groupId: string): Effect.Effect<{ readonly errorCode: number }> =>
      groups.get(groupId) === undefined && log.state.shares.group(groupId) !== undefined
        ? resetShareGroup(log, groupId, { ends: true })
        : coordinator.submit("deleteResponse", (token) => groups.delete(token, groupId, nowMs))
    const deleted = [...new Set(groupsNames)].map((groupId) =>
      Effect.map(remove(groupId), ({ errorCode }) => ({ groupId, errorCode }))
    )
    return Effect.map(changeItems(deleted), (results) => ({ results }))
  },
  refusalOf:
    ({ groupsNames }) =>
    (errorCode) => ({ results: [...new Set(groupsNames)].map((groupId) => ({ groupId, errorCode })) })
})

export const deleteGroups = groupHandler(deleteGroupsApi, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* ({ groupsNames }, context, access) {
    const requested = [...new Set(groupsNames)]
    const { allowed, denied } = yield* authorizeEach(services, access, "Delete", requested, groupResource)
    yield* auditItems("audit.delete_groups", context, allowed, (some) => ({
      groups: some.map((name) => truncate(name))
    }))
    const { results } = yield* submitToCoordinator(services, deleteGroupsApi, { groupsNames: allowed }, context)
    const refused = denied.map((groupId) => ({ groupId, errorCode: errorCodes.GROUP_AUTHORIZATION_FAILED }))
    return { results: [...results, ...refused] }
  })
)
