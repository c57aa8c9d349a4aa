/**
 * Predicts whether clients could still reach an agent if one region failed [pure].
 *
 * A client can use only a listener for its own region and protocol (regions/client-view.ts). The prediction therefore
 * compares the listeners that the region's agents have opened with those of the live agents elsewhere. It includes the
 * guests from a region that is already down.
 */
import { type Listener } from "#regions/agent-report.ts"
import { type ClientFailover, type RegionLoss } from "./overview.ts"

/** A live production agent of a region that serves clients. */
export interface ListeningAgent {
  readonly region: string
  /** A fenced agent may not be able to serve anybody. */
  readonly isFenced: boolean
  /** Undefined if the agent is starting. */
  readonly listeners: ReadonlyArray<Listener> | undefined
}

/** `regions` are those that have clients. */
export const clientFailoverOf = (
  agents: ReadonlyArray<ListeningAgent>,
  regions: ReadonlyArray<string>,
  lost: string
): ClientFailover => {
  const own = agents.filter(({ region }) => region === lost)
  const others = agents.filter(({ region }) => region !== lost)
  // A region that is down reports nothing, so assume that it has the protocols of the other regions.
  const used = own.length > 0 ? own.flatMap(({ listeners = [] }) => listeners) : assumedListeners(others, lost)
  const offered = (isFenced: boolean): ReadonlySet<string> =>
    new Set(others.flatMap((agent) => (agent.isFenced === isFenced ? (agent.listeners?.map(nameOf) ?? []) : [])))
  const [working, fenced] = [offered(false), offered(true)]
  const lacking = [...new Map(used.map((listener) => [nameOf(listener), listener])).values()].filter(
    (listener) => regions.includes(listener.clientsOf) && !working.has(nameOf(listener))
  )
  const isReported = others.every(({ listeners }) => listeners !== undefined)
  const stranded = isReported ? lacking.filter((listener) => !fenced.has(nameOf(listener))) : []
  if (stranded.length > 0) {
    const why = `no live agent outside ${lost} has a guest listener for ${stranded.map(nameOf).join(", ")}`
    return { goOn: false, why, stranded }
  }
  if (used.length > 0 && lacking.length === 0) return { goOn: true, why: null, stranded }
  const why = `it is not known whether a working agent outside ${lost} has a guest listener for its clients`
  return { goOn: false, why, stranded, isUnknown: true }
}

const assumedListeners = (agents: ReadonlyArray<ListeningAgent>, clientsOf: string): ReadonlyArray<Listener> =>
  agents.flatMap(({ region, listeners = [] }) =>
    listeners.flatMap((listener) => (listener.clientsOf === region ? { ...listener, clientsOf } : []))
  )

const nameOf = ({ clientsOf, protocol }: Listener): string => `${clientsOf} (${protocol})`

/** Writes continue only if clients can send them. A certain reason why they stop replaces an uncertain one. */
export const withClients = (loss: RegionLoss, clients: ClientFailover): RegionLoss => {
  const { writes } = loss
  if (clients.goOn || !(writes.goOn || (writes.isUnknown && !clients.isUnknown))) return { ...loss, clients }
  const { why, isUnknown } = clients
  return { ...loss, clients, writes: { goOn: false, why, isByClients: true, ...(isUnknown && { isUnknown }) } }
}
