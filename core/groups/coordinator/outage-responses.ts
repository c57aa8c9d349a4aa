/**
 * Keeps the members of stable groups in their groups while the database is down for all agents.
 *
 * Partitions move to another member only through a log entry. While no agent can commit, the assignments in the log
 * state are therefore final, and any agent can accept the heartbeats that match them. The next coordinator loads the same
 * groups and restarts their sessions, so no group rebalances.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { type DatabaseOutage } from "#core/ports/database-outage.ts"
import { type Api, type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type Settings } from "#core/config/settings.ts"
import { consumerGroupSettingsOf } from "./coordinator-settings.ts"
import { type GroupApi, type StoredGroups } from "./group-api.ts"
import { unlessMalformed } from "#core/groups/rules/versioned-record.ts"

/** Returns undefined if there is no outage, or if the request needs a coordinator. */
export type OutageResponder = <A extends Api>(
  groupApi: GroupApi<A>,
  request: RequestOf<A>
) => ResponseInput<A> | undefined

export const makeOutageResponder = (outage: DatabaseOutage, state: LogState, settings: Settings): OutageResponder => {
  const groups: StoredGroups = {
    recordsOf: (groupId) => state.group(groupId)?.records ?? new Map(),
    settingsOf: (name) => consumerGroupSettingsOf(settings, state, name)
  }
  // The next coordinator reports a group whose records are malformed, and recreates it.
  return ({ duringOutage }, request) =>
    outage.areGroupsFrozen() ? unlessMalformed(() => duringOutage?.(request, groups)) : undefined
}
