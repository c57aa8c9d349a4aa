/**
 * Manages this agent's connections to other agents. There is one link (peer-link.ts) for each combination of agent
 * process and traffic class. There are also dedicated connections, called streams.
 *
 * A link is created on first use, and closes its connection when it is idle. The link is retired (closed permanently)
 * if two consecutive periodic checks do not find its agent among the members, or when the scope closes. The numbers of
 * links and streams are limited.
 *
 * Responses arrive in request order, so each traffic class has its own link. Small urgent requests (`log`) must not
 * wait behind megabytes from a bucket (`blocks`). Group requests may take minutes, so their responses may arrive in any
 * order (`groups`). Relayed PUTs carry whole segments, which must not delay anything else (`puts`).
 *
 * A stream is for requests that depend on each other and must fail together, so it is never reopened. Attempts to open
 * a stream have no backoff, so the caller must pace them.
 */
import { Clock, Context, Effect, FiberSet, Layer, type Scope } from "effect"
import { Connector } from "#core/ports/connector.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { peerLimits } from "./limits.ts"
import { connect, type PeerConnection, type TrafficClass } from "./peer-connection.ts"
import { type PeerError, refusal } from "./peer-error.ts"
import { type PeerIdentity } from "./peer-identity.ts"
import { type LinkContext, ManagedLink, type PeerAddress, type PeerLink } from "./peer-link.ts"
import { PeerSecurity } from "./peer-security.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { assert } from "#core/model/assert.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { byLabel } from "#core/telemetry/metrics/metric-spec.ts"

export { type TrafficClass } from "./peer-connection.ts"
export { type PeerAddress, type PeerLink } from "./peer-link.ts"

interface PeerLinksOptions {
  readonly self: PeerIdentity
  readonly clusterId: string
  readonly security?: PeerSecurity
  /** Returns the current members, and the agents that serve only pinned topics. It does no I/O. */
  readonly members: () => ReadonlyArray<Pick<PeerIdentity, "session">>
}

export class PeerLinks extends Context.Service<
  PeerLinks,
  {
    /** Returns the link for the given agent process and traffic class (by default `log`). The link connects on first use. */
    readonly link: (agent: PeerAddress, traffic?: TrafficClass) => PeerLink
    /** Opens a dedicated connection, which closes with the scope and is never reopened. */
    readonly openStream: (agent: PeerAddress) => Effect.Effect<PeerConnection, PeerError, Scope.Scope>
  }
>()("meridian/core/peer/PeerLinks") {
  static readonly layer = (options: PeerLinksOptions): Layer.Layer<PeerLinks, never, Connector | Metrics> =>
    Layer.effect(PeerLinks, make(options))
}

export const make = Effect.fnUntraced(function* (
  options: PeerLinksOptions
): Effect.fn.Return<PeerLinks["Service"], never, Connector | Metrics | Scope.Scope> {
  const { members, ...own } = options
  const connector = yield* Connector
  const metrics = yield* Metrics
  const fibers = yield* FiberSet.make<void>()
  const clock = yield* Clock.Clock
  const run = yield* FiberSet.runtime(fibers)<Connector>()
  const logged = new LogLimiter({ pauseMs: peerLimits.peerStableMs, keysMax: peerLimits.peerLinksMax })
  const mayLog: LinkContext["mayLog"] = (event, { session }) =>
    logged.admit(`${session} ${event}`, monotonicMsOf(clock)) !== undefined
  const connectTo = ({ name, session, peerHost: host, peerPort: port }: PeerAddress, traffic: TrafficClass) =>
    connect({ ...own, host, port, expected: { name, session }, traffic })
  const links = new Map<string, Entry>()
  yield* Effect.addFinalizer(() => Effect.sync(() => retireAll(links)))
  const sweep = Effect.sync(() => sweepLinks(links, members()))
  yield* startBackgroundTask({ work: sweep, pauseMs: peerLimits.peerLinkSweepMs })
  yield* metrics.observe("meridian_peer_links", () => countStates(links))
  let streams = 0
  return PeerLinks.of({
    link: (agent, traffic = "log") => {
      const key = `${agent.session}/${traffic}`
      const known = links.get(key)
      if (known !== undefined) return known.link
      const link = new ManagedLink(agent, { clock, run, mayLog, connect: (to) => connectTo(to, traffic) })
      if (links.size >= peerLimits.peerLinksMax) link.retire("Overloaded", `${links.size} links are already open`)
      else links.set(key, { link, sweepsAbsent: 0 })
      return link
    },
    openStream: Effect.fnUntraced(function* (agent) {
      if (streams >= peerLimits.peerStreamsMax)
        return yield* refusal(agent.name, "Overloaded", `${streams} streams are already open`)
      yield* Effect.acquireRelease(
        Effect.sync(() => streams++),
        () => Effect.sync(() => streams--)
      )
      return yield* Effect.provideService(connectTo(agent, "log"), Connector, connector)
    })
  })
})

interface Entry {
  readonly link: ManagedLink
  /** The number of consecutive sweeps that did not find the link's agent among the members. */
  sweepsAbsent: number
}

const sweepLinks = (links: Map<string, Entry>, members: ReturnType<PeerLinksOptions["members"]>): void => {
  const present = new Set(members.map(({ session }) => session))
  for (const [key, entry] of links) {
    entry.sweepsAbsent = present.has(entry.link.agent.session) ? 0 : entry.sweepsAbsent + 1
    entry.link.closeIdle()
    if (entry.sweepsAbsent < 2) continue
    links.delete(key)
    entry.link.retire("Closed", "the agent is no longer a member")
  }
}

const retireAll = (links: Map<string, Entry>): void => {
  for (const { link } of links.values()) link.retire("Closed", "this agent is stopping")
  links.clear()
}

const countStates = (links: Map<string, Entry>) => {
  const counts = { connected: 0, connecting: 0, down: 0 }
  for (const { link } of links.values()) counts[link.state]++
  return byLabel("state", counts)
}

/** Provides this agent's links to the other agents, under its own identity. */
export const linksLayer = (
  shard: number
): Layer.Layer<PeerLinks, never, FollowedLog | PeerDirectory | Connector | Metrics> =>
  Layer.effect(
    PeerLinks,
    Effect.gen(function* () {
      return yield* make({ ...(yield* ownIdentity(shard)), members: (yield* PeerDirectory).allAgents })
    })
  )

/**
 * Reads this agent's identity and the cluster id. The cluster id is in the genesis entry, which only the first shard
 * has, and which `FollowedLog` has already applied.
 */
export const ownIdentity = Effect.fnUntraced(function* (shard: number) {
  const { self } = yield* PeerDirectory
  const { clusterId } = (yield* FollowedLog).tail.state
  assert(clusterId !== undefined, `shard ${shard} has no genesis`)
  return { self, clusterId, security: yield* PeerSecurity }
})
