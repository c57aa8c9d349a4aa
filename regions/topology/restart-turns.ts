/**
 * Queries the other agents to find out which agent restarts next (restart-order.ts). An agent that is still starting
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
import { regionLimits } from "../limits.ts"
import { topologyLimits } from "./limits.ts"
import { type Condition, RestartTurn } from "./restart-order.ts"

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
    const look = (agent: AgentRecord): Effect.Effect<void> =>
      Effect.gen(function* () {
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
        yield* Effect.forEach(
          others.filter(({ name }) => name === known.name),
          look
        )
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
