/**
 * Assembles the overview of a cluster from the reports of its agents [pure].
 *
 * Agents may observe different things. A bucket is reported as down if at least half of the responding agents cannot
 * write to it. A failure that fewer agents observe is reported as a problem of those agents.
 *
 * The agents of agent groups count in the totals and have their own problems. The state of regions, buckets and roles,
 * and the predictions for a lost region, depend only on the production agents.
 */
import { addressText } from "#core/client/address-book.ts"
import { type AgentGroup } from "#core/model/agent-group.ts"
import { type Role } from "#core/model/agent-profile.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { deriveLocalSets } from "#regions/local-sets.ts"
import { agentRegions, isBucketsOnly } from "#regions/topology/agent-regions.ts"
import { NO_PLAINTEXT_PORT } from "#regions/topology/listeners.ts"
import { type BucketMembers, activeBucketSets } from "#regions/bucket-members.ts"
import { type Topology, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { databaseNameOf } from "#regions/topology/metadata.ts"
import { type AgentReport, type Reporter } from "#regions/agent-report.ts"
import { clientFailoverOf, type ListeningAgent, withClients } from "./client-failover.ts"
import {
  type AgentGroupStatus,
  type AgentStatus,
  type BucketStatus,
  type DatabaseStatus,
  isLive,
  type Overview,
  type RegionLoss,
  type RegionStatus,
  type RolesStatus,
  type SequencerStatus,
  sumOfTraffic,
  type TopicCondition,
  type Traffic,
  type WayStatus
} from "./overview.ts"
import { type Prospect, prospectWithout, type Standing, type StandingDatabase, whyNoCommits } from "./region-loss.ts"
import { statusLimits } from "../limits.ts"
import { type LogFacts, type PlacementFacts, type TopicFacts } from "./log-facts.ts"
import { rolesStatusOf } from "./missing-roles.ts"
import { moveStatusOf, placementsOf } from "./placement-status.ts"
import { topicProblemsOf, topicStatesOf, withAffectedTopics } from "./topic-problems.ts"
import { problemsOf } from "./problems.ts"
import { isoTime, roundRate } from "#core/model/text/formatting.ts"
import { sinceOf } from "./words.ts"

/** One agent, and its response to the request for its report. */
export interface AgentFacts {
  readonly name: string
  readonly region: string
  readonly zone: string
  readonly host: string
  readonly port: number
  readonly roles: ReadonlyArray<Role>
  /** Undefined for a production agent. */
  readonly agentGroup?: AgentGroup | undefined
  readonly response: AgentResponse
}

export type AgentResponse =
  | { readonly kind: "report"; readonly report: AgentReport }
  | { readonly kind: "starting" | "unknown" }
  | { readonly kind: "silent"; readonly why: string; readonly forMs: number; readonly hasExited?: true }
  | {
      readonly kind: "gone"
      readonly forMs: number
      /** The agent stopped responding while it was a member, which a graceful shutdown does not cause. */
      readonly hasFailed?: boolean
    }

export const isSilenceBrief = ({ hasExited, forMs }: Extract<AgentResponse, { kind: "silent" }>): boolean =>
  hasExited !== true && forMs < statusLimits.statusSilentDownMs

export interface StatusFacts {
  /** The time on the machine that assembles the status. */
  readonly nowMs: number
  readonly topology: Pick<
    Topology,
    "cluster" | "regions" | "buckets" | "bucketSets" | "metadata" | "home" | "secondary" | "security" | "settings"
  >
  /** The agent that assembles the status. */
  readonly self: { readonly name: string; readonly report: AgentReport }
  /** All known agents, including `self`. */
  readonly agents: ReadonlyArray<AgentFacts>
  /** The sequencer according to the log. */
  readonly holder: { readonly name: string; readonly region: string } | undefined
  readonly log: LogFacts
  readonly placement: PlacementFacts
}

export interface Assembled {
  readonly overview: Overview
  readonly stateOfTopic: (topic: TopicFacts) => TopicCondition
}

export const assembleOverview = (given: StatusFacts): Assembled => {
  const bucketSets = activeBucketSets(given.topology, given.log.members)
  const agents = given.agents.filter(({ agentGroup }) => agentGroup === undefined)
  const facts = { ...given, agents, topology: { ...given.topology, bucketSets } }
  const { topology, nowMs, self } = facts
  const [reports, allReports] = [reportsOf(agents), reportsOf(given.agents)]
  const agentGroups = agentGroupsOf(given)
  const sequencer = sequencerOf(facts, reports)
  const database = databaseOf(facts, reports, sequencer)
  const buckets = bucketsOf(facts, reports)
  const regions = topology.regions.map(({ name }) => regionOf(facts, name, sequencer.agent))
  const standing = standingOf(facts, { sequencer, database, buckets, regions }, databaseViewOf(self.report, reports))
  const roles = rolesOf(facts, reports, sequencer)
  const now = prospectWithout(standing, undefined)
  const { moves } = facts.placement
  const placed = { ...placedOf(facts, standing), reports, allReports, quorumWrites: now.writes }
  const placements = placementsOf(placed)
  const stored = { ...placed, placements, buckets, nowMs }
  const ofTopics = topicProblemsOf(stored)
  const problems = problemsOf({
    roles,
    now,
    topics: facts.log.topics,
    ofTopics: ofTopics.map(({ problem }) => problem),
    regions,
    buckets,
    database,
    agentGroups,
    reports: allReports
  })
  const overview: Overview = {
    cluster: topology.cluster,
    state: stateOf(now, problems.length),
    time: isoTime(nowMs),
    answeredBy: self.name,
    problems,
    ifRegionLost: regions.map((region) => withAffectedTopics(lossOf(facts, standing, region), stored, ofTopics)),
    sequencer,
    database,
    roles,
    traffic: sumOfTraffic(allReports.map(({ report }) => report)),
    connections: allReports.reduce((sum, { report }) => sum + report.connections, 0),
    regions,
    agentGroups,
    buckets,
    placements,
    moves: { total: moves.length, shown: moves.slice(0, statusLimits.statusListedMax).map(moveStatusOf) },
    ways: waysOf(facts, reports)
  }
  return { overview, stateOfTopic: topicStatesOf(ofTopics, stored) }
}

export const reportsOf = (agents: ReadonlyArray<AgentFacts>): ReadonlyArray<Reporter> =>
  agents.flatMap(({ name, region, response }) =>
    response.kind === "report" ? [{ name, region, report: response.report }] : []
  )

const placedOf = ({ placement, topology, log }: StatusFacts, standing: Standing) => ({
  ...placement,
  topology,
  localSets: deriveLocalSets(topology.buckets, [...topology.bucketSets.values()]),
  topics: log.topics,
  whyNoCommits: whyNoCommits(standing)
})

const lossOf = (facts: StatusFacts, standing: Standing, status: RegionStatus): RegionLoss => {
  const { name } = status
  const hasAgent = status.agents.some(isLive)
  const isLost = !hasAgent && standing.buckets.every(({ region, isOut }) => region !== name || isOut)
  const loss = {
    region: name,
    isLost,
    isDown: status.isBucketsOnly ? isLost : !hasAgent,
    ...prospectWithout(standing, name)
  }
  if (status.isBucketsOnly) return loss
  const regions = agentRegions(facts.topology.regions)
  const listening = facts.agents.flatMap(({ region, response }): ReadonlyArray<ListeningAgent> => {
    if (!regions.includes(region) || !isLive(conditionOf(response))) return []
    const report = response.kind === "report" ? response.report : undefined
    return [{ region, isFenced: report?.isFenced === true, listeners: report?.listeners }]
  })
  return withClients(loss, clientFailoverOf(listening, regions, name))
}

const stateOf = ({ writes }: Prospect, problems: number): Overview["state"] =>
  writes.goOn ? (problems === 0 ? "healthy" : "degraded") : "unavailable"

const sequencerOf = (
  { holder, agents, nowMs, self }: StatusFacts,
  reports: ReadonlyArray<Reporter>
): SequencerStatus => {
  const epoch = Math.max(self.report.sequencer.epoch, ...reports.map(({ report }) => report.sequencer.epoch))
  const ofEpoch = reports.filter(({ report }) => report.sequencer.epoch === epoch)
  const acting = ofEpoch.find(({ report }) => report.sequencer.isActing)
  const response = agents.find(({ name }) => name === holder?.name)?.response
  // The log's sequencer is still shown as the sequencer if its report is unknown, or if
  // it has been silent only briefly, because a busy agent may respond late.
  const isTrusted =
    response?.kind === "unknown" ||
    (response?.kind === "silent" && (isSilenceBrief(response) || response.forMs < statusLimits.statusSequencerSilentMs))
  const known = acting ?? (isTrusted ? holder : undefined)
  const knownForMs = ofEpoch.flatMap(({ report }) => report.sequencer.epochForMs ?? [])
  return {
    agent: known?.name ?? null,
    region: known?.region ?? null,
    epoch,
    since: sinceOf(nowMs, knownForMs.length === 0 ? undefined : Math.max(...knownForMs))
  }
}

/**
 * Uses this agent's view of the database. If this agent cannot reach the database, the function uses the view of the
 * agent that reached it most recently. The status then shows this agent as fenced, instead of showing the database as
 * down.
 */
const databaseViewOf = ({ database: own }: AgentReport, reports: ReadonlyArray<Reporter>): AgentReport["database"] => {
  const seen = own.silentForMs < statusLimits.readinessStaleMs ? [] : reports.map(({ report }) => report.database)
  return seen.reduce((best, each) => (each.silentForMs < best.silentForMs ? each : best), own)
}

const databaseOf = (
  { topology: { metadata }, self, nowMs }: StatusFacts,
  reports: ReadonlyArray<Reporter>,
  sequencer: SequencerStatus
): DatabaseStatus => {
  const own = self.report.database
  const { silentForMs, latencyMs, fullWhy, server, survival, primaryRegion } = databaseViewOf(self.report, reports)
  const isAnswering = silentForMs < statusLimits.readinessStaleMs
  const regions = metadata.kind === "postgres" ? metadata.endpoints.map(({ region }) => region) : []
  return {
    kind: metadata.kind,
    isAnswering,
    isCommitting: isAnswering && isCommitting(self.report, reports, sequencer),
    standby: own.needsStandby === true ? standbyOf(self.report, reports) : null,
    primaryRegion: primaryRegion ?? null,
    latencyMs: latencyMs === undefined || !isAnswering ? null : Math.round(latencyMs * 10) / 10,
    fullWhy: fullWhy ?? null,
    server: server ?? null,
    regions: regions.includes(undefined) ? [] : [...new Set(regions.filter((region) => region !== undefined))],
    since: isAnswering ? null : sinceOf(nowMs, silentForMs),
    survival: survival ?? own.survival ?? null
  }
}

const isCommitting = (own: AgentReport, reports: ReadonlyArray<Reporter>, sequencer: SequencerStatus): boolean => {
  const acting = reports.find(({ name }) => name === sequencer.agent)?.report
  if (acting?.sequencer.isFailing === true || (acting ?? own).database.refusedWhy !== undefined) return false
  const overdueMs = [own, ...reports.map(({ report }) => report)]
    .filter(({ database }) => database.silentForMs < statusLimits.readinessStaleMs)
    .flatMap(({ database }) => database.writeOverdueMs ?? [])
  return overdueMs.length === 0 || Math.min(...overdueMs) < statusLimits.readinessStaleMs
}

const standbyOf = (own: AgentReport, reports: ReadonlyArray<Reporter>): "synchronous" | "missing" | "unknown" => {
  const seen = new Set([own, ...reports.map(({ report }) => report)].map(({ database }) => database.hasStandby))
  if (seen.has(false)) return "missing"
  return seen.has(true) ? "synchronous" : "unknown"
}

/** Fenced agents are not members, so they perform no role. */
const rolesOf = (facts: StatusFacts, reports: ReadonlyArray<Reporter>, sequencer: SequencerStatus): RolesStatus =>
  rolesStatusOf({
    members: facts.agents.filter(({ response }) => !["gone", "fenced"].includes(conditionOf(response).state)),
    regions: facts.topology.regions,
    sequencerRegion: sequencer.region ?? undefined,
    hasMirrors: reports.some(({ report }) => report.mirrors !== undefined)
  })

const regionOf = (facts: StatusFacts, name: string, sequencer: string | null): RegionStatus => {
  const own = facts.agents.filter(({ region }) => region === name)
  return {
    name,
    isHome: name === facts.topology.home,
    isBucketsOnly: isBucketsOnly(facts.topology.regions, name),
    isDrained: facts.log.drained.has(name),
    ...loadOf(own),
    unusedConnections: reportsOf(own).reduce((sum, { report }) => sum + (report.unusedConnections ?? 0), 0),
    agents: own.map((agent) => agentOf(agent, facts.nowMs, sequencer))
  }
}

/** An agent group is omitted as soon as its last agent has left. */
const agentGroupsOf = ({ agents, nowMs }: StatusFacts): ReadonlyArray<AgentGroupStatus> =>
  [...Map.groupBy(agents, ({ agentGroup }) => agentGroup?.name)]
    .flatMap(([name, own]) => {
      const present = own.filter(({ response }) => response.kind !== "gone")
      if (name === undefined || present.length === 0) return []
      return {
        name,
        isReadOnly: present.every(({ agentGroup }) => agentGroup!.isReadOnly),
        ...loadOf(own),
        agents: own.map((agent) => ({
          ...agentOf(agent, nowMs, null),
          region: agent.region,
          isReadOnly: agent.agentGroup!.isReadOnly
        }))
      }
    })
    .toSorted(byName)

const loadOf = (agents: ReadonlyArray<AgentFacts>): Traffic & { readonly connections: number } => {
  const reports = reportsOf(agents).map(({ report }) => report)
  return { connections: reports.reduce((sum, { connections }) => sum + connections, 0), ...sumOfTraffic(reports) }
}

const agentOf = (
  { name, zone, host, port, roles, response }: AgentFacts,
  nowMs: number,
  sequencer: string | null
): AgentStatus => {
  const report = response.kind === "report" ? response.report : undefined
  const clientPort = report?.clientPort ?? port
  return {
    name,
    zone,
    address: clientPort === NO_PLAINTEXT_PORT ? host : addressText({ host, port: clientPort }),
    httpAddress: report?.httpAddress,
    needsHttps: report?.needsHttps,
    ...conditionOf(response),
    since: "forMs" in response ? sinceOf(nowMs, response.forMs) : null,
    roles: roles ?? null,
    isSequencer: name === sequencer,
    version: report?.version ?? null,
    startedAt: sinceOf(nowMs, report?.upForMs),
    connections: report?.connections ?? null
  }
}

const conditionOf = (response: AgentResponse): Pick<AgentStatus, "state" | "why" | "isSilenceBrief"> => {
  if (response.kind === "silent")
    return { state: "silent", why: response.why, ...(isSilenceBrief(response) && { isSilenceBrief: true }) }
  if (response.kind === "gone" && response.hasFailed === true) {
    return { state: "gone", why: "it stopped responding, and its membership expired" }
  }
  if (response.kind !== "report") return { state: response.kind, why: null }
  const { isFenced, notReady } = response.report
  if (notReady.length === 0 && !isFenced) return { state: "ready", why: null }
  return { state: isFenced ? "fenced" : "not-ready", why: notReady.join("; ") || null }
}

const bucketsOf = (
  { topology, nowMs, log }: StatusFacts,
  reports: ReadonlyArray<Reporter>
): ReadonlyArray<BucketStatus> => {
  const members = topology.bucketSets.get(QUORUM_SET)!.buckets
  return topology.buckets.map(({ name, region, zone }) => {
    const seen = reports.flatMap(({ report }) => report.buckets.filter((bucket) => bucket.name === name))
    const away = seen.filter(({ takesWrites }) => !takesWrites)
    const isOut = away.length > 0 && away.length * 2 >= seen.length
    const awayForMs = away.flatMap((bucket) => bucket.awayForMs ?? [])
    const recorded = seen.reduce((sum, { copiesToRepair }) => sum + copiesToRepair, 0)
    // The most recently missed copies may not be recorded in the database yet, so use the agents' own counts too.
    const missed = away.reduce((sum, { copiesMissed }) => sum + copiesMissed, 0)
    const oldest = seen.flatMap(({ oldestToRepairMs }) => oldestToRepairMs ?? [])
    return {
      name,
      region,
      zone,
      isInQuorumSet: members.includes(name),
      isInAckPath: !isOut,
      why: isOut ? (away.find(({ why }) => why !== undefined)?.why ?? null) : null,
      since: isOut && awayForMs.length > 0 ? sinceOf(nowMs, Math.max(...awayForMs)) : null,
      missingCopies: Math.max(recorded, missed),
      oldestMissingCopy: oldest.length === 0 ? null : sinceOf(nowMs, Math.max(...oldest)),
      isFilling: seen.some(({ isFilling }) => isFilling),
      membership: membershipOf(log.members, topology.bucketSets.values(), name)
    }
  })
}

const membershipOf = (
  members: BucketMembers,
  sets: Iterable<TopologyBucketSet>,
  bucket: string
): BucketStatus["membership"] => {
  const state = members.get(bucket)?.state
  if (state !== undefined || members.size === 0) return state ?? "counts"
  return [...sets].some(({ moves }) => moves?.to.includes(bucket) === true) ? "counts" : "joining"
}

const waysOf = ({ topology }: StatusFacts, reports: ReadonlyArray<Reporter>): ReadonlyArray<WayStatus> =>
  topology.regions.flatMap(({ name: from }) =>
    topology.regions.map(({ name: to }) => {
      const there = new Set(topology.buckets.filter(({ region }) => region === to).map(({ name }) => name))
      const seen = reports
        .filter(({ region }) => region === from)
        .flatMap(({ report }) => report.buckets.filter(({ name }) => there.has(name)))
      return {
        from,
        to,
        isOpen: seen.length === 0 ? null : seen.some(({ takesWrites }) => takesWrites),
        bytesWrittenPerSecond: roundRate(seen.reduce((sum, bucket) => sum + bucket.bytesWrittenPerSecond, 0)),
        bytesReadPerSecond: roundRate(seen.reduce((sum, bucket) => sum + bucket.bytesReadPerSecond, 0))
      }
    })
  )

const standingOf = (
  { topology }: StatusFacts,
  known: Pick<Overview, "sequencer" | "database" | "buckets" | "regions">,
  { failover }: AgentReport["database"]
): Standing => ({
  home: topology.home,
  secondary: topology.secondary,
  regions: known.regions.map(({ name, agents }) => {
    // The background agents of a region with buckets only can neither serve clients nor become the sequencer.
    const live = isBucketsOnly(topology.regions, name) ? [] : agents.filter(isLive)
    return { name, liveAgents: live.length, isFenced: live.every(({ state }) => state === "fenced") }
  }),
  buckets: known.buckets.map((bucket) => ({ ...bucket, isOut: !bucket.isInAckPath })),
  bucketSet: topology.bucketSets.get(QUORUM_SET)!,
  sequencerRegion: known.sequencer.region ?? undefined,
  database: {
    isAnswering: known.database.isAnswering && known.database.fullWhy === null,
    isStalled: known.database.isCommitting === false,
    regions: known.database.regions,
    server: serverOf(topology, known.database, failover)
  }
})

const serverOf = (
  { metadata, regions }: StatusFacts["topology"],
  { kind, survival }: DatabaseStatus,
  failover: AgentReport["database"]["failover"]
): StandingDatabase["server"] => {
  if (kind !== "postgres") return undefined
  if (!survival) return { kind, failover }
  const primary = regions.filter(({ name }) => databaseNameOf(metadata, name) === survival.primaryRegion)
  return { kind: "cockroachdb", goal: survival.goal, primaryRegions: primary.map(({ name }) => name) }
}

/** Compares by code units, so that the order is the same on every machine. */
export const byName = ({ name: left }: { readonly name: string }, { name: right }: { readonly name: string }): number =>
  left < right ? -1 : left > right ? 1 : 0
