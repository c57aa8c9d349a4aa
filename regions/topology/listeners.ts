/**
 * An agent's listeners for Kafka clients, and the addresses that they advertise [pure].
 *
 * For each protocol, one listener serves the clients of the agent's own region. A guest listener serves the clients of
 * one other region. Those clients learn its address while their region is up, and connect to it when their region
 * fails. Each guest listener therefore needs a port that all clients of that region can reach.
 *
 * A guest listener that neither the topology nor a flag declares is *automatic*. It mirrors the listener that has the
 * same protocol, at a port that depends only on that listener's port and the region's name.
 */
import { type Problem, reporterOf } from "#core/config/problem.ts"
import { PORT_MAX } from "#core/model/host.ts"
import { type SecurityProtocol } from "#core/model/security-protocol.ts"
import { agentRegionFault, type NamedRegion } from "./agent-regions.ts"
import { fillReferences, type ReferenceValues } from "./references.ts"
import { type TopologyDocument } from "./schema.ts"
import { definedFields } from "#core/model/json.ts"

export interface TopologyListener {
  readonly name: string
  readonly port: number
  readonly protocol: SecurityProtocol
  /** The host and port to advertise instead of the agent's own host and the listener's port. */
  readonly advertised: { readonly host?: string; readonly port?: number }
  /** The other region whose clients use this listener. Undefined for the clients of the agent's own region. */
  readonly guests?: string
}

/** A listener of one particular agent. */
export interface ClientListener {
  readonly name: string
  readonly port: number
  readonly protocol: SecurityProtocol
  readonly advertised: { readonly host: string; readonly port: number }
  /** The region whose clients use this listener. */
  readonly clientsOf: string
  /** Present if this is an automatic guest listener. It is the name of the mirrored listener. */
  readonly mirrors?: string
}

/**
 * The port that is stored in an agent's database row if the agent has no plaintext listener. Other agents
 * take the row's port for a plaintext one.
 */
export const NO_PLAINTEXT_PORT = 0

/** The name of the listener for the agent's own region, if the topology declares none. */
const OWN_LISTENER = "clients"

export interface ListenerFlags {
  readonly region: string
  readonly port: number
  /** The agent's own advertised host. */
  readonly advertisedHost: string
  /** This offset is added to the ports in the topology. */
  readonly portOffset?: number
  /** The ports for plaintext clients of other regions, by region, as set by command-line flags. */
  readonly guestPorts: ReadonlyMap<string, number>
  /** The regions that get automatic guest listeners. */
  readonly guestRegions?: ReadonlyArray<string>
}

/**
 * Returns the distance from a listener's port to its automatic guest port for a region: a multiple of 10 from 100 to
 * 880. It is derived from the Adler-32 checksum of the name, so no other region affects it. The steps leave room for
 * neighboring listeners and agents, and the modulus keeps the large clouds' most used regions apart.
 *
 * Clients and firewalls store these ports, so the formula must never change. The Helm chart has it too.
 */
export const guestPortOffset = (region: string): number => {
  let [low, high] = [1, 0]
  for (const byte of Buffer.from(region)) {
    low = (low + byte) % 65_521
    high = (high + low) % 65_521
  }
  return 100 + 10 * ((high * 65_536 + low) % 79)
}

/**
 * Returns the agent's listeners. The listeners for its own region come first, starting with the plaintext one. If the
 * topology declares listeners for the agent's own region and none of them is plaintext, flags cannot open a plaintext
 * port.
 */
export const listenersOf = (
  declared: ReadonlyArray<TopologyListener>,
  { region, port, advertisedHost, guestPorts, guestRegions = [], portOffset = 0 }: ListenerFlags
): readonly [ClientListener, ...ReadonlyArray<ClientListener>] => {
  const made = ({ name, port: listened, protocol, advertised, guests = region }: TopologyListener): ClientListener => ({
    name,
    port: listened,
    protocol,
    advertised: { host: advertised.host ?? advertisedHost, port: advertised.port ?? listened },
    clientsOf: guests
  })
  const shifted = declared.map((listener) => ({ ...listener, port: listener.port + portOffset }))
  const plain = { protocol: "PLAINTEXT", advertised: {} } as const
  const [first = { ...plain, name: OWN_LISTENER, port }, ...own] = shifted
    .filter(({ guests }) => guests === undefined)
    .toSorted((left, right) => Number(isPlaintext(right)) - Number(isPlaintext(left)))
  const byFlag = [...guestPorts].map(([guests, listened]) => ({
    ...plain,
    name: `guests of ${guests}`,
    port: listened,
    guests
  }))
  const guests = [
    ...shifted.filter((each) => !(isPlaintext(each) && guestPorts.has(each.guests ?? ""))),
    ...(isPlaintext(first) ? byFlag : [])
  ].filter((each) => each.guests !== undefined && each.guests !== region)
  // Port 0 stands for any free port, from which no predictable port follows.
  const mirrored = [first, ...own].map(made).filter((each) => each.port !== 0)
  const automatic = mirrored.flatMap(({ name, port: listened, protocol, advertised: { host } }) =>
    guestRegions
      .filter(
        (other) => other !== region && !guests.some((each) => each.guests === other && each.protocol === protocol)
      )
      .map((clientsOf): ClientListener => {
        const guestPort = listened + guestPortOffset(clientsOf)
        const address = { port: guestPort, advertised: { host, port: guestPort } }
        return { name: `${name} for guests of ${clientsOf}`, protocol, clientsOf, mirrors: name, ...address }
      })
  )
  return [made(first), ...[...own, ...guests].map(made), ...automatic]
}

