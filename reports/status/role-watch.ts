/**
 * Logs when a role is missing in this agent's region or in the cluster, and publishes that as a metric.
 *
 * Pools start and stop at slightly different times, so a change is reported only after two consecutive checks.
 */
import { Effect } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { isProduction, profileOf, type Role, ROLES } from "#core/model/agent-profile.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { statusLimits } from "./limits.ts"
import { rolesStatusOf } from "./overview/missing-roles.ts"
import { type NamedRegion } from "#regions/topology/agent-regions.ts"
import { mirrorsOf } from "#replication/mirror/mirrors-in-log.ts"

/** Runs until the scope closes. */
export const watchRoles = Effect.fnUntraced(function* (regions: ReadonlyArray<NamedRegion>) {
  const { self, allMembers } = yield* PeerDirectory
  const { state } = yield* CommitLog
  const find = (): ReadonlySet<Role> => {
    const status = rolesStatusOf({
      members: allMembers()
        .filter(isProduction)
        .map((agent) => ({ region: agent.region, roles: profileOf(agent).roles })),
      regions,
      sequencerRegion: state.holder?.region,
      hasMirrors: mirrorsOf(state).length > 0
    })
    const own = status.missing.filter(({ region }) => region === null || region === self.region)
    return new Set(own.map(({ role }) => role))
  }
  const reported = new Set<Role>()
  let previous: ReadonlySet<Role> = new Set()
  const check = Effect.gen(function* () {
    const found = find()
    for (const role of ROLES) {
      const isFound = found.has(role)
      if (isFound !== previous.has(role) || isFound === reported.has(role)) continue
      if (isFound) reported.add(role)
      else reported.delete(role)
      yield* logEvent(isFound ? "role.missing" : "role.no_longer_missing", { role })
    }
    previous = found
  })
  yield* (yield* Metrics).observe("meridian_role_missing", () =>
    ROLES.map((role) => ({ value: reported.has(role) ? 1 : 0, attributes: { role } }))
  )
  yield* startBackgroundTask({ work: check, pauseMs: statusLimits.rolesCheckMs, pausesFirst: true })
})
