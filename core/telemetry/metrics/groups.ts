/** The group coordinator's metrics. They are part of OBSERVED (metrics.ts). */
import { counter, gauge, type ObservedSpec } from "./metric-spec.ts"

export const GROUP_OBSERVED = {
  groups: gauge("meridian_groups", "{group}", "Groups that this agent coordinates.", "state"),
  groupMembers: gauge(
    "meridian_group_members",
    "{member}",
    "Members of the groups that this agent coordinates, including pending members that have only been given an id."
  ),
  groupRequestsWaiting: gauge(
    "meridian_group_requests_waiting",
    "{request}",
    "Group requests that are waiting for the coordinator's response."
  ),
  groupRebalances: counter("meridian_group_rebalances", "{rebalance}", "Rebalances that this agent has started."),
  offsetsCommitted: counter(
    "meridian_offsets_committed",
    "{offset}",
    "Offsets committed by groups that this agent coordinates."
  ),
  offsetsExpired: counter(
    "meridian_offsets_expired",
    "{offset}",
    "Committed offsets that were deleted because they were unused for `offsets.retention.minutes`."
  )
} as const satisfies Record<string, ObservedSpec>
