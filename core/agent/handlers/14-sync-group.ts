/**
 * SyncGroup (key 14), v0-5.
 *
 * The response waits until the leader has sent the assignments and they are in the log. v3+ has static members. v5
 * sends and returns the protocol type and name, which must match the group's (KIP-559).
 */
import { Effect } from "effect"
import { defineGroupApi } from "#core/groups/coordinator/group-api.ts"
import { type SyncResponse } from "#core/groups/rules/group-types.ts"
import { SyncGroup } from "#core/protocol/api/14-sync-group.ts"
import { groupHandler, onGroup } from "../groups/group-handler.ts"

const NO_BYTES = Buffer.alloc(0)

export const syncGroupApi = defineGroupApi({
  api: SyncGroup,
  isRepeatable: false,
  handle: (request, coordinator, { apiVersion }) => {
    const sync = { ...request, version: apiVersion, instanceId: request.groupInstanceId }
    const { groups, nowMs } = coordinator
    const responded = coordinator.submit("syncResponse", (token) => groups.sync(token, sync, nowMs))
    return Effect.map(responded, bodyOf)
  },
  refusalOf: () => (errorCode) => ({ errorCode, protocolType: null, protocolName: null, assignment: NO_BYTES })
})

export const syncGroup = groupHandler(syncGroupApi, onGroup("Read", syncGroupApi))

/**
 * This function is defined outside the handler, so that it does not capture the request and keep the request's bytes in
 * memory while the sync waits.
 */
const bodyOf = ({ response }: { readonly response: SyncResponse }) => response
