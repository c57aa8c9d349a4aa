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
import { statusLimits } from "#regions/status/limits.ts"
import { rolesStatusOf } from "#regions/status/missing-roles.ts"
import { type NamedRegion } from "#regions/topology/agent-regions.ts"
import { mirrorsOf } from "../mirror/mirrors-in-log.ts"

/** A missing role, or `waiting` while agents of an older version keep roles from taking effect. */
type Finding = Role | "waiting"

/** Runs until the scope closes. */
export const watchRoles = Effect.fnUntraced(function* (regions: ReadonlyArray<NamedRegion>) {
  const { self, allMembers } = yield* PeerDirectory
  const { state } = yield* CommitLog
  const find = (): ReadonlySet<Finding> => {
    const status = rolesStatusOf({
      members: allMembers()
        .filter(isProduction)
        .map((agent) => ({ region: agent.region, roles: profileOf(agent)?.roles })),
      regions,
      sequencerRegion: state.holder?.region,
      hasMirrors: mirrorsOf(state).length > 0
    })
    const own = status.missing.filter(({ region }) => region === null || region === self.region)
    return new Set(status.state === "waiting" ? ["waiting"] : own.map(({ role }) => role))
  }
  const reported = new Set<Finding>()
  let previous: ReadonlySet<Finding> = new Set()
  const check = Effect.gen(function* () {
    const found = find()
    for (const finding of ["waiting", ...ROLES] as const) {
      const isFound = found.has(finding)
      if (isFound !== previous.has(finding) || isFound === reported.has(finding)) continue
      if (isFound) reported.add(finding)
      else reported.delete(finding)
      yield* logChange(finding, isFound)
    }
    previous = found
  })
  yield* (yield* Metrics).observe("roleMissing", () =>
    ROLES.map((role) => ({ value: reported.has(role) ? 1 : 0, attributes: { role } }))
  )
  yield* startBackgroundTask({ work: check, pauseMs: statusLimits.rolesCheckMs, pausesFirst: true })
})

const logChange = (finding: Finding, isFound: boolean): Effect.Effect<void> =>
  finding === "waiting"
    ? logEvent(isFound ? "roles.ignored" : "roles.no_longer_ignored")
    : logEvent(isFound ? "role.missing" : "role.no_longer_missing", { role: finding })
