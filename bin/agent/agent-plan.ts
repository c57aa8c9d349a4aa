/** Derives an agent's region, zone and client listeners from its flags and the topology [pure]. */
import { PORT_MAX } from "#core/model/host.ts"
import { type LogFormat } from "#core/telemetry/log.ts"
import { agentRegions } from "#regions/topology/agent-regions.ts"
import { type TopologyFile } from "#regions/topology/change.ts"
import { exposureProblem } from "#regions/topology/exposure.ts"
import { protectionProblem } from "#replication/archive/protection.ts"
import { automaticGuestProblem, automaticGuestRegions } from "#regions/topology/automatic-guests.ts"
import { type ClientListener, listenersOf } from "#regions/topology/listeners.ts"
import { type Role } from "#core/model/agent-profile.ts"
import { agentPlace } from "#regions/topology/topology.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type TopologySource } from "../process/topology-source.ts"
import { advertisedHost, type HostFlags, httpListenHost } from "./ports.ts"
import { type AgentGroup } from "#core/model/agent-group.ts"

export interface AgentFlags extends HostFlags {
  readonly config: TopologySource
  readonly region: string
  readonly zone: string | undefined
  /** The unparsed values of `--subnet`: ZONE=CIDR. */
  readonly subnets: ReadonlyArray<string>
  /** The unparsed values of `--client-subnet`: ZONE=CIDR. */
  readonly clientSubnets: ReadonlyArray<string>
  /** The unparsed setting overrides: NAME=VALUE. */
  readonly settings: ReadonlyArray<string>
  readonly name: string | undefined
  readonly roles: ReadonlyArray<Role>
  /** Undefined for a production agent. */
  readonly agentGroup: AgentGroup | undefined
  readonly port: number
  readonly portOffset: number
  /** The port for the clients of each other region. */
  readonly guestPorts: ReadonlyMap<string, number>
  readonly logFormat: LogFormat
  /** True if a supervisor process listens on the IPC channel. */
  readonly supervised: boolean
  readonly version: string
}

export interface AgentPlan extends AgentFlags {
  readonly file: TopologyFile
  readonly topology: TopologyFile["topology"]
  readonly zone: string
  /** The client listeners. Those for the agent's own region come first. */
  readonly listeners: readonly [ClientListener, ...ReadonlyArray<ClientListener>]
  /**
   * The regions in `--guest-port` that are not in the topology or have no agents. The agent opens no listener for them.
   */
  readonly unknownGuests: ReadonlyArray<string>
}

/** Returns the plan, or a message that says why the agent cannot start with these flags and this topology. */
export const planAgent = (flags: AgentFlags, file: TopologyFile): OrProblem<AgentPlan> => {
  const { topology } = file
  const place = agentPlace(topology, flags)
  if ("path" in place) return `${place.path}: ${place.message}`
  const tooHigh = topology.listeners.find(({ port }) => port + flags.portOffset > PORT_MAX)
  if (tooHigh !== undefined) {
    return `--port-offset ${flags.portOffset} moves listener ${tooHigh.name} above port ${PORT_MAX}: lower the offset or its port`
  }
  const regions = new Set(agentRegions(topology.regions))
  const guestPorts = new Map([...flags.guestPorts].filter(([region]) => regions.has(region)))
  const [own, ...others] = listenersOf(topology.listeners, {
    ...flags,
    ...place,
    guestPorts,
    guestRegions: automaticGuestRegions(topology),
    advertisedHost: advertisedHost(flags)
  })
  // An agent in a region with `agents: false` opens no guest listeners, so that no client is ever sent to it.
  const isOpened = ({ clientsOf }: ClientListener): boolean => regions.has(place.region) || clientsOf === place.region
  const listeners = [own, ...others.filter(isOpened)] as const
  const problem =
    exposureProblem(topology, flags.host, httpListenHost(flags)) ??
    protectionProblem(topology) ??
    automaticGuestProblem(listeners)
  if (problem !== undefined) return problem
  const unknownGuests = [...flags.guestPorts.keys()].filter((region) => !regions.has(region))
  return { ...flags, ...place, guestPorts, file, topology, listeners, unknownGuests }
}
