/** Collects the agents' reports on a mirror, from which its status and its plan are built. */
import { Effect } from "effect"
import { type LogState } from "#core/log/state/log-state.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type PeerLinks } from "#core/peer/peer-links.ts"
import { requestReport } from "#core/peer/peer-report.ts"
import { type AgentReport, decodeReport } from "#regions/agent-report.ts"
import { regionLimits } from "#regions/limits.ts"
import { mirrorLimits } from "../limits.ts"
import { type GroupSync, type MirrorReport, mirrorReportsIn, NOT_RUNNING } from "./mirror-report.ts"
import { type MirrorServices } from "../mirror-services.ts"

export interface CollectedReports {
  readonly state: LogState
  /** The time by the database's clock. */
  readonly atMs: number
  /** The reports on the mirror, by agent name. Each agent reports the partitions that it copies. */
  readonly reports: ReadonlyMap<string, MirrorReport>
  /** The groups that have members in this cluster, or undefined if the coordinator has not reported them. */
  readonly groupsWithMembers: ReadonlySet<string> | undefined
}

export interface NamedReport {
  readonly name: string
  readonly report: Pick<AgentReport, "mirrors" | "groups">
}

interface Collector extends MirrorServices {
  readonly links: PeerLinks["Service"]
  readonly reports: () => ReadonlyArray<MirrorReport>
}

/** Requests the reports of all agents. An agent that does not respond is omitted. */
export const collectReports = Effect.fnUntraced(function* (
  collector: Collector,
  mirror: string
): Effect.fn.Return<CollectedReports> {
  const { directory, links, log } = collector
  const members = new Set(directory.allMembers().map(({ session }) => session))
  const reports = yield* Effect.forEach(
    directory.allAgents(),
    Effect.fnUntraced(function* (agent): Effect.fn.Return<ReadonlyArray<NamedReport>> {
      if (agent.session === directory.self.session) return [{ name: agent.name, report: ownReportOf(collector) }]
      const response = yield* requestReport(links, agent, mirrorLimits.mirrorReportMs)
      const report = response.kind === "report" ? decodeReport(response.report) : undefined
      if (report === undefined) return []
      return [{ name: agent.name, report: members.has(agent.session) ? report : forwardedPartOf(report) }]
    }),
    { concurrency: regionLimits.reportingAgentsMax }
  )
  return reportsByMirror(log, reports.flat())(mirror)
})

/** Returns the controller's report on the groups whose offsets it feeds, by their truncated ids. */
export const collectFedGroups = (collector: Collector, mirror: string): Effect.Effect<ReadonlyMap<string, GroupSync>> =>
  Effect.map(collectReports(collector, mirror), ({ reports }) => {
    const groups = reports.values().flatMap(({ control }) => control?.fedGroups ?? [])
    return new Map(groups.map((each) => [each.group, each]))
  })

/** An agent that serves only pinned topics still forwards their writes, but the members have taken over its other work. */
const forwardedPartOf = (report: NamedReport["report"]): NamedReport["report"] => ({
  mirrors: mirrorReportsIn(report).map(({ mirror, forwarded }): MirrorReport => ({ mirror, ...NOT_RUNNING, forwarded }))
})

const ownReportOf = ({ reports, coordinator }: Collector): NamedReport["report"] => {
  const coordinated = coordinator.groups()
  const groups = Array.from(coordinated ?? [], ({ groupId, state, members }) => ({
    name: truncate(groupId),
    state,
    members: members.size
  }))
  return { mirrors: reports(), ...(coordinated && { groups }) }
}

/** Decodes the reports once, and returns a function that selects those on one mirror. */
export const reportsByMirror = (
  log: MirrorServices["log"],
  named: ReadonlyArray<NamedReport>
): ((mirror: string) => CollectedReports) => {
  const all = named.flatMap(({ name, report }) => mirrorReportsIn(report).map((each) => [name, each] as const))
  const groups = named.find(({ report }) => report.groups !== undefined)?.report.groups
  const groupsWithMembers = groups && new Set(groups.filter(({ members }) => members > 0).map(({ name }) => name))
  return (mirror) => ({
    state: log.state,
    atMs: Math.round(log.databaseMs()),
    reports: new Map(all.filter(([, report]) => report.mirror === mirror)),
    groupsWithMembers
  })
}