/**
 * Splits an agent's addresses into two groups: the address that is stored in the agent's own database row, and the
 * addresses that each get a separate row (regions/broker-ids.ts).
 */
export const registeredAddresses = (listeners: readonly [ClientListener, ...ReadonlyArray<ClientListener>]) => {
  const [first, ...others] = listeners
  return {
    row: isPlaintext(first) ? first.advertised : { host: first.advertised.host, port: NO_PLAINTEXT_PORT },
    addresses: (isPlaintext(first) ? others : listeners).map(({ clientsOf, protocol, advertised }) => ({
      clientsOf,
      protocol,
      ...advertised
    }))
  }
}

const isPlaintext = ({ protocol }: { readonly protocol: SecurityProtocol }): boolean => protocol === "PLAINTEXT"

type Declaration = NonNullable<TopologyDocument["listeners"]>[number]

export const checkedListeners = (
  declarations: ReadonlyArray<Declaration>,
  { regions, references }: { readonly regions: ReadonlyArray<NamedRegion>; readonly references: ReferenceValues },
  problems: Array<Problem>
): ReadonlyArray<TopologyListener> => {
  const seen = new Map<string, string>()
  /** Reports a problem if another listener already has this key. */
  const once = (key: string, path: string, message: (other: string) => string): void => {
    const other = seen.get(key)
    if (other === undefined) seen.set(key, path)
    else problems.push({ path, message: message(other) })
  }
  const own = declarations.filter(({ guests }) => guests === undefined).map(({ protocol = "PLAINTEXT" }) => protocol)
  const protocols = own.length === 0 ? ["PLAINTEXT"] : own
  return declarations.map(({ name, port, protocol = "PLAINTEXT", advertised, guests }, index) => {
    const path = `listeners[${index}]`
    once(`name ${name}`, `${path}.name`, (other) => `"${name}" is already used (${other}): names must differ`)
    once(`port ${port}`, `${path}.port`, (other) => `${port} is the port of ${other} too: give each listener its own`)
    const report = reporterOf(`${path}.`, problems)
    if (guests !== undefined) report("guests", agentRegionFault(regions, guests))
    if (!protocols.includes(protocol)) {
      const message = `is ${protocol}, which its guests do not have in their own region: write ${protocols.join(" or ")}, or add a ${protocol} listener without \`guests\``
      report("protocol", message)
    }
    once(`guests ${guests} ${protocol}`, guests === undefined ? path : `${path}.guests`, (other) =>
      guests === undefined
        ? `is for clients of an agent's own region, as ${other} is: set \`guests\` to the region whose clients it serves, or give it another protocol`
        : `has a listener already (${other}): one is enough for each protocol`
    )
    const filled = fillReferences(advertised ?? "", references)
    const address = "problem" in filled ? undefined : advertised === undefined ? {} : addressOf(filled.text)
    if ("problem" in filled) report("advertised", filled.problem)
    else if (address === undefined) {
      report("advertised", `${JSON.stringify(advertised)} is not an address: write "host", "host:port" or ":port"`)
    }
    return { name, port, protocol, advertised: address ?? {}, ...definedFields({ guests }) }
  })
}

/** Returns undefined if the text is not an address. */
const addressOf = (text: string): TopologyListener["advertised"] | undefined => {
  const match = /^(?:\[([0-9a-f:.]+)\]|([\w-]+(?:\.[\w-]+)*\.?))?(?::(\d{1,5}))?$/i.exec(text)
  if (match === null || text === "") return undefined
  const host = match[1] ?? match[2]
  const port = match[3] === undefined ? undefined : Number(match[3])
  if (port !== undefined && (port < 1 || port > PORT_MAX)) return undefined
  return definedFields({ host, port })
}
