/** Whether the metadata database would keep working without one region [pure]. */
import { type DatabaseSurvivalStatus } from "./overview.ts"

export interface StandingDatabase {
  readonly isAnswering: boolean
  /** The database completes no commit, although it may respond to reads. */
  readonly isStalled: boolean
  /** The regions of the database's servers. The list is empty if they are unknown. */
  readonly regions: ReadonlyArray<string>
  /** Undefined for SQLite and in-memory databases, which run on the same machine as all agents. */
  readonly server?: PostgresServer | CockroachCluster | undefined
}

interface PostgresServer {
  readonly kind: "postgres"
}

interface CockroachCluster extends Pick<DatabaseSurvivalStatus, "goal"> {
  readonly kind: "cockroachdb"
  /** The topology's regions that map to the database's primary region. */
  readonly primaryRegions: ReadonlyArray<string>
}

export interface DatabaseLoss {
  readonly why: string
  /** The database may survive, but Meridian has no information that confirms it. */
  readonly isUnknown: boolean
}

/** Returns undefined if the database survives. `isAnotherDown` means that a second region has already failed. */
export const databaseLossWithout = (
  { regions, server }: StandingDatabase,
  lost: string,
  isAnotherDown: boolean
): DatabaseLoss | undefined => {
  if (regions.length > 0 && regions.every((region) => region === lost)) {
    return { why: `all servers of the metadata database are in ${lost}`, isUnknown: false }
  }
  if (server?.kind === "cockroachdb") return cockroachLoss(server, lost, isAnotherDown)
  if (server === undefined || (regions.length > 0 && !regions.includes(lost))) return undefined
  return unknown(`it is not known whether PostgreSQL accepts commits without ${lost}`)
}

const cockroachLoss = (
  { goal, primaryRegions }: CockroachCluster,
  lost: string,
  isAnotherDown: boolean
): DatabaseLoss | undefined => {
  switch (goal) {
    case "region":
      return isAnotherDown
        ? unknown("the metadata database is only guaranteed to survive one region failure")
        : undefined
    case "zone":
      if (primaryRegions.length === 0)
        return unknown("the primary region of the metadata database is not in the topology")
      return primaryRegions.includes(lost)
        ? { why: `all voting replicas of the metadata database are in ${lost}`, isUnknown: false }
        : undefined
    case "none":
      return unknown("the metadata database has no survival goal")
    case "unknown":
      return unknown("the survival goal of the metadata database is unknown")
  }
}

const unknown = (why: string): DatabaseLoss => ({ why, isUnknown: true })
