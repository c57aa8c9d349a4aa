/**
 * Finds the guest listeners that an agent of an agent group lacks [pure]. Only the agents of a region lead the topics
 * that are pinned to it, so the agent group's clients in its other regions must be able to connect to those agents.
 */
import { agentGroupOf } from "#core/model/agent-profile.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"
import { addressFor } from "#regions/client-view.ts"
import { NO_PLAINTEXT_PORT } from "#regions/topology/listeners.ts"

type Directory = Pick<PeerDirectory["Service"], "self" | "addresses" | "members">

/** Returns a note for each missing listener. All agents of the agent group in one region return the same texts. */
export const guestListenerNotes = (
  { self, addresses, members }: Directory,
  pinnedRegions: ReadonlyArray<string>
): ReadonlyArray<string> => {
  const group = agentGroupOf(self)
  if (group === undefined || !pinnedRegions.includes(self.region)) return []
  const protocols = new Set(addresses.flatMap(({ clientsOf, protocol }) => (clientsOf === self.region ? protocol : [])))
  if (self.port !== NO_PLAINTEXT_PORT) protocols.add("PLAINTEXT")
  const regions = new Set(members().flatMap(({ region }) => (region === self.region ? [] : region)))
  return [...regions].flatMap((clientsOf) =>
    [...protocols]
      .filter((protocol) => addressFor(addresses, { clientsOf, protocol }) === undefined)
      .map(
        (protocol) =>
          `the ${protocol} clients of agent group ${group.name} in ${clientsOf} cannot reach the topics that are ` +
          `pinned to ${self.region}: give its agents in ${self.region} a guest listener for ${clientsOf}`
      )
  )
}
