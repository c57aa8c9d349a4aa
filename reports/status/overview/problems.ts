/**
 * Lists the problems of a cluster, most severe first [pure]. The agents of a failed region are not listed individually.
 */
import { type Reporter } from "#regions/agent-report.ts"
import {
  type AgentGroupStatus,
  type Overview,
  type RegionStatus,
  type RolesStatus,
  type StatusProblem,
  isLive
} from "./overview.ts"
import { type Prospect } from "./region-loss.ts"
import { settingProblems, topologyProblems } from "./topology-problems.ts"
import { downSince, problem } from "./words.ts"

interface Known extends Pick<Overview, "regions" | "buckets" | "database" | "sequencer"> {
  readonly roles: RolesStatus
  readonly agentGroups: ReadonlyArray<AgentGroupStatus>
  readonly now: Prospect
  readonly reports: ReadonlyArray<Reporter>
  readonly ofTopics: ReadonlyArray<StatusProblem>
}

export const problemsOf = (known: Known): ReadonlyArray<StatusProblem> => {
  const drained = known.regions.filter(({ isDrained }) => isDrained)
  const lost = known.regions.filter(
    ({ agents, isDrained, isBucketsOnly }) => !isDrained && isBucketsOnly !== true && !agents.some(isLive)
  )
  const lostNames = new Set([...lost, ...drained].map(({ name }) => name))
  return [
    ...writeProblems(known),
    ...databaseProblems(known),
    ...lost.map(lostRegion),
    ...unservedRegions(known).filter(({ name }) => !lostNames.has(name)),
    ...drained.map((region) => problem("region", region.name, drainedText(known, region))),
    ...known.ofTopics,
    ...survivalProblems(known),
    ...standbyProblems(known),
    ...bucketProblems(known),
    ...known.regions.filter(({ name }) => !lostNames.has(name)).flatMap(agentProblems),
    ...known.agentGroups.flatMap(({ agents }) =>
      agentProblems({ agents: agents.filter(({ region }) => !lostNames.has(region)) })
    ),
    ...agentGroupProblems(known),
    ...topologyProblems(known.reports),
    ...settingProblems(known.reports),
    ...copyProblems(known),
    ...noteProblems(known)
  ]
}

/** Adds the problems of the sections, which are more severe than missing copies and notes. */
export const withProblems = (overview: Overview, added: ReadonlyArray<StatusProblem>): Overview => {
  if (added.length === 0) return overview
  const { state, problems } = overview
  const index = problems.findLastIndex(({ kind }) => kind !== "copies" && kind !== "note") + 1
  return {
    ...overview,
    state: state === "healthy" ? "degraded" : state,
    problems: problems.toSpliced(index, 0, ...added)
  }
}

const writeProblems = ({ now: { writes }, database }: Known): ReadonlyArray<StatusProblem> =>
  writes.goOn || !database.isAnswering ? [] : [problem("writes", "", "producers cannot write", { why: writes.why })]

const databaseProblems = ({ database }: Known): ReadonlyArray<StatusProblem> => {
  const { isAnswering, fullWhy, since } = database
  const why =
    database.standby === "synchronous" ? "its synchronous standbys may be down: run `meridian metadata check`" : null
  if (!isAnswering)
    return [problem("database", "", "the metadata database does not respond, so writes have stopped", { since, why })]
  if (fullWhy !== null) return [problem("database", "", "the metadata database is out of disk space", { why: fullWhy })]
  return database.isCommitting === false
    ? [problem("database", "", "the metadata database responds, but completes no commit", { why })]
    : []
}

const STANDBY_PROBLEMS = {
  missing: problem(
    "database",
    "",
    "PostgreSQL has no synchronous standby that is known to be in another region, so agents refuse writes",
    { why: "`meridian metadata check` names the fix" }
  ),
  unknown: problem("database", "", "it is not known whether PostgreSQL has a synchronous standby")
} as const

const standbyProblems = ({ database: { isAnswering, standby } }: Known): ReadonlyArray<StatusProblem> =>
  isAnswering && (standby === "missing" || standby === "unknown") ? [STANDBY_PROBLEMS[standby]] : []

const SURVIVAL_TEXTS = {
  zone: "the metadata database does not survive the loss of its primary region",
  none: "the metadata database is not configured to survive a region failure",
  unknown: "the survival goal of the metadata database is unknown"
} as const

const survivalProblems = ({ database: { isAnswering, survival } }: Known): ReadonlyArray<StatusProblem> =>
  isAnswering && survival?.isRegionGoalExpected === true && survival.goal !== "region"
    ? [problem("database", "", SURVIVAL_TEXTS[survival.goal], { why: survival.why })]
    : []

