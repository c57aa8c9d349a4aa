/**
 * The cluster as the clients of one region and one security protocol should see it [pure].
 *
 * An agent has a separate address, the guest address, for the clients of each other region. Each guest address has its
 * own node id. While a client's region has live agents, those agents lead all partitions, and the metadata also lists a
 * few guest addresses of agents in other regions. If the client's region fails, the client connects to those guest
 * addresses, because they are the only other brokers that it knows. The agents of the nearest region then lead the
 * partitions, at their guest addresses, until the client's region has been up again for `clientsHomeAfterMs`.
 *
 * Clients never see an agent that has no listener for their protocol. They see an agent without the role `serve` only if
 * they can reach no agent with that role in any region. So a region that loses its serving agents fails over like a
 * region that is down, and its clients do not overwhelm a small sequencer or background pool.
 *
 * A topic that is pinned to a region is led by that region's agents, for the clients of every region. No other region
 * can take it over, so agents without the role `serve` lead it if the clients can reach none with that role there. If they
 * can reach no agent of that region, the topic has no leaders.
 */
import { seedOf } from "#core/model/rendezvous.ts"
import { type Broker } from "#core/ports/cluster-view.ts"
import { type LeaderRules, NO_POLICY, type ReportedPolicy } from "#core/ports/leader-policy.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { type ClientAddress } from "#core/ports/peer-directory.ts"
import { NO_PLAINTEXT_PORT } from "./topology/listeners.ts"
import { regionLimits } from "./limits.ts"
import { makeReplicasOf, type ReplicasOf, withoutOffline } from "./replicas.ts"
import { heaviestOf } from "./routing.ts"
import { makeZoneFinder } from "./subnets.ts"
import { isProduction, preferring } from "#core/model/agent-profile.ts"

/** The brokers that lead the partitions of some topics. */
export interface Leaders {
  /** The brokers, by ascending node id. The list is never empty. */
  readonly leaders: ReadonlyArray<Broker>
  readonly byZone: ReadonlyMap<string, ZoneLeaders>
  readonly replicasOf: ReplicasOf
}

/** `leaders` are the brokers that serve these clients, for all topics that are not pinned. */
export interface ClientView extends Leaders, LeaderRules {
  /** The clients' own region. */
  readonly clientsOf: string
  /** All brokers in the clients' metadata, by ascending node id. The list is never empty. */
  readonly brokers: ReadonlyArray<Broker>
  /** The regions with agents that these clients can reach. The first region in the list serves the clients. */
  readonly regions: ReadonlyArray<string>
  /** The leaders of the topics that are pinned to each region. A region without leaders is absent. */
  readonly pinned: ReadonlyMap<string, Leaders>
  /** Returns the zone of a client's address, from the subnets that the agents of the clients' region have reported. */
  readonly zoneOfHost: (host: string) => string | undefined
}

/** The clients of a listener: their region and protocol. */
export type Audience = Pick<ClientAddress, "clientsOf" | "protocol">

export const addressFor = (
  addresses: ReadonlyArray<ClientAddress>,
  { clientsOf, protocol }: Audience
): ClientAddress | undefined =>
  addresses.find((address) => address.clientsOf === clientsOf && address.protocol === protocol)

export interface ClientViewOptions extends Audience {
  /** The regions, nearest first. If the clients' region fails, the first other region with agents serves them. */
  readonly regions: ReadonlyArray<string>
  /** The live agents that can serve clients. */
  readonly agents: ReadonlyArray<AgentRecord>
  /** The agents that can serve the topics that are pinned to their region. Regions without such topics have none. */
  readonly pinnedAgents?: ReadonlyArray<AgentRecord>
  /**
   * Whether an agent has only just joined. A region whose agents are all new is listed, but leads no partitions yet.
   */
  readonly isNew?: (agent: AgentRecord) => boolean
  /** Whether an agent has the role `serve`. */
  readonly isServing?: (agent: AgentRecord) => boolean
  /** The policies of all agents that may respond to these clients. An agent whose policy is unknown is absent. */
  readonly policies?: ReadonlyArray<ReportedPolicy & Pick<AgentRecord, "nodeId" | "region">>
  /** Returns the addresses that an agent has reported. */
  readonly addressesOf: (agent: AgentRecord) => ReadonlyArray<ClientAddress>
  /** This agent. The view lists it as a fallback if none of `agents` has an address for these clients. */
  readonly self: AgentRecord
}

