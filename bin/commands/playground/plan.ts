/**
 * Derives the regions, agents, addresses, ports and topology file of a playground from the command's flags [pure].
 *
 * The topology file uses relative paths, so a playground's directory can be moved.
 */
import { zip } from "effect/Array"
import { assert } from "#core/model/assert.ts"
import { isLoopback, PORT_MAX } from "#core/model/host.ts"
import { isPostgresUrl } from "#regions/topology/postgres-url.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type ClientListener, listenersOf, type TopologyListener } from "#regions/topology/listeners.ts"
import { PLAYGROUND_CLUSTER, type TopologyRegion } from "#regions/topology/topology.ts"
import { fileBucketUrl, sqliteUrl } from "#regions/topology/url.ts"
import { programLimits } from "../../limits.ts"
import { type AgentGroup, agentGroupNameProblem } from "#core/model/agent-group.ts"
import { hostProblem, isEverywhere } from "../../process/host-name.ts"
import type { PlaygroundFlags } from "./flags.ts"

export const PLAYGROUND_REGIONS = ["us-east-1", "us-west-2", "eu-west-1"] as const
export const PORTS_PER_REGION = 100
/** The distance from an agent's Kafka port to its port for other agents. */
const PEER_PORT_OFFSET = 50
assert(
  programLimits.playgroundAgentsPerRegionMax <= PEER_PORT_OFFSET,
  "the Kafka ports must not overlap the peer ports"
)

export interface AgentPlan {
  readonly name: string
  readonly region: string
  readonly zone: string
  /** Undefined for a production agent. */
  readonly agentGroup: AgentGroup | undefined
  readonly kafkaPort: number
  readonly peerPort: number
  readonly httpPort: number
  /** The ports for clients from other regions, by region. */
  readonly guestPorts: ReadonlyMap<string, number>
  /** The number that is added to the first agent's ports to get this agent's ports. */
  readonly portOffset: number
  /** The listeners that the agent will derive from these ports and the topology. */
  readonly listeners: ReadonlyArray<Omit<ClientListener, "advertised">>
}

type PortOptions = Pick<PlaygroundFlags, "portBase" | "httpPortBase" | "agentsPerRegion" | "groups">

/** Returns all agents, ordered by region, or an error message if the ports do not fit. */
export const planAgents = (
  options: PortOptions,
  regions: ReadonlyArray<TopologyRegion>,
  declared: ReadonlyArray<TopologyListener> = [],
  guestRegions: ReadonlyArray<string> = []
): OrProblem<ReadonlyArray<AgentPlan>> => {
  const agentGroups = parseAgentGroups(options)
  if (typeof agentGroups === "string") return agentGroups
  const ofRegion = [...Array.from({ length: options.agentsPerRegion }, () => undefined), ...agentGroups]
  const names = regions.map(({ name }) => name)
  const agents = regions.flatMap(({ name: region, zones }, regionIndex) =>
    ofRegion.map((agentGroup, index) => {
      const portOffset = regionIndex * PORTS_PER_REGION + index
      const port = options.portBase + portOffset
      const guestPorts = guestPortsOf(names.toSpliced(regionIndex, 1), port)
      return {
        name: `${region}-${agentGroup?.name ?? index + 1}`,
        agentGroup,
        region,
        zone: zones[index % zones.length] ?? region,
        kafkaPort: port,
        peerPort: options.portBase + PEER_PORT_OFFSET + portOffset,
        httpPort: options.httpPortBase + portOffset,
        guestPorts,
        portOffset,
        listeners: listenersOf(declared, { region, port, portOffset, guestPorts, guestRegions, advertisedHost: "" })
      }
    })
  )
  const last = agents.at(-1)!
  if (last.peerPort > PORT_MAX) return tooHigh("--port-base", options.portBase, last.peerPort - options.portBase)
  if (last.httpPort > PORT_MAX)
    return tooHigh("--http-port-base", options.httpPortBase, last.httpPort - options.httpPortBase)
  const uses = new Map(agents.map(({ peerPort }) => [peerPort, "traffic between agents"]))
  for (const { name, port } of agents.flatMap(({ listeners }) => listeners)) {
    if (uses.has(port) || port > PORT_MAX) {
      return `listener ${name} would use port ${port}, which is too high or used twice: move it with --listener PROTOCOL=PORT`
    }
    uses.set(port, "Kafka")
  }
  const both = agents.find((agent) => uses.has(agent.httpPort))?.httpPort
  if (both === undefined) return agents
  return `port ${both} would be used both for ${uses.get(both)} and for HTTP: change --port-base or --http-port-base`
}

