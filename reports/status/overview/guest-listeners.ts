/**
 * Lists an agent's listeners, and the guest listeners that it lacks [pure]. Only the agents of a region lead the topics that are pinned to
 * it, so the clients of other regions must be able to connect to those agents.
 */
import { agentGroupOf } from "#core/model/agent-profile.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"
import { addressFor, type Audience } from "#regions/client-view.ts"
import { NO_PLAINTEXT_PORT } from "#regions/topology/listeners.ts"

type Directory = Pick<PeerDirectory["Service"], "self" | "addresses" | "members">

/** Returns the clients that can reach this agent. */
export const listenersOf = ({ self, addresses }: Pick<Directory, "self" | "addresses">): ReadonlyArray<Audience> => {
  const plaintext: Audience = { clientsOf: self.region, protocol: "PLAINTEXT" }
  const isInRow = self.port !== NO_PLAINTEXT_PORT && addressFor(addresses, plaintext) === undefined
  return [...addresses.map(({ clientsOf, protocol }) => ({ clientsOf, protocol })), ...(isInRow ? [plaintext] : [])]
}

/** Returns the clients that cannot reach this agent, if topics are pinned to its region. */
export const missingListenersOf = (
  { self, addresses, members }: Directory,
  pinnedRegions: ReadonlyArray<string>
): ReadonlyArray<Audience> => {
  if (!pinnedRegions.includes(self.region)) return []
  const own = listenersOf({ self, addresses }).filter(({ clientsOf }) => clientsOf === self.region)
  const regions = new Set(members().flatMap(({ region }) => (region === self.region ? [] : region)))
  return [...regions]
    .flatMap((clientsOf) => own.map(({ protocol }) => ({ clientsOf, protocol })))
    .filter((audience) => addressFor(addresses, audience) === undefined)
}

/**
 * Returns a note for each listener that an agent of an agent group lacks. All of the group's agents in one region return
 * the same texts. The listeners of production agents are part of the placement's status instead (placement-status.ts).
 */
export const guestListenerNotes = (
  directory: Directory,
  pinnedRegions: ReadonlyArray<string>
): ReadonlyArray<string> => {
  const { self } = directory
  const group = agentGroupOf(self)
  if (group === undefined) return []
  return missingListenersOf(directory, pinnedRegions).map(
    ({ clientsOf, protocol }) =>
      `the ${protocol} clients of agent group ${group.name} in ${clientsOf} cannot reach the topics that are ` +
      `pinned to ${self.region}: give its agents in ${self.region} a guest listener for ${clientsOf}`
  )
}
