/**
 * Asks other agents whether they can do their work, meaning that their writes reach enough buckets and they can reach
 * the log.
 */
import { Deferred, Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { type WriteCheck } from "#core/ports/write-check.ts"
import { PeerWriteCheck } from "./api/10006-peer-write-check.ts"
import { peerLimits } from "./limits.ts"
import { type PeerLinks } from "./peer-links.ts"
import { type PeerHandlers } from "./peer-session.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"

interface WorkCheckResult {
  readonly asked: ReadonlyArray<AgentRecord>
  readonly able: ReadonlySet<AgentRecord>
}

/**
 * Returns the agents that can do their work. Once one agent has confirmed that it can, the function waits only
 * `othersMs` for the other agents, because one of them may hang. If there are many agents, only some are queried.
 * The caller increments `turn` to query different agents next time.
 */
export const findWorkingAgents = Effect.fnUntraced(function* (
  links: PeerLinks["Service"],
  agents: ReadonlyArray<AgentRecord>,
  { turn, othersMs }: { readonly turn: number; readonly othersMs: number }
): Effect.fn.Return<WorkCheckResult> {
  const asked = chosen(agents, turn)
  const able = new Set<AgentRecord>()
  const isFound = yield* Deferred.make<void>()
  const ask = Effect.fnUntraced(function* (agent: AgentRecord) {
    const link = links.link(agent, "groups")
    const { isWriting } = yield* link.request(PeerWriteCheck, {}, { timeoutMs: peerLimits.writeCheckTimeoutMs })
    if (!isWriting) return
    able.add(agent)
    yield* Deferred.succeed(isFound, undefined)
  })
  yield* Effect.raceFirst(
    Effect.forEach(asked, (agent) => Effect.ignore(ask(agent)), { concurrency: "unbounded", discard: true }),
    Effect.andThen(Deferred.await(isFound), othersMs === 0 ? Effect.void : Effect.sleep(othersMs))
  )
  return { asked, able }
})

/** Returns whether any of the agents can do its work. */
export const canAnyWork = (
  links: PeerLinks["Service"],
  agents: ReadonlyArray<AgentRecord>,
  turn: number
): Effect.Effect<boolean> =>
  Effect.map(findWorkingAgents(links, agents, { turn, othersMs: 0 }), ({ able }) => able.size > 0)

/** Selects agents round-robin across regions, because a failure often affects a whole region. */
const chosen = (agents: ReadonlyArray<AgentRecord>, turn: number): ReadonlyArray<AgentRecord> => {
  const most = peerLimits.writeCheckRequestsMax
  if (agents.length <= most) return agents
  const regions = [...Map.groupBy(agents, ({ region }) => region).values()]
  const few = new Set<AgentRecord>()
  for (let place = turn * most; place < (turn + 1) * most; place++) {
    const there = regions[place % regions.length]!
    few.add(there[Math.floor(place / regions.length) % there.length]!)
  }
  return [...few]
}

/**
 * Checks now, concurrently, whether this agent can write to the buckets and reach the log. The log must respond within
 * `logMs`. That query is only a read, so the agent's writes to the database must not be overdue either.
 */
export const canWork = (
  { ask }: WriteCheck["Service"],
  { ownBarrier }: Pick<CommitLog["Service"], "ownBarrier">,
  { writeOverdueMs }: Pick<PeerDirectory["Service"], "writeOverdueMs">,
  logMs: number = peerLimits.logResponseMs
) => {
  const logResponds = ownBarrier.pipe(
    Effect.timeoutOption(logMs),
    Effect.match({ onSuccess: ({ _tag }) => _tag === "Some", onFailure: () => false })
  )
  return Effect.map(
    Effect.all([ask, logResponds], { concurrency: 2 }),
    ([isWriting, isLogReachable]) => isWriting && isLogReachable && writeOverdueMs() < peerLimits.logResponseMs
  )
}

export const makeWorkCheckHandler =
  (
    writes: WriteCheck["Service"],
    log: CommitLog["Service"],
    directory: PeerDirectory["Service"]
  ): PeerHandlers["writeCheck"] =>
  () =>
    Effect.map(canWork(writes, log, directory, peerLimits.logPromptMs), (isWriting) => ({ isWriting }))
