/**
 * Fences an agent that is running but cannot work while other agents can. An agent cannot work if its writes do not
 * reach enough buckets, or if the database does not complete its reads and writes.
 *
 * A fenced agent lets its membership expire (membership.ts), so that agents of any version stop listing it. If it is
 * the sequencer, it hands the log over (core/log/sequencer/failover-watch.ts). It responds to produce and fetch
 * requests with NOT_LEADER_OR_FOLLOWER, so that clients refresh their metadata.
 *
 * The other agents of its region take over its clients. If none of those agents can work either, the agents of other
 * regions take over, provided that the clients know their addresses. If no agent can work, fencing would not help, so
 * the agent is not fenced. A fenced agent rejoins the cluster when it can work again. Each time that it is fenced again
 * soon afterwards, it waits longer before it rejoins.
 *
 * The agents of a drained region (drained-regions.ts) are fenced in the same way, although they can work.
 *
 * No other region can take over the topics that are pinned to this region. So an agent that has sent its clients to
 * other regions keeps serving those topics, for as long as it reaches the log and the region's own buckets.
 */
import { Effect, Layer } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { LogCheck } from "#core/log/log-check.ts"
import { hasRole } from "#core/model/agent-profile.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { limits } from "#core/model/limits.ts"
import { localSetOf } from "#core/model/topic-placement.ts"
import { canAnyWork, canWork, findWorkingAgents } from "#core/peer/peer-work-check.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { ClusterView } from "#core/ports/cluster-view.ts"
import { DatabaseOutage } from "#core/ports/database-outage.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { WriteCheck } from "#core/ports/write-check.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type EventName, logEvent } from "#core/telemetry/log-events.ts"
import { drainedRegions } from "./drained-regions.ts"
import { regionLimits } from "./limits.ts"
import { Membership } from "./membership.ts"
import { followPinnedRegions } from "./pinned-topics.ts"

/** The fencing state of one agent [pure]. */
export interface Fencing {
  readonly isFenced: boolean
  readonly changedAtMs: number
  /** How many times in quick succession the agent has been fenced. */
  readonly times: number
  readonly isWorking: boolean
  /** The time at which `isWorking` last changed. */
  readonly sinceMs: number
  /** The last time at which this agent knew that no other agent could work. */
  readonly aloneAtMs: number
}

export const unfenced = (nowMs: number): Fencing => ({
  isFenced: false,
  changedAtMs: nowMs,
  times: 0,
  isWorking: true,
  sinceMs: nowMs,
  aloneAtMs: -Infinity
})

export const observed = (before: Fencing, isWorking: boolean, nowMs: number): Fencing =>
  before.isWorking === isWorking ? before : { ...before, isWorking, sinceMs: nowMs }

/**
 * Returns the agent's next step. `leave` means that the agent should be fenced if another agent can work. The result
 * stays `leave` after the agent is fenced, so that it keeps checking whether another agent can work.
 */
export const intentOf = (
  { isFenced, times, isWorking, sinceMs }: Fencing,
  nowMs: number
): "none" | "leave" | "return" => {
  const lastedMs = nowMs - sinceMs
  if (!isWorking) return lastedMs >= regionLimits.fenceAfterMs ? "leave" : "none"
  const waitMs = pauseAfter(times, { firstMs: regionLimits.unfenceAfterMs, maxMs: regionLimits.unfenceAfterMaxMs })
  return isFenced && lastedMs >= waitMs ? "return" : "none"
}

/**
 * Records that the agent was fenced or unfenced. A drain does not increase `times`, because it is an operator's
 * decision and says nothing about the agent's health.
 */
export const changed = (
  before: Fencing,
  isFenced: boolean,
  nowMs: number,
  why: "fault" | "drained" = "fault"
): Fencing => {
  if (why === "drained") return { ...before, isFenced }
  const isNew = nowMs - before.changedAtMs >= regionLimits.fenceForgottenMs
  const times = isFenced ? (isNew ? 1 : before.times + 1) : before.times
  return { ...before, isFenced, changedAtMs: nowMs, times }
}

/**
 * Returns false for `fenceAfterOutageMs` after an outage of all agents. During that time this agent is not fenced,
 * because it may be about to recover like the other agents.
 */
export const isOutageOver = ({ aloneAtMs }: Fencing, nowMs: number): boolean =>
  nowMs - aloneAtMs >= regionLimits.fenceAfterOutageMs

export const layer: Layer.Layer<
  never,
  never,
  Membership | PeerDirectory | PeerLinks | ClusterView | WriteCheck | CommitLog | LogCheck
> = Layer.effectDiscard(Effect.suspend(() => Effect.andThen(servePinnedTopics, startWatching)))

const servePinnedTopics = Effect.gen(function* () {
  const { self, servePinnedWhile } = yield* Membership
  const { isWritable } = yield* WriteCheck
  const { silentMs } = yield* LogCheck
  const pinnedRegions = followPinnedRegions((yield* CommitLog).state)
  servePinnedWhile(
    () =>
      pinnedRegions().includes(self.region) &&
      silentMs() < regionLimits.logSilentMs &&
      isWritable(localSetOf(self.region))
  )
})

/** Where the agents that can take over this agent's clients are: in its own region, in other regions, or nowhere. */
type Helpers = "region" | "elsewhere" | "nobody"

