/**
 * The order of regions in which the sequencer prefers to run [pure]: the home region, then the secondary region, then
 * any other. CockroachDB places its leases in the same order, so appends stay local to the leaseholder after the home
 * region fails.
 *
 * Within a region, agents with the role `sequence` come first. The region outranks the role, because every commit waits
 * for a round trip between the sequencer and the database.
 */
import { hasRole, isProduction } from "#core/model/agent-profile.ts"
import { type PlacedAgent } from "#core/model/near-database.ts"

export interface RegionPreference {
  readonly homeRegion: string
  /** Without a secondary region, all regions outside the home region rank equally. */
  readonly secondaryRegion?: string | undefined
  /** The regions with `agents: false`. They may have background agents, which never become the sequencer. */
  readonly bucketsOnlyRegions?: ReadonlyArray<string> | undefined
}

/** An agent of an agent group never becomes the sequencer, not even if no production agent is running. */
export const maySequence = ({ bucketsOnlyRegions = [] }: RegionPreference, agent: PlacedAgent): boolean =>
  isProduction(agent) && !bucketsOnlyRegions.includes(agent.region)

/** Ranks an agent by its region and then, if roles are in effect, by its role. A lower rank is better. */
export const agentRankOf = (preference: RegionPreference, agent: PlacedAgent, hasRoles: boolean): number =>
  2 * rankOf(preference, agent.region) + (hasRoles && !hasRole(agent, "sequence") ? 1 : 0)

/** A lower rank is better. The home region has rank 0, and ranks have no gaps. */
export const rankOf = (preference: RegionPreference, region: string): number => {
  if (region === preference.homeRegion) return 0
  return region === preference.secondaryRegion ? 1 : lastRankOf(preference)
}

export const lastRankOf = ({ secondaryRegion }: RegionPreference): number => (secondaryRegion === undefined ? 1 : 2)
