/**
 * Queries the other agents to find out which agent restarts next (`RestartTurn`). An agent that is still starting
 * may restart without waiting.
 */
import { Effect } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { requestReport } from "#core/peer/peer-report.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { drainedRegions } from "#regions/drained-regions.ts"
import { decodeReport } from "#regions/agent-report.ts"
import { hasRole } from "#core/model/agent-profile.ts"
import { regionLimits } from "../limits.ts"
import { topologyLimits } from "./limits.ts"

export class RestartTurns {
  #ask: Effect.Effect<boolean> | undefined

  /**
   * Whether it is this agent's turn to restart. `waitingSinceMs` is the time at which it started to report that it is
   * waiting.
   */
  readonly isMine = (waitingSinceMs: number): Effect.Effect<boolean> =>
    Effect.flatMap(monotonicMs, (nowMs) => {
      if (this.#ask === undefined) return Effect.succeed(true)
      // Two agents that start to wait at the same time need time to see each other.
      return nowMs - waitingSinceMs < topologyLimits.topologySettleMs ? Effect.succeed(false) : this.#ask
    })

  /** Observes the running agent until the scope closes. */
  readonly attach = Effect.fnUntraced(function* (this: RestartTurns, notReady: () => ReadonlyArray<string>) {
    const turn = new RestartTurn()
    const { self, members } = yield* PeerDirectory
    const links = yield* PeerLinks
    const { state } = yield* CommitLog
    /** The agents of a drained region have no clients, so other agents do not wait for them to become ready. */
    const conditionOf = (region: string, serves: boolean, waits = false): Condition =>
      serves || drainedRegions(state).has(region) ? (waits ? "waits" : "works") : "away"
    const observe = Effect.map(monotonicMs, (nowMs) => turn.observe(members(), nowMs))
    yield* startBackgroundTask({ work: observe, pauseMs: topologyLimits.topologyObserveMs })
    const look = Effect.fnUntraced(function* (agent: AgentRecord) {
      const { serves, waits } = yield* queryRestartState(links, agent)
      turn.note(agent.name, conditionOf(agent.region, serves, waits), yield* monotonicMs)
    })
    const before = Effect.map(monotonicMs, (nowMs) => turn.before(self.nodeId, nowMs))
    const ask = Effect.gen(function* () {
      yield* observe
      turn.note(self.name, conditionOf(self.region, notReady().length === 0), yield* monotonicMs)
      const others = members().filter(({ name }) => name !== self.name)
      const known = yield* before
      if (known !== undefined) {
        // First query only the agent that this agent was last waiting for. That saves requests, because many agents are
        // waiting, most of them for a long time.
        const awaited = others.find(({ name }) => name === known.name)
        if (awaited !== undefined) yield* look(awaited)
        if ((yield* before) !== undefined) return false
      }
      yield* Effect.forEach(others, look, { concurrency: topologyLimits.topologyRequestsAtOnce, discard: true })
      return (yield* before) === undefined
    })
    yield* Effect.acquireRelease(
      Effect.sync(() => (this.#ask = ask)),
      () => Effect.sync(() => (this.#ask = undefined))
    )
  })
}

interface RestartState {
  readonly serves: boolean
  readonly waits?: boolean
}

/** Queries whether an agent serves clients and whether it is waiting to restart. */
const queryRestartState = (links: PeerLinks["Service"], agent: AgentRecord): Effect.Effect<RestartState> =>
  Effect.map(requestReport(links, agent, regionLimits.reportWaitMs), (response) => {
    if (response.kind !== "report" || response.report.length === 0) return { serves: false }
    const report = decodeReport(response.report)
    if (report === undefined) return { serves: true }
    return { serves: report.notReady.length === 0, waits: report.topology?.waiting === true }
  })

/** The state that an agent reports. `away` means that it cannot serve clients at the moment. */
type Condition = "works" | "waits" | "away"

interface Sighting {
  readonly agent: AgentRecord
  readonly condition: Condition | "gone"
  readonly sinceMs: number
  /** The time at which the agent first failed. It is reset only after the agent has worked again for a long time. */
  readonly troubledSinceMs: number
}

/**
 * Decides which agent restarts next after all agents have read a new topology.
 *
 * There is no coordinator. Each agent reports that it is waiting, and reads the reports of the other agents. The
 * waiting agent with the lowest node id restarts once all other agents have been up for `topologySettleMs`. An agent
 * that has been failing for `topologyTurnMs` no longer delays the other agents. Two agents are unlikely to restart at
 * once, and clients can tolerate it if they do.
 */
export class RestartTurn {
  readonly #seen = new Map<string, Sighting>()
  #isFirstLook = true

  /**
   * Records the current members. It must be called periodically, so that agents that left before the topology file
   * changed are known too.
   */
  observe(members: ReadonlyArray<AgentRecord>, nowMs: number): void {
    const present = new Set(members.map(({ name }) => name))
    for (const [name, { condition, sinceMs }] of this.#seen) {
      if (present.has(name)) continue
      if (condition !== "gone") this.#change(name, "gone", nowMs)
      else if (nowMs - sinceMs >= topologyLimits.topologyTurnMs) this.#seen.delete(name)
    }
    for (const agent of members) {
      const known = this.#seen.get(agent.name)
      if (known === undefined) {
        // Agents that were already running when this one started have not just restarted.
        const sinceMs = this.#isFirstLook ? -Infinity : nowMs
        this.#seen.set(agent.name, { agent, condition: "works", sinceMs, troubledSinceMs: sinceMs })
        continue
      }
      this.#seen.set(agent.name, { ...known, agent })
      const isRestarted = known.agent.session !== agent.session
      if (isRestarted) this.#change(agent.name, "gone", nowMs)
      if (isRestarted || known.condition === "gone") this.#change(agent.name, "works", nowMs)
    }
    this.#isFirstLook = false
  }

  /** Records the state that a member has reported. */
  note(name: string, condition: Condition, nowMs: number): void {
    const known = this.#seen.get(name)
    if (known !== undefined && known.condition !== "gone") this.#change(name, condition, nowMs)
  }

  /** Returns an agent that this agent must wait for, or undefined if this agent may restart now. */
  before(nodeId: number, nowMs: number): AgentRecord | undefined {
    return [...this.#seen.values()].find((sighting) => this.#isBefore(sighting, nodeId, nowMs))?.agent
  }

  #isBefore({ agent, condition, sinceMs, troubledSinceMs }: Sighting, nodeId: number, nowMs: number): boolean {
    if (condition === "waits") return agent.nodeId < nodeId
    if (nowMs - troubledSinceMs >= topologyLimits.topologyTurnMs) return false
    return condition !== "works" || nowMs - sinceMs < this.#settleMs(agent)
  }

  /**
   * Returns how long an agent must have been up before the next agent may restart. The wait is longer for a region's
   * only serving agent, because its clients must return to it before the next restart redirects more clients.
   */
  #settleMs({ name, region }: AgentRecord): number {
    const serving = [...this.#seen.values()].filter(({ agent }) => agent.region === region && hasRole(agent, "serve"))
    const isOnlyOne = serving.length === 1 && serving[0]!.agent.name === name
    return topologyLimits.topologySettleMs + (isOnlyOne ? regionLimits.clientsHomeAfterMs : 0)
  }

  #change(name: string, condition: Sighting["condition"], nowMs: number): void {
    const known = this.#seen.get(name)!
    if (known.condition === condition) return
    const isNew = known.condition === "waits" || nowMs - known.sinceMs >= topologyLimits.topologyTurnMs
    const troubledSinceMs = isNew && (condition === "away" || condition === "gone") ? nowMs : known.troubledSinceMs
    this.#seen.set(name, { ...known, condition, sinceMs: nowMs, troubledSinceMs })
  }
}
