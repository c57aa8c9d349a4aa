/**
 * Keeps the view of the cluster up to date for the clients of each listener (client-view.ts).
 *
 * The list of agents comes from the database. Each agent's addresses for the clients of other regions (guest addresses)
 * are requested from that agent. The addresses do not change during its process lifetime, so the first response is
 * kept. An agent is listed only after it has responded or the request has timed out, so that no client sees one of its
 * node ids with an outdated address. The response also has the agent's leader policy, of which only the load changes.
 *
 * Clients that moved to this region because their own region failed are sent back only after their region has been up
 * for `clientsHomeAfterMs`. Some clients retry a failed broker only every ten seconds. If they were sent back sooner,
 * they would stall until their next retry.
 */
import { Effect, Layer } from "effect"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { hasRole } from "#core/model/agent-profile.ts"
import { withoutAlias } from "#core/model/broker-aliases.ts"
import { UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"
import { type ReportedAddresses, requestAddresses } from "#core/peer/peer-addresses.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { ClusterView, type PretendedOutage, type RoutedClient, type Routes } from "#core/ports/cluster-view.ts"
import { LeaderPolicy } from "#core/ports/leader-policy.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { type ClientAddress, PeerDirectory } from "#core/ports/peer-directory.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { makeRoutes } from "./client-routes.ts"
import { addressFor, type Audience, type ClientView, clientViewOf, type Leaders } from "./client-view.ts"
import { drainedRegions, REGIONS_RESOURCE } from "./drained-regions.ts"
import { regionLimits } from "./limits.ts"
import { NEAREST_RESOURCE, nearestTo } from "./nearest-regions.ts"
import { followPinnedRegions } from "./pinned-topics.ts"
import { leaderAmong } from "./routing.ts"
import { DatabaseOutage } from "#core/ports/database-outage.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"

export interface ClusterViewOptions {
  /** All regions of the topology, in its order. */
  readonly regions: ReadonlyArray<string>
  /**
   * This agent's listeners. The first serves the clients of its own region, and is the fallback for unknown listener
   * names.
   */
  readonly listeners: ReadonlyArray<Audience & { readonly name: string }>
}

type Viewer = Audience & { readonly pretended?: PretendedOutage }

const ANY_CLIENT = { client: UNKNOWN_CLIENT, clientId: null, peer: "", apiVersion: 0 }

export const layer = (
  options: ClusterViewOptions
): Layer.Layer<ClusterView, never, PeerDirectory | PeerLinks | FollowedLog> => Layer.effect(ClusterView, make(options))

const make = Effect.fnUntraced(function* ({ regions, listeners }: ClusterViewOptions) {
  const directory = yield* PeerDirectory
  const { state } = (yield* FollowedLog).tail
  const { self } = directory
  const asked = yield* followAddresses
  const viewFor = yield* makeClientViews(regions, asked)
  const audiences = new Map<string, Viewer>(listeners.map((listener) => [listener.name, listener]))
  const audienceOf = (listener: string): Viewer => audiences.get(listener) ?? listeners[0]!
  const viewOf = (listener: string): ClientView => viewFor(audienceOf(listener))
  const nodeIdAt = (listener: string): number =>
    addressFor(directory.addresses, audienceOf(listener))?.nodeId ?? self.nodeId
  const own = new Set([self.nodeId, ...directory.addresses.map(({ nodeId }) => nodeId)])
  const routesFor = (client: RoutedClient, topicIds?: ReadonlyArray<string>): Routes =>
    makeRoutes({ state, directory, viewOf }, client, topicIds)
  const isAmong = (among: Leaders | undefined): boolean => {
    const fenced = directory.fenced()
    if (fenced === "leaving" || fenced === "left") return fenced === "leaving"
    return among?.leaders.some(({ agentId }) => agentId === self.nodeId) === true
  }
  return ClusterView.of({
    selfNodeId: self.nodeId,
    nodeIdAt,
    listenerDuring: (listener, pretended) => {
      const name = `${listener} while ${pretended.region} is ${pretended.phase}`
      if (!audiences.has(name)) audiences.set(name, { ...audienceOf(listener), pretended })
      return name
    },
    clientRegionAt: (listener) => audienceOf(listener).clientsOf,
    protocolAt: (listener) => audienceOf(listener).protocol,
    isSelf: (nodeId) => own.has(withoutAlias(nodeId)),
    region: self.region,
    isAdvertised: (listener) => isAmong(viewOf(listener)),
    servesPinned: (listener) => isAmong(viewOf(listener).pinned.get(self.region)),
    brokers: (listener) => viewOf(listener).brokers,
    leaders: (listener) => viewOf(listener).leaders,
    regionsFor: (clientsOf) =>
      listeners
        .map(({ protocol }) => viewFor({ clientsOf, protocol }).regions)
        .reduce((common, reached) => common.filter((region) => reached.includes(region))),
    agentsFor: (clientsOf) =>
      directory
        .members()
        .filter((agent) => agent.region === clientsOf || asked.isReached(agent, clientsOf))
        .map(({ nodeId }) => nodeId),
    leaderOf: (listener, topicId, partition) => leaderAmong(viewOf(listener).leaders, topicId, partition),
    routesFor,
    replicasOf: (listener, topicId, partition) => routesFor({ ...ANY_CLIENT, listener }).replicasOf(topicId, partition)
  })
})

/** Requests the addresses of the other agents now, and those of later agents until the scope closes. */
const followAddresses = Effect.gen(function* () {
  const [directory, links] = [yield* PeerDirectory, yield* PeerLinks]
  const { self, addresses, risingEpoch } = directory
  const policy = yield* LeaderPolicy
  const own = { ...policy.report(), addresses, risingEpoch: risingEpoch.current }
  const asked = new AskedAgents(self, own, yield* monotonicMs)
  const request = (agent: AgentRecord): Effect.Effect<ReportedAddresses | undefined> =>
    Effect.tap(requestAddresses(links, agent), (response) =>
      Effect.sync(() => {
        if (response === undefined) return
        risingEpoch.catchUp(response.risingEpoch)
        asked.noteLoad(agent, response)
      })
    )
  const askNew = Effect.flatMap(monotonicMs, (nowMs) => {
    asked.settle(nowMs)
    return Effect.forEach(
      asked.unknown([...directory.members(), ...directory.pinnedOnly()]),
      (agent) => Effect.map(request(agent), (response) => asked.note(agent, response, nowMs)),
      { concurrency: regionLimits.addressRequestsAtOnce, discard: true }
    )
  })
  // The listeners open only after the following steps. By then this agent knows all other agents, and the other agents
  // include this agent in their metadata responses. This matters because some clients refresh their metadata only after
  // minutes. If their first response were incomplete, they might know no working broker when their region failed.
  yield* directory.readMembers
  yield* askNew
  yield* startBackgroundTask({
    work: askNew,
    pauseMs: regionLimits.addressCheckMs,
    wakeOn: Effect.andThen(directory.meeting, directory.readMembers),
    pausesFirst: true
  })
  // Monotonic clocks drift, and stand still on a paused machine. So the agent compares epochs with each member in turn.
  let turn = self.nodeId
  const compareEpochs = Effect.suspend(() => {
    const others = directory
      .members()
      .filter((agent) => agent.session !== self.session && asked.policyOf(agent) !== undefined)
    return others.length === 0 ? Effect.void : request(others[turn++ % others.length]!)
  })
  yield* startBackgroundTask({ work: compareEpochs, pauseMs: regionLimits.epochCheckMs, pausesFirst: true })
  let loadTurn = self.nodeId
  const compareLoads = Effect.suspend(() => {
    const others = directory
      .members()
      .filter(({ region, session }) => region === self.region && session !== self.session)
    if (others.every(({ zone }) => zone === self.zone)) return Effect.void
    asked.noteLoad(self, policy.report())
    return request(others[loadTurn++ % others.length]!)
  })
  yield* startBackgroundTask({ work: compareLoads, pauseMs: regionLimits.overloadCheckMs, pausesFirst: true })
  yield* Effect.timeoutOption(directory.knownToAll, regionLimits.meetingMs)
  return asked
})

/**
 * Returns a function that gives the view for a region and protocol. A view is recomputed only after something has
 * changed.
 */
const makeClientViews = Effect.fnUntraced(function* (regions: ReadonlyArray<string>, asked: AskedAgents) {
  const [directory, outage] = [yield* PeerDirectory, yield* DatabaseOutage]
  const { state } = (yield* FollowedLog).tail
  const { self } = directory
  const views = new Map<string, Partial<Record<Audience["protocol"], ClientView>>>()
  const pinnedRegions = followPinnedRegions(state)
  let madeOf: ReadonlyArray<unknown> = []
  return ({ clientsOf, protocol, pretended }: Viewer): ClientView => {
    const members = directory.members()
    const fenced = directory.fenced()
    const silent = directory.silentRegions()
    const lost = outage.silentAgents()
    const nearest = state.configsOf(NEAREST_RESOURCE)
    const [pinned, pinnedOnly, isPinnedOnly] = [pinnedRegions(), directory.pinnedOnly(), directory.isPinnedOnly()]
    const drains = state.configsOf(REGIONS_RESOURCE)
    const basis = [members, fenced, silent, lost, asked.version, nearest, drains, pinned, pinnedOnly, isPinnedOnly]
    if (basis.some((part, index) => part !== madeOf[index])) {
      madeOf = basis
      views.clear()
    }
    const key = pretended === undefined ? clientsOf : `${clientsOf} ${pretended.region} ${pretended.phase}`
    const known = views.get(key)?.[protocol]
    if (known !== undefined) return known
    const isPretended = (phase: PretendedOutage["phase"], { region }: AgentRecord): boolean =>
      pretended?.phase === phase && pretended.region === region
    const live = [...members, ...pinnedOnly].filter((agent) => !isPretended("down", agent))
    const isLeft = ({ nodeId, region }: AgentRecord): boolean =>
      fenced === "region" ? region === self.region : fenced !== "no" && nodeId === self.nodeId
    const others = members.filter((agent) => asked.has(agent) && !isLeft(agent) && !isPretended("down", agent))
    // The agents of a failed region remain members for some seconds. Clients that this agent redirects must not be sent
    // to those agents. During a database outage, failed agents remain members until the database is back.
    const responding = others.filter(({ region, session }) => !silent.has(region) && !lost.has(session))
    const working = responding.length === 0 ? others : responding
    const drained = drainedRegions(state)
    // Omit the agents of other drained regions. If this agent's own region is drained, its agents stay listed here,
    // because they redirect their clients themselves once other agents can work (fencing.ts).
    const undrained = working.filter(({ region }) => region === self.region || !drained.has(region))
    // If only agents of drained regions are working, list them instead of listing no agent.
    const agents = undrained.length === 0 ? working : undrained
    const servesPinned = (agent: AgentRecord): boolean =>
      pinned.includes(agent.region) &&
      (agent.nodeId === self.nodeId ? fenced === "no" || isPinnedOnly : asked.has(agent) && !lost.has(agent.session))
    const view = clientViewOf({
      clientsOf,
      protocol,
      regions: nearestTo(clientsOf, regions, nearest),
      agents,
      pinnedAgents: live.filter(servesPinned),
      // The wait for `clientsHomeAfterMs` does not apply to a client that has already connected to an agent of its own
      // region.
      isNew: (agent) => clientsOf !== self.region && (asked.isNew(agent) || isPretended("returning", agent)),
      isServing: (agent) => hasRole(agent, "serve"),
      policies: [self, ...live].flatMap((agent) => asked.policyOf(agent) ?? []),
      addressesOf: (agent) => asked.addressesOf(agent),
      self
    })
    views.set(key, { ...views.get(key), [protocol]: view })
    return view
  }
})

/** The client addresses of each agent process. This agent requests them until that process has responded. */
class AskedAgents {
  /** A counter that increases whenever an agent's addresses, its load or its `isNew` result change. */
  version = 0
  readonly #self: AgentRecord
  readonly #responses = new Map<string, ReportedAddresses | undefined>()
  /** For each agent that joined after this agent, the time until which `isNew` returns true. */
  readonly #newUntilMs = new Map<string, number>()
  readonly #startedAtMs: number

  constructor(self: AgentRecord, addresses: ReportedAddresses, nowMs: number) {
    this.#self = self
    this.#startedAtMs = nowMs
    this.#responses.set(self.session, addresses)
  }

  /** Returns the members that have not responded yet, and forgets agents that are no longer members. */
  unknown(members: ReadonlyArray<AgentRecord>): ReadonlyArray<AgentRecord> {
    const present = new Set(members.map(({ session }) => session))
    for (const session of this.#responses.keys()) {
      if (present.has(session) || session === this.#self.session) continue
      this.#responses.delete(session)
      this.#newUntilMs.delete(session)
    }
    return members.filter(({ session }) => this.#responses.get(session) === undefined)
  }

  has({ session }: AgentRecord): boolean {
    return this.#responses.has(session)
  }

  addressesOf({ session }: AgentRecord): ReadonlyArray<ClientAddress> {
    return this.#responses.get(session)?.addresses ?? []
  }

  /** An agent that is starting or unreachable has no policy, so that it does not turn the rules off and move every client. */
  policyOf(agent: AgentRecord) {
    const policy = this.#responses.get(agent.session)
    return policy && { ...policy, nodeId: agent.nodeId, region: agent.region }
  }

  noteLoad({ session }: AgentRecord, { isOverloaded }: Pick<ReportedAddresses, "isOverloaded">): void {
    const known = this.#responses.get(session)
    if (known === undefined || known.isOverloaded === isOverloaded) return
    this.#responses.set(session, { ...known, isOverloaded })
    this.version += 1
  }

  isReached(agent: AgentRecord, clientsOf: string): boolean {
    return this.addressesOf(agent).some((address) => address.clientsOf === clientsOf)
  }

  isNew({ session }: AgentRecord): boolean {
    return this.#newUntilMs.has(session)
  }

  settle(nowMs: number): void {
    for (const [session, untilMs] of this.#newUntilMs) {
      if (nowMs < untilMs) continue
      this.#newUntilMs.delete(session)
      this.version += 1
    }
  }

  /**
   * Records an agent's addresses. `response` is undefined if the agent did not respond. That agent is then listed with
   * its address from the database, and is queried again later.
   */
  note({ session }: AgentRecord, response: ReportedAddresses | undefined, nowMs: number): void {
    const isKnown = this.#responses.has(session)
    if (isKnown && response === undefined) return
    // Agents that start at about the same time as this agent are not returning from an outage, so they are not marked
    // as new.
    const newUntilMs = nowMs + regionLimits.clientsHomeAfterMs
    if (!isKnown && nowMs >= this.#startedAtMs + regionLimits.clientsHomeAfterMs)
      this.#newUntilMs.set(session, newUntilMs)
    this.#responses.set(session, response)
    this.version += 1
  }
}
