/**
 * `--subnet ZONE=CIDR`: derives an agent's zone and address from its subnet [pure]. The flag is for container
 * schedulers, which decide in which zone each agent runs but pass the same flags to all agents of a region. An
 * ambiguous result is an error, because a wrong zone causes cross-zone traffic, and clients cannot reach a wrong
 * address.
 *
 * `--client-subnet` gives the zones of clients. It is a separate flag, because it is safe only if agents see the same
 * address on all connections of a client (regions/leader-choice.ts).
 */
import { isIP } from "node:net"
import { parseSubnet, type Subnet } from "#regions/subnets.ts"
import { agentPlace, type PlaceFlags, type Topology } from "#regions/topology/topology.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { isEverywhere } from "../process/host-name.ts"

const CLIENT_SUBNETS_VARIABLE = "MERIDIAN_CLIENT_SUBNETS"

interface SubnetFlags extends PlaceFlags {
  /** The unparsed values of `--subnet`. */
  readonly subnets: ReadonlyArray<string>
  readonly zone: string | undefined
  readonly host: string
  readonly advertisedHost: string | undefined
}

type Placed = Pick<SubnetFlags, "zone" | "advertisedHost">

/**
 * Returns the zone and the advertised host, or an error message. Explicit flags override the subnets. `addresses` lists
 * this machine's IP addresses.
 */
export const placeBySubnets = (
  flags: SubnetFlags,
  topology: Topology,
  addresses: ReadonlyArray<string>
): OrProblem<Placed> => {
  const { zone, advertisedHost, host } = flags
  const subnets = parseSubnets({ source: "--subnet", values: flags.subnets }, flags, topology)
  if (typeof subnets === "string") return subnets
  if (subnets.length === 0 || (zone !== undefined && advertisedHost !== undefined)) return { zone, advertisedHost }
  const own = listenedOn(host, addresses)
  const found = subnets.flatMap((subnet) => own.filter(subnet.has).map((address) => ({ zone: subnet.zone, address })))
  const chosen = found.find((each) => each.zone === zone) ?? found[0]
  if (chosen === undefined) {
    return `--subnet: no subnet contains an address on which this agent listens (${own.join(", ")}): add the subnet in which it runs`
  }
  const other = found.find((each) => each.zone !== chosen.zone)
  if (zone === undefined && other !== undefined) {
    return `--subnet: ${chosen.address} is in ${chosen.zone} and ${other.address} in ${other.zone}: correct the subnets, or choose with --zone`
  }
  return { zone: zone ?? chosen.zone, advertisedHost: advertisedHost ?? chosen.address }
}

/** Returns the values of `--client-subnet`, or else those of its variable, or an error message. */
export const clientSubnetsOf = (
  flags: PlaceFlags & { readonly clientSubnets: ReadonlyArray<string> },
  topology: Topology,
  environment: NodeJS.ProcessEnv
): OrProblem<ReadonlyArray<string>> => {
  const isFlag = flags.clientSubnets.length > 0
  const source = isFlag ? "--client-subnet" : CLIENT_SUBNETS_VARIABLE
  const list = isFlag ? flags.clientSubnets.join() : (environment[CLIENT_SUBNETS_VARIABLE] ?? "")
  const values = [...new Set(list.match(/[^\s,]+/g))]
  const subnets = parseSubnets({ source, values }, flags, topology)
  if (typeof subnets === "string") return subnets
  const byCidr = Map.groupBy(values, (value) => value.split("=")[1])
  const conflict = byCidr.values().find(({ length }) => length > 1)
  return conflict === undefined ? values : `${source} ${conflict.join()}: give the subnet only one zone`
}

/** Parses the values of a flag or variable, whose zones must belong to the agent's region. */
const parseSubnets = (
  { source, values }: { readonly source: string; readonly values: ReadonlyArray<string> },
  flags: PlaceFlags,
  topology: Topology
): OrProblem<ReadonlyArray<Subnet>> => {
  const subnets: Array<Subnet> = []
  for (const written of values) {
    const subnet = parseSubnet(written)
    if (typeof subnet === "string") return `${source} ${written}: ${subnet}`
    const place = agentPlace(topology, { ...flags, zone: subnet.zone })
    if ("path" in place) return `${place.path === "--zone" ? `${source} ${written}` : place.path}: ${place.message}`
    subnets.push(subnet)
  }
  return subnets
}

/**
 * Returns the addresses that a listener on `host` covers. `::` covers IPv4 and IPv6, and `0.0.0.0` covers only IPv4.
 */
const listenedOn = (host: string, addresses: ReadonlyArray<string>): ReadonlyArray<string> => {
  if (isIP(host) !== 0 && !isEverywhere(host)) return [host]
  return host === "0.0.0.0" ? addresses.filter((address) => isIP(address) === 4) : addresses
}
