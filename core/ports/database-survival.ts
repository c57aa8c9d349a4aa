/** Which failures the metadata database is configured to survive. */

/** The region configuration of the database. Region names are those that the database uses. */
export interface DatabaseRegions {
  /**
   * `region`: voting replicas are spread over three regions. `zone`: they are all in the primary region. `none`: the
   * database has no regions, so CockroachDB guarantees nothing about where its replicas are.
   */
  readonly goal: "region" | "zone" | "none"
  readonly regions: ReadonlyArray<string>
  readonly primaryRegion: string | undefined
  readonly secondaryRegion: string | undefined
}

export interface DatabaseSurvival {
  /** The database's actual configuration, or undefined if the configuration has not been read recently. */
  readonly actual: DatabaseRegions | undefined
  /** True if the topology gives the database enough regions for the goal `region`. */
  readonly isRegionGoalExpected: boolean
  /** Why the configuration could not be read, or why it differs from the topology's. */
  readonly why: string | undefined
}

/** The facts from which the status predicts whether PostgreSQL accepts commits without a region. */
export interface PostgresFailover {
  readonly primaryRegion: string | null
  /** The primary's setting `meridian.failover_seconds`. Null if nothing is known to promote a standby. */
  readonly promotionMs: number | null
  /** The number of standbys that a commit waits for. Null unless they are a quorum (`ANY`) outside the primary's region. */
  readonly standbysNeeded: number | null
  /** The region of each connected standby that `synchronous_standby_names` lists by name, if it is known. */
  readonly standbyRegions: ReadonlyArray<string>
  /** The regions in which the agent reaches a server. */
  readonly reachedRegions: ReadonlyArray<string>
  /** The setting `meridian.patroni_version`, or null if it is not a version. It is absent without Patroni. */
  readonly patroniVersion?: string | null
}

/**
 * The largest loss that a committed row is known to survive (backends/metadata/postgres/durability-rule.ts). It is
 * `unknown` if the configuration could not be read recently. `why` explains why it is not `region`, and names the fix.
 * With `mayPass`, the state can end without a change by the operator.
 */
export type ServerDurability = { readonly kind: "postgres" | "cockroachdb"; readonly failover?: PostgresFailover } & (
  | { readonly survives: "region" }
  | { readonly survives: "server" | "nothing" | "unknown"; readonly why: string; readonly mayPass?: true }
)

/** A `local` database is SQLite, or in memory. */
export type DatabaseDurability = ServerDurability | { readonly kind: "local" }

export const LOCAL_DATABASE: DatabaseDurability = { kind: "local" }
