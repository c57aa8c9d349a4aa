/**
 * The region configuration of a CockroachDB database, derived from the topology [pure].
 *
 * The home region is the primary region. By default, the leaseholders of all tables are in that region, next to the
 * sequencer, so an append costs one round trip to the nearest other region. The two tables that every connection reads,
 * and that are rarely written, are `GLOBAL`. The `agents` table is not `GLOBAL`, because each membership renewal would
 * then have to wait for the clock uncertainty interval to pass.
 *
 * The statements apply only the difference between the topology and what the database reports, so an interrupted
 * configuration continues where it stopped. Regions are never removed.
 */
import { type DatabaseRegions } from "#core/ports/database-survival.ts"
import { quoteName } from "./failure.ts"
import { change, session, type Statement, namedByKey } from "./statements.ts"

export interface RegionConfig {
  readonly regions: ReadonlyArray<string>
  /** The primary region, which is one of `regions`. */
  readonly home: string
  /** The region that gets the leaseholders while the home region is down. It is one of `regions`. */
  readonly secondary?: string
}

export const NO_REGIONS: DatabaseRegions = {
  goal: "none",
  regions: [],
  primaryRegion: undefined,
  secondaryRegion: undefined
}

const REGIONS_THAT_SURVIVE_ONE = 3

export const expectsRegionGoal = ({ regions }: RegionConfig): boolean => regions.length >= REGIONS_THAT_SURVIVE_ONE

export const regionQueries = namedByKey({
  /** Lists the regions that the servers were started with (`--locality=region=…`). */
  clusterRegions: session("SHOW REGIONS FROM CLUSTER"),
  /** Unlike SHOW REGIONS, SHOW DATABASES needs no admin role and does not query other nodes for their zones. */
  databaseRegions:
    session(`SELECT survival_goal AS goal, primary_region AS "primaryRegion", secondary_region AS "secondaryRegion",
       array_to_string(regions, ',') AS regions
     FROM [SHOW DATABASES] WHERE database_name = current_database()`)
})

/**
 * Returns the statements that give the database its regions and its survival goal. The list is empty if it already has
 * them.
 */
export const regionStatements = (
  database: string,
  wanted: RegionConfig,
  actual: DatabaseRegions
): ReadonlyArray<Statement> => {
  const { regions, home, secondary } = wanted
  const primary = `PRIMARY REGION ${quoteName(home)}`
  // The first region of a database is added by making it the primary region.
  const isFirst = actual.primaryRegion === undefined
  const present = isFirst ? [home] : actual.regions
  const added = regions.filter((region) => !present.includes(region))
  const clauses = [
    isFirst && primary,
    ...added.map((region) => `ADD REGION IF NOT EXISTS ${quoteName(region)}`),
    // The survival goal is set as early as possible, because until then all voting replicas are in the primary region.
    expectsRegionGoal(wanted) && actual.goal !== "region" && "SURVIVE REGION FAILURE",
    // CockroachDB refuses to make a region the primary region while it is the secondary region.
    actual.secondaryRegion === home && "DROP SECONDARY REGION IF EXISTS",
    !isFirst && actual.primaryRegion !== home && primary,
    secondary !== undefined && actual.secondaryRegion !== secondary && `SET SECONDARY REGION ${quoteName(secondary)}`
  ]
  return clauses
    .filter((clause) => clause !== false)
    .map((clause, index) => change(`ALTER DATABASE ${quoteName(database)} ${clause}`, `placement-${index + 1}`))
}

export const globalTableStatements: ReadonlyArray<Statement> = ["migrations", "database_identity"].map((table) =>
  change(`ALTER TABLE ${table} SET LOCALITY GLOBAL`, `global-${table}`)
)

/**
 * The statements that shorten the garbage collection TTL of the log's tables. Otherwise, reads of the log would scan over
 * trimmed rows for hours, and every replica would keep hundreds of deleted checkpoints.
 */
export const logTtlSteps = Object.entries({ log: "commit_log", checkpoints: "checkpoints" }).map(([name, table]) => ({
  // Its column `target` is the object whose zone configuration applies: the table, its database, or the default range.
  readZone: session(`SHOW ZONE CONFIGURATION FROM TABLE ${table}`, `${name}-zone`),
  shorten: change(`ALTER TABLE ${table} CONFIGURE ZONE USING gc.ttlseconds = 600`, `${name}-ttl`)
}))

export const LOG_TTL_SQL = logTtlSteps.map(({ shorten }) => shorten.sql).join("; ")

/**
 * Returns the text that is stored in `database_identity` when the configuration is complete. Agents of older versions
 * repeat the configuration unless they find exactly the text that they expect. Their text has no secondary region, so
 * this text omits it too.
 */
export const regionConfigText = ({ regions, home }: RegionConfig): string =>
  `home ${home}; regions ${regions.join(", ")}`

/**
 * Returns whether an agent must apply the region configuration. Once it is complete, an operator may move the primary
 * region by hand, for example in an outage. That change does not make the configuration due, so a restarted agent does
 * not move the primary region back.
 */
export const isRegionConfigDue = (wanted: RegionConfig, actual: DatabaseRegions, recorded: string): boolean =>
  recorded !== regionConfigText(wanted) ||
  (expectsRegionGoal(wanted) && actual.goal !== "region") ||
  (wanted.secondary !== undefined &&
    actual.primaryRegion === wanted.home &&
    actual.secondaryRegion !== wanted.secondary)

/**
 * Returns a message that lists the regions that the cluster lacks for this configuration, or undefined if it has them
 * all.
 */
export const missingRegionsText = (wanted: RegionConfig, known: ReadonlyArray<string>): string | undefined => {
  const missing = wanted.regions.filter((region) => !known.includes(region))
  if (missing.length === 0) return undefined
  // CockroachDB Cloud prefixes a region's name with the cloud provider, so look for such names to suggest.
  const named = missing.flatMap((region) => {
    const name = known.find((candidate) => candidate.endsWith(`-${region}`))
    return name === undefined ? [] : [`${region}: ${name}`]
  })
  const present = known.length === 0 ? "its servers were started without --locality" : `it has ${known.join(", ")}`
  const fix = named.length === 0 ? "" : `; set metadata.regions: { ${named.join(", ")} }`
  return `the cluster has no region ${missing.join(", ")}: ${present}${fix}`
}
