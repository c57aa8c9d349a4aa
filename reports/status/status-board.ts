/**
 * Produces the cluster status on one agent, by requesting the reports of all other agents and combining them.
 *
 * The result is cached, so many open status pages cost no more than one. It is cached for longer in a large cluster, so
 * that an open page takes the same part of the agent's thread. An agent that does not respond within
 * `regionLimits.reportWaitMs` is shown as `silent`. Reports are requested only when a caller wants the status,
 * and from a silent member until it responds, so that the length of its silence is known.
 */
import { Clock, Effect, Fiber, FiberSet, type Scope } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { risksByRegion } from "#core/log/features/risks/segment-risks.ts"
import { findTopicsAtRisk } from "#core/log/features/risks/sole-copies.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { agentGroupOf, profileOf } from "#core/model/agent-profile.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { requestReport } from "#core/peer/peer-report.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type AgentReport, decodeReport } from "#regions/agent-report.ts"
import {
  type AgentFacts,
  type AgentResponse,
  assembleOverview,
  byName,
  isSilenceBrief,
  reportsOf,
  type StatusFacts
} from "./overview/assemble.ts"
import { regionLimits } from "#regions/limits.ts"
import { statusLimits } from "./limits.ts"
import { findUnmoved, logFacts } from "./overview/log-facts.ts"
import { withProblems } from "./overview/problems.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { makeMirrorFacts } from "#replication/mirror/plan/status-plans.ts"
import { movesOf } from "#replication/rewrite/move/move-progress.ts"
import { type ClusterStatus } from "./cluster-status.ts"
import { type Collector, type StatusSource } from "./collector.ts"

export interface StatusBoardOptions {
  readonly topology: Topology
  readonly ownReport: () => AgentReport
  readonly collectors: ReadonlyArray<Collector<object>>
}

interface Board extends StatusBoardOptions {
  readonly log: CommitLog["Service"]
  readonly directory: PeerDirectory["Service"]
  readonly links: PeerLinks["Service"]
  readonly mirrors: ReturnType<typeof makeMirrorFacts>
  readonly gone: GoneAgents
  /** The time since which an agent has not responded, by session. */
  readonly silentSinceMs: Map<string, number>
  /**
   * The sessions of agents that have left the cluster and have also stopped responding. A fenced agent is not in this
   * set: it has left the cluster, but still responds.
   */
  readonly dead: Set<string>
}

/** Returns an effect that produces the current status. */
export const makeStatusBoard = Effect.fnUntraced(function* (
  options: StatusBoardOptions
): Effect.fn.Return<Effect.Effect<ClusterStatus>, never, CommitLog | PeerDirectory | PeerLinks | Scope.Scope> {
  const board: Board = {
    ...options,
    log: yield* CommitLog,
    directory: yield* PeerDirectory,
    links: yield* PeerLinks,
    mirrors: makeMirrorFacts(yield* CommitLog),
    gone: new GoneAgents({ keptMs: statusLimits.statusGoneMs, countMax: statusLimits.statusGoneMax }),
    silentSinceMs: new Map(),
    dead: new Set()
  }
  const watch = Effect.flatMap(monotonicMs, (nowMs) => {
    const members = board.directory.allMembers()
    board.gone.observe(members, nowMs)
    const silent = members.filter(({ session }) => board.silentSinceMs.has(session))
    return Effect.forEach(silent, (agent) => queryAgent(board, agent), { ...AT_ONCE, discard: true })
  })
  yield* startBackgroundTask({ work: watch, pauseMs: statusLimits.statusSampleMs })
  const { statusCacheMs, statusCacheMsPerAgent } = statusLimits
  return yield* shared(collectStatus(board), () =>
    Math.max(statusCacheMs, statusCacheMsPerAgent * board.directory.allMembers().length)
  )
})

/**
 * Shares one execution of `compute` among all callers that arrive while it runs, or within `keptMs` afterwards. The
 * execution continues if the callers are interrupted.
 */