export const clientViewOf = (options: ClientViewOptions): ClientView => {
  const { clientsOf, self, isNew = () => false, isServing = () => true } = options
  const { policies = [{ ...self, ...NO_POLICY }] } = options
  const overloadedIds = new Set(policies.filter(({ isOverloaded }) => isOverloaded).map(({ nodeId }) => nodeId))
  const serving = options.agents.filter(isServing)
  const isAnyServing = serving.some((agent) => brokerOf(options, agent).length > 0)
  const agents = isAnyServing ? serving : options.agents
  const order = [clientsOf, ...options.regions.filter((region) => region !== clientsOf)]
  const reached = order
    .map((region) => {
      const there = agents.filter((agent) => agent.region === region)
      return { region, brokers: there.flatMap((agent) => brokerOf(options, agent)), isReturning: there.every(isNew) }
    })
    .filter(({ brokers }) => brokers.length > 0)
  const isAway = reached.length > 1 && reached[0]!.region === clientsOf && reached[0]!.isReturning
  const [leading, ...others] = isAway ? [reached[1]!, reached[0]!, ...reached.slice(2)] : reached
  const leaders = byNodeId(leading?.brokers ?? brokerOf(options, self, true))
  const named = others.flatMap(({ brokers }) => chosen(byNodeId(brokers), clientsOf))
  const leadersOf = (brokers: ReadonlyArray<Broker>): Leaders => {
    const known = new Set(brokers.map(({ agentId }) => agentId))
    const elsewhere = agents
      .filter(({ nodeId }) => !known.has(nodeId))
      .map((agent) => brokerOf(options, agent)[0]?.nodeId ?? agent.nodeId)
    const replicasOf = makeReplicasOf(brokers, elsewhere)
    const byZone = leadersByZone(brokers, ({ agentId }) => overloadedIds.has(agentId))
    return { leaders: brokers, byZone, replicasOf: isProduction(self) ? replicasOf : withoutOffline(replicasOf) }
  }
  const pinned = pinnedBrokersOf(options, isServing)
  const listed = [...leaders, ...named, ...pinned.flatMap(({ brokers }) => brokers)]
  return {
    clientsOf,
    brokers: byNodeId([...new Map(listed.map((broker) => [broker.nodeId, broker])).values()]),
    regions: leading === undefined ? [] : [leading, ...others].map(({ region }) => region),
    pinned: new Map(pinned.map(({ region, brokers }) => [region, leadersOf(brokers)])),
    keepsZones: policies.every(({ keepsZones }) => keepsZones),
    spreadsClients: policies.every(({ spreadsClients }) => spreadsClients),
    spreadsByAddress: policies.every(({ spreadsByAddress }) => spreadsByAddress),
    zoneOfHost: makeZoneFinder(policies.flatMap(({ region, subnets }) => (region === clientsOf ? subnets : []))),
    ...leadersOf(leaders)
  }
}

/** Returns the brokers that these clients can reach for the pinned topics of each region. */
const pinnedBrokersOf = (
  options: ClientViewOptions,
  isServing: (agent: AgentRecord) => boolean
): ReadonlyArray<{ readonly region: string; readonly brokers: ReadonlyArray<Broker> }> => {
  const reached = options.pinnedAgents?.filter((agent) => brokerOf(options, agent).length > 0) ?? []
  return [...Map.groupBy(reached, ({ region }) => region)].map(([region, there]) => ({
    region,
    brokers: byNodeId(preferring(there, isServing).flatMap((agent) => brokerOf(options, agent)))
  }))
}

/**
 * Returns the broker entry under which these clients see the agent, or an empty list if they cannot reach the agent.
 * With `always`, it returns the agent's own address instead of an empty list.
 */
const brokerOf = (
  { clientsOf, protocol, addressesOf }: ClientViewOptions,
  agent: AgentRecord,
  always = false
): ReadonlyArray<Broker> => {
  const { nodeId: agentId, host, port, zone: rack } = agent
  const address = addressFor(addressesOf(agent), { clientsOf, protocol })
  if (address !== undefined) return [{ nodeId: address.nodeId, host: address.host, port: address.port, agentId, rack }]
  const isRowTheirs = agent.region === clientsOf && protocol === "PLAINTEXT" && port !== NO_PLAINTEXT_PORT
  return always || isRowTheirs ? [{ nodeId: agentId, agentId, host, port, rack }] : []
}

/**
 * Selects the few brokers of another region that are listed in the metadata. For given clients, every agent selects the
 * same brokers. The clients of different regions get different selections.
 */
const chosen = (brokers: ReadonlyArray<Broker>, clientsOf: string): ReadonlyArray<Broker> => {
  const left = [...brokers]
  const few: Array<Broker> = []
  while (left.length > 0 && few.length < regionLimits.guestsNamedOfRegion) {
    few.push(...left.splice(heaviestOf(left, seedOf(clientsOf)), 1))
  }
  return few
}

const byNodeId = (brokers: ReadonlyArray<Broker>): ReadonlyArray<Broker> =>
  brokers.toSorted((left, right) => left.nodeId - right.nodeId)

interface ZoneLeaders {
  /** The zone's own brokers. The list is never empty. */
  readonly own: ReadonlyArray<Broker>
  readonly isOverloaded: boolean
  /** If the zone is overloaded, this adds the brokers of other zones that are not. Otherwise it is `own`. */
  readonly relieved: ReadonlyArray<Broker>
}

/**
 * Returns the candidate leaders for the clients of each zone. A zone without brokers is absent.
 *
 * A zone is overloaded if more than half of its agents are. One busy agent, such as the sequencer's, is no reason to pay
 * for traffic between zones.
 */
const leadersByZone = (
  brokers: ReadonlyArray<Broker>,
  isOverloaded: (broker: Broker) => boolean
): ReadonlyMap<string, ZoneLeaders> =>
  new Map(
    [...Map.groupBy(brokers, ({ rack }) => rack)].map(([zone, own]) => {
      const needsRelief = own.filter(isOverloaded).length * 2 > own.length
      const relieved = needsRelief ? brokers.filter((broker) => broker.rack === zone || !isOverloaded(broker)) : own
      return [zone, { own, isOverloaded: needsRelief, relieved }]
    })
  )