const drainedText = ({ buckets }: Known, { name, isBucketsOnly }: RegionStatus): string => {
  const states = buckets.filter(({ region }) => region === name).map(({ membership }) => membership)
  if (states.includes("leaving")) {
    const who = isBucketsOnly === true ? "the other regions" : "its clients are redirected to other regions, which"
    return `is being evacuated: ${who} receive all its records`
  }
  if (states.includes("left")) return "is evacuated: it can be switched off and removed from the topology"
  return "is drained: its clients are redirected to other regions"
}

const lostRegion = (region: RegionStatus): StatusProblem =>
  problem("region", region.name, "has no live agent", { since: downSince(region) ?? null })

/** Clients notice only a missing role `serve`, so other missing roles do not make the cluster degraded. */
const unservedRegions = ({ roles }: Known): ReadonlyArray<StatusProblem> =>
  roles.missing.flatMap(({ role, region }) =>
    role === "serve" && region !== null ? [problem("region", region, "has no working agent with the role serve")] : []
  )

const bucketProblems = ({ buckets, reports }: Known): ReadonlyArray<StatusProblem> =>
  buckets.flatMap(({ name, isInAckPath, why, since, membership }) => {
    // Writes do not wait for a bucket that is leaving or has left the quorum, so its failures are not a problem.
    if (membership === "leaving" || membership === "left") return []
    if (isInAckPath && membership === "joining") {
      return [
        problem("bucket", name, "is not in the quorum yet: it joins when all agents have the topology that declares it")
      ]
    }
    if (!isInAckPath) return [problem("bucket", name, "does not accept writes", { why, since })]
    const away = reports.flatMap((reporter) =>
      reporter.report.buckets
        .filter((bucket) => bucket.name === name && !bucket.takesWrites)
        .map((bucket) => ({ agent: reporter.name, why: bucket.why ?? null }))
    )
    return away.map(({ agent, why: itsWhy }) =>
      problem("bucket", name, `does not accept writes from ${agent}`, { why: itsWhy })
    )
  })

const TEXTS = {
  "not-ready": "cannot serve clients",
  fenced: "is fenced: its clients are redirected to other agents",
  silent: "does not respond"
} as const

/** An agent that has left is not reported as a problem, because it is normal for agents to join and leave. */
const agentProblems = ({ agents }: Pick<RegionStatus, "agents">): ReadonlyArray<StatusProblem> =>
  agents.flatMap(({ name, state, why, since }) =>
    state in TEXTS ? [problem("agent", name, TEXTS[state as keyof typeof TEXTS], { why, since })] : []
  )

/** An agent group that has no agents left is not a problem, because that is how an agent group is removed. */
const agentGroupProblems = ({ agentGroups, regions }: Known): ReadonlyArray<StatusProblem> => {
  const note = (text: string, why: string): StatusProblem => problem("note", "", text, { why })
  const isAlone = agentGroups.length > 0 && !regions.some(({ agents }) => agents.some(isLive))
  const mixed = agentGroups.filter(
    ({ isReadOnly, agents }) => !isReadOnly && agents.some((agent) => agent.isReadOnly && agent.state !== "gone")
  )
  return [
    ...(isAlone ? [note("only agent groups are running", "writes and consumer groups need a production agent")] : []),
    ...mixed.map(({ name }) =>
      note(`only some agents of agent group ${name} are read-only`, "start all of them with --read-only, or none")
    )
  ]
}

const copyProblems = ({ buckets, reports }: Known): ReadonlyArray<StatusProblem> =>
  buckets.flatMap(({ name, isInAckPath, missingCopies, oldestMissingCopy: since, isFilling, membership }) => {
    if (membership === "leaving" || membership === "left") return []
    if (isFilling) {
      const outlook = isInAckPath ? "it is being filled" : "it will be filled when it accepts writes"
      return [problem("copies", name, `is new, came back empty or was replaced: ${outlook}`, { since })]
    }
    if (missingCopies === 0) return []
    const text = `lacks ${missingCopies === 1 ? "1 copy" : `${missingCopies} copies`}`
    const seen = reports.flatMap(({ report }) => report.buckets.filter((bucket) => bucket.name === name))
    const lost = seen.reduce((sum, { copiesLost = 0 }) => sum + copiesLost, 0)
    const outlook = isInAckPath ? "; repair is in progress" : " until it is back"
    return [problem("copies", name, text + (lost > 0 ? `, of which ${lost} cannot be repaired` : outlook), { since })]
  })

const noteProblems = ({ reports }: Known): ReadonlyArray<StatusProblem> =>
  [...new Set(reports.flatMap(({ report }) => report.notes))].map((text) => problem("note", "", text))