export const shared = Effect.fnUntraced(function* <A>(
  compute: Effect.Effect<A>,
  keptMs: () => number
): Effect.fn.Return<Effect.Effect<A>, never, Scope.Scope> {
  const run = yield* FiberSet.makeRuntime<never, A, never>()
  let latest: { readonly fiber: Fiber.Fiber<A>; completedAtMs: number } | undefined
  return Effect.flatMap(monotonicMs, (nowMs) => {
    if (latest === undefined || nowMs - latest.completedAtMs >= keptMs()) {
      // Record the completion time after a defect too. Otherwise the result would never expire, and later callers would
      // get that defect forever.
      const noted = Effect.onExit(compute, () =>
        Effect.map(monotonicMs, (atMs) => {
          started.completedAtMs = atMs
        })
      )
      const started = { fiber: run(Effect.yieldNow.pipe(Effect.andThen(noted))), completedAtMs: Infinity }
      latest = started
    }
    return Fiber.join(latest.fiber)
  })
})

const collectStatus = Effect.fnUntraced(function* (board: Board) {
  const { directory, topology, log } = board
  const { self } = directory
  const members = directory.allMembers()
  // Observe the members now. Otherwise an agent that has just left would be neither in `members` nor in `gone`.
  board.gone.observe(members, yield* monotonicMs)
  const asked = members.slice(0, regionLimits.reportingAgentsMax).filter(({ session }) => session !== self.session)
  const unasked = members.slice(regionLimits.reportingAgentsMax).map((agent) => factsOf(agent)({ kind: "unknown" }))
  const others = Effect.forEach(asked, (agent) => Effect.map(queryAgent(board, agent), factsOf(agent)), AT_ONCE)
  const [there, left] = yield* Effect.all([others, queryGoneAgents(board)], AT_ONCE)
  const facts = yield* inSlices(logFacts(log.state))
  forgetAbsent(board.silentSinceMs, [...members, ...board.gone.all.map(({ agent }) => agent)])
  const report = board.ownReport()
  const agents = [factsOf(self)({ kind: "report", report }), ...there, ...unasked, ...left].toSorted(byName)
  const mirrors = board.mirrors(reportsOf(agents))
  const gathered: StatusFacts = {
    nowMs: yield* Clock.currentTimeMillis,
    topology,
    self: { name: self.name, report },
    agents,
    holder: log.state.holder,
    log: facts,
    placement: {
      risks: risksByRegion(log.state, log.nowMs()),
      findTopicsAtRisk: (region) => findTopicsAtRisk(log.state, region).map(({ name }) => name),
      moves: movesOf(log.state),
      unmoved: findUnmoved(log.state),
      leasedRegions: directory.pinnedOnly().map(({ region }) => region),
      blockedForwarding: mirrors.blocked
    }
  }
  return yield* assembleStatus(gathered, { log, mirrorPlans: mirrors.plans }, board.collectors)
})

/** Assembles the overview, and adds the fields and problems of the sections. */
export const assembleStatus = Effect.fnUntraced(function* (
  facts: StatusFacts,
  parts: Pick<StatusSource, "log" | "mirrorPlans">,
  collectors: ReadonlyArray<Collector<object>>
): Effect.fn.Return<ClusterStatus> {
  const { nowMs, topology, agents } = facts
  const source: StatusSource = {
    ...assembleOverview(facts),
    ...parts,
    nowMs,
    topology,
    topics: facts.log.topics,
    members: agents.flatMap(({ name, response }) => (response.kind === "gone" ? [] : name)),
    reports: reportsOf(agents)
  }
  const sections = yield* Effect.forEach(collectors, ({ collect }) => {
    const collected = collect(source)
    return Effect.isEffect(collected) ? collected : Effect.succeed(collected)
  })
  const added = sections.flatMap(({ problems = [] }) => problems)
  const overview = withProblems(source.overview, added)
  return Object.assign({}, overview, ...sections, { problems: overview.problems })
})

const AT_ONCE = { concurrency: "unbounded" } as const

