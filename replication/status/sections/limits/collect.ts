/** Finds the limits that the cluster is nearest to, from the usages that its agents report [pure]. */
import { CAPACITY_LIMITS, LIMIT_NAMES, type LimitName } from "#core/telemetry/capacity-limits.ts"
import { type Reporter } from "#regions/status/agent-report.ts"
import { type DatabaseStatus, type LimitsStatus, type LimitStatus } from "../../cluster-status.ts"

interface Cluster {
  readonly sequencer: string | null
  readonly database: DatabaseStatus["kind"]
  /** The number of agents that are members, whether or not they have responded. */
  readonly agentCount: number
}

export const limitsOf = (reports: ReadonlyArray<Reporter>, cluster: Cluster): LimitsStatus => {
  const all = LIMIT_NAMES.filter((name) => name !== "database_connections" || cluster.database === "postgres")
    .map((name) => limitOf(name, reports, cluster))
    .toSorted((left, right) => (right.usage ?? -1) - (left.usage ?? -1))
  const reporting = reports.filter(({ report }) => report.limits !== undefined)
  return {
    nearest: all.find(({ usage }) => usage !== null) ?? null,
    all,
    agentsUnknown: cluster.agentCount - reporting.length
  }
}

const limitOf = (name: LimitName, reports: ReadonlyArray<Reporter>, { sequencer }: Cluster): LimitStatus => {
  const { scope, title, fix } = CAPACITY_LIMITS[name]
  // A deposed sequencer may still report the cluster's limits, from a log state that is out of date.
  const [highest] = reports
    .filter(({ name: agent }) => scope === "agent" || agent === sequencer)
    .flatMap(({ name: agent, report }) => {
      const usage = report.limits?.[name]
      return usage === undefined ? [] : [{ agent, usage }]
    })
    .toSorted((left, right) => right.usage - left.usage)
  return { name, title, usage: highest?.usage ?? null, agent: scope === "agent" ? (highest?.agent ?? null) : null, fix }
}
