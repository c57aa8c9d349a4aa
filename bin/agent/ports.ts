/**
 * Checks that an agent can open its ports before the agent registers. If opening a port failed only after the
 * registration, the failed agent would already have taken the name of a running agent. Each error message names the
 * flag or field that determines the port.
 */
import { hostname } from "node:os"
import { Effect } from "effect"
import { addressText } from "#core/client/address-book.ts"
import { isLoopback } from "#core/model/host.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { type ListenError } from "#core/ports/network.ts"
import { automaticGuestAdvice } from "#regions/topology/automatic-guests.ts"
import { type ClientListener } from "#regions/topology/listeners.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { type CommandFailed, invalid } from "../process/command-failed.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { hostProblem, isEverywhere } from "../process/host-name.ts"
import { checkPort, NO_ADDRESS } from "../process/port-check.ts"

export interface HostFlags {
  readonly host: string
  readonly advertisedHost: string | undefined
  readonly peerHost: string | undefined
  readonly peerPort: number
  readonly advertisedPeerHost: string | undefined
  readonly httpHost: string | undefined
  readonly httpPort: number
}

interface PortOptions extends HostFlags {
  readonly region: string
  /** Whether a playground has started this agent. */
  readonly supervised: boolean
  /** The port for the clients of each other region. */
  readonly guestPorts: ReadonlyMap<string, number>
  readonly topology: Pick<Topology, "listeners" | "settings">
  /** The client listeners. Those for the agent's own region come first. */
  readonly listeners: ReadonlyArray<ClientListener>
}

/** Returns the address on which this agent listens for other agents. */
export const peerListenHost = ({ peerHost, host }: HostFlags): string => peerHost ?? host

/** Returns the address that the HTTP port listens on. */
export const httpListenHost = ({ httpHost, host }: HostFlags): string => httpHost ?? host

/** Returns the host under which a browser reaches the HTTP port, unless other machines reach only the other ports. */
export const httpHostOf = (flags: HostFlags): string | undefined => {
  const [listening, own] = [httpListenHost(flags), flags.advertisedPeerHost ?? advertisedHost(flags)]
  if (isLoopback(listening) && !isLoopback(own)) return undefined
  return isEverywhere(listening) ? own : listening
}

export const httpAddressOf = (flags: HostFlags): string | undefined => {
  const host = httpHostOf(flags)
  return host && addressText({ host, port: flags.httpPort })
}

/**
 * Returns the names of an HTTP port on loopback, or undefined if the port accepts any name. A web page can point its own
 * name at loopback (DNS rebinding), and would then be allowed to read the responses.
 */
export const httpHostNames = (plan: PortOptions): ReadonlyArray<string> | undefined =>
  isLoopback(httpListenHost(plan)) && !plan.topology.settings.allowsAnonymousHttp
    ? ["localhost", hostname(), advertisedHost(plan)]
    : undefined

/**
 * Returns the host that is advertised to clients. It defaults to the listen address, or to the machine's hostname if
 * the agent listens on all addresses.
 */
export const advertisedHost = ({ advertisedHost: given, host }: Pick<HostFlags, "advertisedHost" | "host">): string =>
  given ?? (isEverywhere(host) ? hostname() : host)

export const requireFreePorts = Effect.fnUntraced(function* (
  options: PortOptions
): Effect.fn.Return<void, CommandFailed> {
  const clash = portClash(options)
  if (clash !== undefined) return yield* invalid(clash)
  for (const use of [...options.listeners.map((listener) => clientPortOf(options, listener)), peerPortOf(options)]) {
    const { advertised, advertisedFlag } = use
    const problem = advertised === undefined ? undefined : hostProblem(advertised)
    const why = `${advertisedFlag} ${advertised} ${problem}`
    // An unspecified address, such as 0.0.0.0, only causes a warning. It works if everything runs on one machine, and
    // earlier versions accepted it.
    if (advertised !== undefined && isEverywhere(advertised))
      yield* logEvent("agent.advertised_address_unspecified", { why })
    else if (problem !== undefined) return yield* invalid(why)
    yield* requireFree(use)
  }
})