/** Where this agent redirects its clients, and why. `nobody` means that the clients stay with this agent. */
type Sent = Helpers | "drained"

const EVENTS: Readonly<Record<Sent, EventName>> = {
  region: "agent.fenced",
  elsewhere: "region.fenced",
  drained: "region.drained",
  nobody: "agent.unfenced_as_last_resort"
}

/** `helpers` finds out where other agents can work. `silentRegions` returns the regions in which its last search found none. */
const makeHelperSearch = Effect.gen(function* () {
  const { self, members } = yield* PeerDirectory
  const cluster = yield* ClusterView
  const links = yield* PeerLinks
  const log = yield* CommitLog
  let turn = 0
  let silent: ReadonlySet<string> = new Set()
  const helpers = Effect.fnUntraced(function* (isDrained: boolean): Effect.fn.Return<Helpers> {
    turn += 1
    const others = members().filter(({ session }) => session !== self.session)
    const near = others.filter(({ region }) => region === self.region)
    if (!isDrained && (yield* canAnyWork(links, near, turn))) return "region"
    // Any agent can take over the work of an agent that has no clients to redirect.
    const hasClients = hasRole(self, "serve")
    const reached = new Set(hasClients ? cluster.agentsFor(self.region) : others.map(({ nodeId }) => nodeId))
    // A failing agent may send its clients to a drained region. A drained agent must not send them to another drained
    // region.
    const drained = isDrained ? drainedRegions(log.state) : new Set<string>()
    const far = others.filter(
      ({ region, nodeId }) => region !== self.region && reached.has(nodeId) && !drained.has(region)
    )
    const { asked, able } = yield* findWorkingAgents(links, far, { turn, othersMs: regionLimits.regionResponsesMs })
    const responding = new Set([...able].map(({ region }) => region))
    const found = new Set(asked.map(({ region }) => region).filter((region) => !responding.has(region)))
    // Keep the same `silent` set while its contents are unchanged, because a new object causes the broker lists for
    // clients to be recomputed.
    if (found.symmetricDifference(silent).size > 0) silent = found
    return able.size > 0 ? "elsewhere" : "nobody"
  })
  return { helpers, silentRegions: (): ReadonlySet<string> => silent }
})

const startWatching = Effect.gen(function* () {
  const { self, setFenced } = yield* Membership
  const { writeOverdueMs } = yield* PeerDirectory
  const writes = yield* WriteCheck
  const log = yield* CommitLog
  const { silentMs } = yield* LogCheck
  const outage = yield* DatabaseOutage
  const { helpers, silentRegions } = yield* makeHelperSearch
  let state = unfenced(yield* monotonicMs)
  let sent = "nobody" as Sent
  /** The number of consecutive checks in which no other agent could work. A single check may fail by chance. */
  let checksAlone = 0
  const lead = (): void => {
    if (sent === "nobody") setFenced("no")
    else if (sent === "region") setFenced("agent")
    else setFenced("region", silentRegions())
  }
  const send = Effect.fnUntraced(function* (to: Sent, event: EventName) {
    const isFenced = to !== "nobody"
    const why = to === "drained" || sent === "drained" ? "drained" : "fault"
    if (isFenced !== state.isFenced) state = changed(state, isFenced, yield* monotonicMs, why)
    sent = to
    lead()
    yield* logEvent(event)
  })
  const check = Effect.gen(function* () {
    const nowMs = yield* monotonicMs
    const isLogResponding = Math.max(silentMs(), writeOverdueMs()) < regionLimits.logSilentMs
    state = observed(state, writes.isWriting() && isLogResponding, nowMs)
    // A short outage can end while this agent makes its first check of the others, which would then find them working.
    if (outage.isConfirmed()) state = { ...state, aloneAtMs: nowMs }
    const isDrained = drainedRegions(log.state).has(self.region)
    const intent = isDrained ? "leave" : intentOf(state, nowMs)
    if (intent === "return") yield* send("nobody", sent === "drained" ? "region.undrained" : "agent.unfenced")
    if (intent === "leave") {
      // Check again whether this agent can work, because its last check may be older than the other agents' responses.
      // Otherwise it could be fenced at the very moment when an outage of all agents ends.
      const [found, isWorking] = yield* Effect.all([helpers(isDrained), canWork(writes, log, { writeOverdueMs })], {
        concurrency: 2
      })
      const to = isDrained && found !== "nobody" ? "drained" : found
      if (found === "nobody") state = { ...state, aloneAtMs: yield* monotonicMs }
      const mustLeave = isDrained || (!isWorking && isOutageOver(state, yield* monotonicMs))
      if (to !== "nobody" && to !== sent && mustLeave) yield* send(to, EVENTS[to])
      else if (to !== "nobody") lead()
      checksAlone = found === "nobody" ? checksAlone + 1 : 0
      if (state.isFenced && checksAlone >= 2) yield* send("nobody", EVENTS.nobody)
    }
  })
  // Check more often if no other agent seems to work, because this agent may have to serve clients again soon.
  const pauseMs = (): number =>
    state.isFenced && checksAlone === 0 ? regionLimits.fencedCheckMs : limits.writeCheckIntervalMs
  yield* startBackgroundTask({ work: check, pauseMs })
})
