/**
 * The order of regions in which the sequencer prefers to run [pure]: the home region, then the secondary region, then
 * any other. CockroachDB places its leases in the same order, so appends stay local to the leaseholder after the home
 * region fails.
 *
 * PostgreSQL's primary stays where a failover has put it. If that is not the home region, the order is the primary's
 * region, then the home region, then any other.
 *
 * Within a region, agents with the role `sequence` come first. The region outranks the role, because every commit waits
 * for a round trip between the sequencer and the database.
 */
import { hasRole, isProduction, type PlacedAgent } from "#core/model/agent-profile.ts"

export interface RegionPreference {
  readonly homeRegion: string
  /** Without a secondary region, all regions outside the home region rank equally. */
  readonly secondaryRegion?: string | undefined
  /** Returns the region of PostgreSQL's primary, or undefined if there is none to follow. */
  readonly primaryRegion?: (() => string | undefined) | undefined
  /** The regions with `agents: false`. They may have background agents, which never become the sequencer. */
  readonly bucketsOnlyRegions?: ReadonlyArray<string> | undefined
}

/** An agent of an agent group never becomes the sequencer, not even if no production agent is running. */
export const maySequence = ({ bucketsOnlyRegions = [] }: RegionPreference, agent: PlacedAgent): boolean =>
  isProduction(agent) && !bucketsOnlyRegions.includes(agent.region)

/** Ranks an agent by its region and then by its role. A lower rank is better. */
export const agentRankOf = (preference: RegionPreference, agent: PlacedAgent): number =>
  2 * rankOf(preference, agent.region) + (hasRole(agent, "sequence") ? 0 : 1)

/** A lower rank is better. The best region has rank 0, and ranks have no gaps. */
export const rankOf = (preference: RegionPreference, region: string): number => {
  const preferred = preferredRegionsOf(preference)
  return preferred.includes(region) ? preferred.indexOf(region) : preferred.length
}

export const lastRankOf = (preference: RegionPreference): number => preferredRegionsOf(preference).length

const preferredRegionsOf = (preference: RegionPreference): ReadonlyArray<string> => {
  const { homeRegion, secondaryRegion, primaryRegion } = preference
  const primary = primaryRegion?.() ?? homeRegion
  if (primary !== homeRegion) return [primary, homeRegion]
  return secondaryRegion === undefined ? [homeRegion] : [homeRegion, secondaryRegion]
}

/** Builds `RegionPreference.primaryRegion` from what the database adapter reports. A region without agents is ignored. */
export const followPrimary =
  (reported: () => string | undefined, agentRegions: ReadonlyArray<string>) => (): string | undefined => {
    const primary = reported()
    return agentRegions.find((region) => region === primary)
  }