/** Checks the ports that a new topology adds, before the agent closes its current ports to restart. */
export const requireFreeNewPorts = Effect.fnUntraced(function* (
  options: PortOptions,
  held: PortOptions
): Effect.fn.Return<void, CommandFailed> {
  const clash = portClash(options)
  if (clash !== undefined) return yield* invalid(clash)
  const added = options.listeners.filter(({ port }) => !held.listeners.some((each) => each.port === port))
  for (const listener of added) yield* requireFree(clientPortOf(options, listener))
})

const clientPortOf = (options: PortOptions, listener: ClientListener) => ({
  host: options.host,
  port: listener.port,
  source: portSource(options, listener),
  advertisedFlag: "--advertised-host",
  advertised: options.advertisedHost
})

type PortUse = ReturnType<typeof clientPortOf>

const peerPortOf = (options: PortOptions): PortUse => ({
  host: peerListenHost(options),
  port: options.peerPort,
  source: portFlag(options, "--peer-port"),
  advertisedFlag: "--advertised-peer-host",
  advertised: options.advertisedPeerHost
})

const requireFree = Effect.fnUntraced(function* ({ host, port, source, advertisedFlag }: PortUse) {
  const state = port === 0 ? "free" : yield* checkPort(host, port)
  if (NO_ADDRESS.has(state))
    return yield* invalid(
      `${host} is not an address of this machine: listen on 0.0.0.0, and pass the address as ${advertisedFlag}`
    )
  if (state !== "free") return yield* invalid(`port ${port} is ${state}: choose another with ${source}`)
})

/** Returns a message if two listeners of this agent would use the same port [pure]. */
export const portClash = (options: PortOptions): string | undefined => {
  const users = new Map([[options.peerPort, { what: "other agents", source: portFlag(options, "--peer-port") }]])
  for (const listener of options.listeners) {
    const { port, clientsOf } = listener
    const own = { what: `clients of ${clientsOf}`, source: portSource(options, listener) }
    const isHttp = listener.mirrors !== undefined && port === options.httpPort
    const other = isHttp ? { what: "HTTP", source: portFlag(options, "--http-port") } : users.get(port)
    if (port !== 0 && other !== undefined) {
      return `port ${port} would be used both for ${other.what} and for ${own.what}: change ${other.source} or ${own.source}`
    }
    users.set(port, own)
  }
  return undefined
}

/** Returns the flag that the user can change. A playground derives its agents' port flags from two of its own. */
export const portFlag = ({ supervised }: Pick<PortOptions, "supervised">, agentFlag: string): string => {
  if (!supervised) return agentFlag
  return agentFlag === "--http-port" ? "--http-port-base" : "--port-base"
}

/** Returns the flag or field that determines the port of a client listener. */
const portSource = (options: PortOptions, listener: ClientListener): string => {
  const { region, guestPorts, topology } = options
  const { clientsOf, protocol, mirrors } = listener
  const mirrored = options.listeners.find(({ name }) => name === mirrors)
  if (mirrored !== undefined)
    return `${portSource(options, mirrored)}, from which this guest port is derived (or ${automaticGuestAdvice(listener)})`
  const isGuest = clientsOf !== region
  if (isGuest && protocol === "PLAINTEXT" && guestPorts.has(clientsOf))
    return portFlag(options, `--guest-port ${clientsOf}`)
  const index = topology.listeners.findIndex(
    (each) => each.protocol === protocol && each.guests === (isGuest ? clientsOf : undefined)
  )
  return index === -1 ? portFlag(options, "--port") : `the topology's listeners[${index}].port`
}

export const explainListenError = (options: PortOptions, error: ListenError): CommandFailed => {
  const listener = options.listeners.find(({ port }) => port === error.port)
  return listenFailure(error, listener === undefined ? portFlag(options, "--peer-port") : portSource(options, listener))
}

/** `source` is the flag or field that determines the port. */
export const listenFailure = (error: ListenError, source: string): CommandFailed =>
  error.reason === "AddressInUse"
    ? invalid(`port ${error.port} is in use: choose another with ${source}`)
    : invalid(`${error.message}: ${causeText(error.cause)}`)