/**
 * Requests reports from the agents that have left the cluster. An agent that is down is not queried again, so that this
 * agent does not keep connecting to a process that has exited. A drained agent that responds late is queried again.
 */
const queryGoneAgents = Effect.fnUntraced(function* (board: Board) {
  const { gone, dead } = board
  const sessions = new Set<string>(gone.all.map(({ agent }) => agent.session))
  for (const session of dead) if (!sessions.has(session)) dead.delete(session)
  return yield* Effect.forEach(
    gone.all,
    Effect.fnUntraced(function* ({ agent, goneAtMs }) {
      const response = dead.has(agent.session) ? undefined : yield* queryAgent(board, agent)
      if (response?.kind === "report") return factsOf(agent)(response)
      if (response?.kind !== "silent" || !isSilenceBrief(response)) dead.add(agent.session)
      // Prefer the time at which the agent stopped responding, because its membership expired a little later.
      const sinceMs = board.silentSinceMs.get(agent.session) ?? goneAtMs
      const forMs = (yield* monotonicMs) - Math.min(sinceMs, goneAtMs)
      // A silence that was seen long before the departure proves nothing, because the agent may have recovered since.
      const hasFailed = sinceMs < goneAtMs && goneAtMs - sinceMs <= 2 * board.topology.settings.membershipTtlMs
      return factsOf(agent)({ kind: "gone", forMs, hasFailed })
    }),
    AT_ONCE
  )
})

const factsOf =
  ({ name, region, zone, host, port, session }: AgentRecord) =>
  (response: AgentResponse): AgentFacts => ({
    name,
    region,
    zone,
    host,
    port,
    roles: profileOf({ session }).roles,
    agentGroup: agentGroupOf({ session }),
    response
  })

const queryAgent = Effect.fnUntraced(function* (
  { links, silentSinceMs }: Board,
  agent: AgentRecord
): Effect.fn.Return<AgentResponse> {
  const response = yield* requestReport(links, agent, regionLimits.reportWaitMs)
  if (response.kind === "silent") {
    const nowMs = yield* monotonicMs
    const sinceMs = silentSinceMs.getOrInsert(agent.session, nowMs)
    return { ...response, forMs: nowMs - sinceMs }
  }
  silentSinceMs.delete(agent.session)
  if (response.report.length === 0) return { kind: "starting" }
  const report = decodeReport(response.report)
  return report === undefined ? { kind: "unknown" } : { kind: "report", report }
})

const forgetAbsent = (silentSinceMs: Map<string, number>, members: ReadonlyArray<AgentRecord>): void => {
  const present = new Set<string>(members.map(({ session }) => session))
  for (const session of silentSinceMs.keys()) if (!present.has(session)) silentSinceMs.delete(session)
}

interface GoneAgent {
  readonly agent: AgentRecord
  readonly goneAtMs: number
}

/** Remembers agents that have left the cluster. The database stops listing them immediately. */
export class GoneAgents {
  #members: ReadonlyArray<AgentRecord> = []
  #gone: ReadonlyArray<GoneAgent> = []
  readonly #keptMs: number
  readonly #countMax: number

  constructor(bounds: { readonly keptMs: number; readonly countMax: number }) {
    this.#keptMs = bounds.keptMs
    this.#countMax = bounds.countMax
  }

  /** The agents that have left, most recent first. */
  get all(): ReadonlyArray<GoneAgent> {
    return this.#gone
  }

  /** Must be called periodically with the current members. */
  observe(members: ReadonlyArray<AgentRecord>, nowMs: number): void {
    const present = new Set(members.map(({ name }) => name))
    const left = this.#members.filter(({ name }) => !present.has(name)).map((agent) => ({ agent, goneAtMs: nowMs }))
    this.#members = members
    // An agent that rejoins is removed from the list of departed agents, even if it is a new process or is in another
    // region.
    const before = this.#gone.filter(
      ({ agent, goneAtMs }) => !present.has(agent.name) && nowMs - goneAtMs < this.#keptMs
    )
    this.#gone = [...left, ...before].slice(0, this.#countMax)
  }
}
