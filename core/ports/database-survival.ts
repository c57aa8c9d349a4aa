/** Which failures the metadata database is configured to survive, as CockroachDB reports it. */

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

/** What is known about the copies of a committed row. A field is undefined if it could not be read recently. */
export type DatabaseDurability =
  /** SQLite, or a database in memory. */
  | { readonly kind: "local" }
  /** `hasStandby` means that every commit waits for a synchronous standby. */
  | { readonly kind: "postgres"; readonly hasStandby: boolean | undefined }
  | { readonly kind: "cockroachdb"; readonly goal: DatabaseRegions["goal"] | undefined }

export const LOCAL_DATABASE: DatabaseDurability = { kind: "local" }
