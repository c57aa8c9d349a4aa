/**
 * Chooses the agents that lead background work [pure]. Leaders of merging, compaction and garbage collection exchange
 * many statements with the database, so they run in the sequencer's region, which follows the database's leaders.
 */
import { agentsForRole, areRolesInEffect, isProduction, preferring } from "./agent-profile.ts"
import { type OwnerCandidate } from "./rendezvous.ts"

export interface PlacedAgent extends OwnerCandidate {
  readonly region: string
}

/**
 * Returns the agents that do the background work of the sequencer's region, or of all regions if that region has no
 * members. The sequencer itself is included only if it is the only such agent, because producers wait for its thread.
 * While agents of an older version are members, the result is all members, among which those agents choose leaders too.
 */
export const agentsNearDatabase = <Agent extends PlacedAgent>(
  members: ReadonlyArray<Agent>,
  sequencer: PlacedAgent | undefined
): ReadonlyArray<Agent> => {
  if (!areRolesInEffect(members)) return members
  const near = preferring(members.filter(isProduction), ({ region }) => region === sequencer?.region)
  return preferring(agentsForRole("background", members, near), ({ session }) => session !== sequencer?.session)
}
