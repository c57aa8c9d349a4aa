/**
 * Decides whether the database is down for all agents, or whether this agent may only be cut off [pure].
 *
 * An agent that responds and can commit disproves an outage. An agent that does not respond may be dead, or may be
 * working on the other side of a partition. Such agents must therefore be a minority, in which a database that
 * replicates across regions cannot commit.
 */
import { type DatabaseDurability } from "#core/ports/database-survival.ts"

export interface Witness {
  readonly region: string
  readonly state: "stalled" | "committing" | "silent"
}

export interface Electorate {
  /** The regions that run agents. They come from the topology, because a cut-off agent's member list may be outdated. */
  readonly regions: ReadonlyArray<string>
  /** False if the database can commit in a region that is cut off. Every region must then confirm the outage. */
  readonly isMajorityEnough: boolean
}

export const isOutage = (witnesses: ReadonlyArray<Witness>, { regions, isMajorityEnough }: Electorate): boolean => {
  if (witnesses.some(({ state }) => state === "committing")) return false
  const shares = regions.map((region) => stalledShareOf(witnesses.filter((witness) => witness.region === region)))
  if (regions.length === 1) return shares[0]! > 1 / 2
  const confirming = shares.filter((share) => share >= 1 / 2).length
  return isMajorityEnough ? confirming > regions.length / 2 : confirming === regions.length
}

const stalledShareOf = (witnesses: ReadonlyArray<Witness>): number =>
  witnesses.filter(({ state }) => state === "stalled").length / Math.max(1, witnesses.length)

/** Returns `Electorate.isMajorityEnough` for a database, or undefined if its configuration is unknown. */
export const isMajorityEnoughFor = (database: DatabaseDurability): boolean | undefined => {
  // All agents run on the machine of a local database, so no partition separates them.
  if (database.kind === "local") return true
  return database.survives === "unknown" ? undefined : database.survives === "region"
}
