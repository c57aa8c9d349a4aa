/**
 * Lists the problems of a cluster, most severe first [pure]. The agents of a failed region are not listed individually.
 */
import { type Reporter } from "#regions/agent-report.ts"
import { topicsText } from "#regions/pinned-topics.ts"
import { type TopicFacts } from "./log-facts.ts"
import { type Overview, type RegionStatus, type StatusProblem, isLive } from "./overview.ts"
import { patroniProblems } from "./patroni-problems.ts"
import { type Prospect } from "./region-loss.ts"
import { CHECK_BUCKETS, CHECK_DATABASE, NOTE_REMEDIES, remedy, RESTORE_OBJECTS } from "./remedies.ts"
import { settingProblems, topologyProblems } from "./topology-problems.ts"
import { downSince, isEvacuated, pinnedWarning, problem } from "./words.ts"

interface Known extends Pick<Overview, "regions" | "agentGroups" | "roles" | "buckets" | "database"> {
  readonly now: Prospect
  readonly reports: ReadonlyArray<Reporter>
  readonly topics: ReadonlyArray<TopicFacts>
  readonly ofTopics: ReadonlyArray<StatusProblem>
}

export const problemsOf = (known: Known): ReadonlyArray<StatusProblem> => {
  const drained = known.regions.filter(({ isDrained }) => isDrained)
  const lost = known.regions.filter(
    ({ agents, isDrained, isBucketsOnly }) => !isDrained && isBucketsOnly !== true && !agents.some(isLive)
  )
  const lostNames = new Set([...lost, ...drained].map(({ name }) => name))
  // Writes do not wait for a bucket that is leaving or has left the quorum, so its failures are not a problem.
  const inUse = { ...known, buckets: known.buckets.filter((bucket) => !isEvacuated(bucket)) }
  return [
    ...writeProblems(inUse),
    ...databaseProblems(known),
    ...lost.map(lostRegion),
    ...unservedRegions(known).filter(({ name }) => !lostNames.has(name)),
    ...drained.map((region) => drainedRegion(known, region)),
    ...known.ofTopics,
    ...survivalProblems(known),
    ...standbyProblems(known),
    ...patroniProblems(known.reports),
    ...bucketProblems(inUse),
    ...known.regions.filter(({ name }) => !lostNames.has(name)).flatMap(agentProblems),
    ...known.agentGroups.flatMap(({ agents }) =>
      agentProblems({ agents: agents.filter(({ region }) => !lostNames.has(region)) })
    ),
    ...agentGroupProblems(known),
    ...topologyProblems(known.reports),
    ...settingProblems(known.reports),
    ...copyProblems(inUse),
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

const writeProblems = ({ now: { writes }, database, buckets }: Known): ReadonlyArray<StatusProblem> => {
  if (writes.goOn || !database.isAnswering) return []
  const isDatabaseWell = database.isCommitting && database.fullWhy === null
  const fix = isDatabaseWell && buckets.some(({ isInAckPath }) => !isInAckPath) ? FIX_BUCKET : FIX_DATABASE
  return [problem("writes", "", "producers cannot write", fix, { why: writes.why })]
}

const FIX_BUCKET = remedy("bucket", CHECK_BUCKETS)
const FIX_DATABASE = remedy("database", `${CHECK_DATABASE} Do not restart the agents.`)
const FIX_SURVIVAL = remedy("survival", CHECK_DATABASE)

const databaseProblems = ({ database }: Known): ReadonlyArray<StatusProblem> => {
  const { isAnswering, fullWhy, since, standby } = database
  const failure = (text: string, fix = FIX_DATABASE, why = standby === "synchronous" ? STANDBYS_DOWN : null) => [
    problem("database", "", `the metadata database ${text}`, fix, { since, why })
  ]
  if (!isAnswering) return failure("does not respond, so writes have stopped")
  if (fullWhy !== null) return failure("is out of disk space", remedy("database", ADD_SPACE), fullWhy)
  return database.isCommitting === false ? failure("responds, but completes no commit") : []
}

const STANDBYS_DOWN = "its synchronous standbys may be down"
const ADD_SPACE = "Enlarge its disk, or free some space. Agents resume by themselves."

const STANDBY_TEXTS = {
  missing: "PostgreSQL has no synchronous standby that is known to be in another region, so agents refuse writes",
  unknown: "it is not known whether PostgreSQL has a synchronous standby"
} as const

const standbyProblems = ({ database: { isAnswering, standby } }: Known): ReadonlyArray<StatusProblem> =>
  isAnswering && (standby === "missing" || standby === "unknown")
    ? [problem("database", "", STANDBY_TEXTS[standby], FIX_SURVIVAL)]
    : []

const SURVIVAL_TEXTS = {
  zone: "the metadata database does not survive the loss of its primary region",
  none: "the metadata database is not configured to survive a region failure",
  unknown: "the survival goal of the metadata database is unknown"
} as const

const survivalProblems = ({ database: { isAnswering, survival } }: Known): ReadonlyArray<StatusProblem> =>
  isAnswering && survival?.isRegionGoalExpected === true && survival.goal !== "region"
    ? [problem("database", "", SURVIVAL_TEXTS[survival.goal], FIX_SURVIVAL, { why: survival.why })]
    : []

const drainedRegion = ({ buckets, topics }: Known, { name, isBucketsOnly }: RegionStatus): StatusProblem => {
  const states = buckets.filter(({ region }) => region === name).map(({ membership }) => membership)
  if (states.includes("leaving")) {
    const who = isBucketsOnly === true ? "the other regions" : "its clients are redirected to other regions, which"
    const wait = remedy("evacuate", `Keep it running. \`meridian region evacuate ${name}\` shows the progress.`)
    return problem("region", name, `is being evacuated: ${who} receive all its records`, wait)
  }
  const remove = remedy(
    "removeRegion",
    "Stop its agents, remove it from the topology file, and then delete its buckets."
  )
  if (states.includes("left"))
    return problem("region", name, "is evacuated: it can be switched off and removed from the topology", remove)
  const restore = remedy("drain", `After the maintenance, run \`meridian region restore ${name}\`.`)
  const pinned = topics.flatMap((topic) => (topic.placement === `local:${name}` ? topic.name : []))
  const why = pinned.length === 0 ? null : pinnedWarning(name, topicsText(pinned))
  return problem("region", name, "is drained: its clients are redirected to other regions", restore, { why })
}

const lostRegion = (region: RegionStatus): StatusProblem => {
  const { name } = region
  const advice = `Start an agent there: \`meridian agent --config topology.yaml --region ${name}\`. If the region is lost for good, evacuate it as the runbook describes.`
  return problem("region", name, "has no live agent", remedy("region", advice), { since: downSince(region) ?? null })
}

/** Clients notice only a missing role `serve`, so other missing roles do not make the cluster degraded. */
const unservedRegions = ({ roles }: Known): ReadonlyArray<StatusProblem> =>
  roles.missing.flatMap(({ role, region }) => {
    if (role !== "serve" || region === null) return []
    const start = remedy("roles", "Start an agent there with `--roles serve`.")
    return problem("region", region, "has no working agent with the role serve", start)
  })

const bucketProblems = ({ buckets, reports }: Known): ReadonlyArray<StatusProblem> =>
  buckets.flatMap(({ name, isInAckPath, why, since, membership }) => {
    if (!isInAckPath) return problem("bucket", name, "does not accept writes", FIX_BUCKET, { why, since })
    if (membership === "joining") {
      const distribute = remedy("addRegion", "Give all agents the topology file that declares it.")
      return problem("bucket", name, "is not in the quorum yet", distribute)
    }
    return reports.flatMap(({ name: agent, report }) => {
      const seen = report.buckets.find((bucket) => bucket.name === name && !bucket.takesWrites)
      const text = `does not accept writes from ${agent}`
      return seen === undefined ? [] : problem("bucket", name, text, FIX_BUCKET, { why: seen.why ?? null })
    })
  })

const FIX_NETWORK = remedy("agent", "Check its access to the database and the buckets. A restart does not help.")

const AGENT_PROBLEMS = {
  "not-ready": ["cannot serve clients", FIX_NETWORK],
  fenced: ["is fenced: its clients are redirected to other agents", FIX_NETWORK],
  silent: ["does not respond", remedy("agent", "Check its process and its peer port, or start a replacement.")]
} as const

/** An agent that has left is not reported as a problem, because it is normal for agents to join and leave. */
const agentProblems = ({ agents }: Pick<RegionStatus, "agents">): ReadonlyArray<StatusProblem> =>
  agents.flatMap(({ name, state, why, since }) => {
    if (!(state in AGENT_PROBLEMS)) return []
    const [text, fix] = AGENT_PROBLEMS[state as keyof typeof AGENT_PROBLEMS]
    return problem("agent", name, text, fix, { why, since })
  })

/** An agent group that has no agents left is not a problem, because that is how an agent group is removed. */
const agentGroupProblems = ({ agentGroups, regions }: Known): ReadonlyArray<StatusProblem> => {
  const start = remedy("agent", "Start an agent without `--group`. Writes and consumer groups need one.")
  const align = remedy("agentGroups", "Start all of them with `--read-only`, or none.")
  const isAlone = agentGroups.length > 0 && !regions.some(({ agents }) => agents.some(isLive))
  const mixed = agentGroups.filter(
    ({ isReadOnly, agents }) => !isReadOnly && agents.some((agent) => agent.isReadOnly && agent.state !== "gone")
  )
  return [
    ...(isAlone ? [problem("note", "", "only agent groups are running", start)] : []),
    ...mixed.map(({ name }) => problem("note", "", `only some agents of agent group ${name} are read-only`, align))
  ]
}

const copyProblems = ({ buckets, reports }: Known): ReadonlyArray<StatusProblem> =>
  buckets.flatMap(({ name, isInAckPath, missingCopies, oldestMissingCopy: since, isFilling }) => {
    const wait = isInAckPath
      ? remedy(
          "repair",
          "Agents copy the segments by themselves. `meridian scrub --config topology.yaml` copies all of them now."
        )
      : remedy("repair", "Bring the bucket back. Agents then copy the segments by themselves.")
    if (isFilling) {
      const outlook = isInAckPath ? "it is being filled" : "it will be filled when it accepts writes"
      return problem("copies", name, `is new, came back empty or was replaced: ${outlook}`, wait, { since })
    }
    if (missingCopies === 0) return []
    const text = `lacks ${missingCopies === 1 ? "1 copy" : `${missingCopies} copies`}`
    const seen = reports.flatMap(({ report }) => report.buckets.filter((bucket) => bucket.name === name))
    const lost = seen.reduce((sum, { copiesLost = 0 }) => sum + copiesLost, 0)
    const outlook = isInAckPath ? "; repair is in progress" : " until it is back"
    if (lost === 0) return problem("copies", name, text + outlook, wait, { since })
    return problem("copies", name, `${text}, of which ${lost} cannot be repaired`, RESTORE_OBJECTS, { since })
  })

/** An agent of another version may report a note without a subject that this version knows. */
const noteProblems = ({ reports }: Known): ReadonlyArray<StatusProblem> =>
  [...new Set(reports.flatMap(({ report }) => report.notes))].map((text) => {
    const [, fix = remedy("upgrade", "An agent of another version reports this. Finish the upgrade to get advice.")] =
      Object.entries(NOTE_REMEDIES).find(([subject]) =>
        reports.some(({ report }) => report.notesBySubject?.[subject]?.includes(text))
      ) ?? []
    return problem("note", "", text, fix)
  })