const parseAgentGroups = ({ groups, agentsPerRegion }: PortOptions): OrProblem<ReadonlyArray<AgentGroup>> => {
  const agentGroups = groups.map((written) => {
    const name = written.replace(/:read-only$/, "")
    return { name, isReadOnly: name !== written }
  })
  for (const [index, { name }] of agentGroups.entries()) {
    const isRepeated = agentGroups.findIndex((other) => other.name === name) < index
    const problem = isRepeated ? `${name} is given twice` : agentGroupNameProblem(name)
    if (problem !== undefined)
      return `--group: ${problem}${name.includes(":") ? ". The only suffix is :read-only" : ""}`
  }
  const { playgroundAgentsPerRegionMax: max } = programLimits
  return agentsPerRegion + agentGroups.length > max
    ? `--group: a region has ports for ${max} agents: start fewer agent groups, or lower --agents-per-region`
    : agentGroups
}

/**
 * An agent's guest ports serve the clients of other regions. Each is its Kafka port plus one of these offsets, so at
 * most four other regions get one. Further regions get automatic guest listeners.
 */
const GUEST_PORT_OFFSETS = [16, 32, 66, 82]

export const guestPortsOf = (others: ReadonlyArray<string>, kafkaPort: number): ReadonlyMap<string, number> => {
  const ports = GUEST_PORT_OFFSETS.map((offset) => kafkaPort + offset).filter((port) => port <= PORT_MAX)
  return new Map(zip(others, ports))
}

const tooHigh = (flag: string, base: number, span: number): string =>
  `${flag} ${base} would use ports above ${PORT_MAX}: give at most ${PORT_MAX - span}`

const zonesOf = (region: string): ReadonlyArray<string> => ["a", "b", "c"].map((letter) => region + letter)

/** The settings in which a playground differs from production, as lines of its topology file. */
export const SHORTCUTS = {
  flush: "flush.interval.ms: 0",
  inFlight: "segments.in.flight: 2",
  warmup: "clock.warmup.enable: false"
} as const

/** fsync is off, so acknowledged records survive killed processes but not a power failure. */
export const topologyText = (
  metadataUrl: string = sqliteUrl("metadata.db", "no-fsync")
): string => `# Topology of this playground, created by \`meridian playground\`. You can edit it, even while the playground runs.
cluster: ${PLAYGROUND_CLUSTER}
regions:
${PLAYGROUND_REGIONS.map((region) => `  - { name: ${region}, zones: [${zonesOf(region).join(", ")}] }`).join("\n")}
buckets:
${PLAYGROUND_REGIONS.map((region) => {
  return `  - { name: ${region}, region: ${region}, url: "${fileBucketUrl(`buckets/${region}`, "no-fsync")}" }`
}).join("\n")}
metadata:
  url: ${JSON.stringify(metadataUrl)}
settings:
  # Writes to a directory cost nothing, so an agent writes each segment within milliseconds.
  ${SHORTCUTS.flush}
  ${SHORTCUTS.inFlight}
  # Retention by time applies from the start, as in Kafka. Do not copy this setting to production.
  ${SHORTCUTS.warmup}
${isPostgresUrl(metadataUrl) ? ONE_SERVER : ""}  # num.partitions: 3
`

const ONE_SERVER = `  # The database is one server, whose loss would lose acknowledged writes. Do not copy this setting to production.
  metadata.standby.required: false
`

export const LOOPBACK = "127.0.0.1"

export interface PlaygroundAddress {
  /** The listen address for Kafka clients and HTTP. */
  readonly listen: string
  readonly advertised: string
  /** Whether clients on other machines can connect. */
  readonly isForOthers: boolean
}

/**
 * Determines where the agents listen for clients, and the host that they advertise. By default both are the loopback
 * address, on which the ports for other agents always stay. Clients reconnect to the advertised host, so a host that
 * cannot work is rejected at once. `machine` is this machine's host name.
 */
export const playgroundAddress = (
  { host, advertisedHost }: Pick<PlaygroundFlags, "host" | "advertisedHost">,
  machine: string
): OrProblem<PlaygroundAddress> => {
  const listen = host ?? LOOPBACK
  const advertised = advertisedHost ?? (isEverywhere(listen) ? machine : listen)
  const problem = hostProblem(advertised)
  if (problem !== undefined)
    return `${advertisedHost === undefined ? "--host" : "--advertised-host"} ${advertised} ${problem}`
  if (host === undefined && !isLoopback(advertised)) {
    return (
      `--advertised-host ${advertised} is advertised to clients, but agents listen on ${LOOPBACK} only: ` +
      `add --host 0.0.0.0, or --host ${LOOPBACK} if clients connect through a tunnel`
    )
  }
  return { listen, advertised, isForOthers: !isLoopback(listen) || !isLoopback(advertised) }
}
