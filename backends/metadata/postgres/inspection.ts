/**
 * Inspects a database server for operators: its version, the schema, the user's permissions, the clock and the latency.
 */
import { Effect } from "effect"
import { type DatabaseServer } from "#core/ports/database-servers.ts"
import { type DatabaseRegions } from "#core/ports/database-survival.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type PostgresServer } from "./login.ts"
import { queryReplication } from "./append-guard.ts"
import { type Replication } from "./durability-rule.ts"
import { PostgresDatabase, rowsOf, type Run } from "./database.ts"
import { PostgresFailure, refusal } from "./failure.ts"
import { TABLES } from "./migrations.ts"
import { type SchemaState, readSchemaState } from "./migrator.ts"
import { expectsRegionGoal, type RegionConfig } from "./region-config.ts"
import { readDatabaseRegions, requireClusterRegions } from "./configure-regions.ts"
import { type PostgresServers, openServers } from "./servers.ts"
import { logStatements, sessionStatements } from "./statements.ts"

export interface Inspection {
  /** The text that the server's `version()` returns. */
  readonly version: string
  readonly isEncrypted: boolean
  readonly isPooled: boolean
  readonly schema: SchemaState
  /** The tables on which this user lacks a permission. Empty if the tables do not exist yet. */
  readonly permissionsMissing: ReadonlyArray<string>
  /** Whether this user can apply the missing migrations. It is true if no migration is missing. */
  readonly mayMigrate: boolean
  /** CockroachDB's regions and survival goal. Undefined for PostgreSQL. */
  readonly survival: InspectedSurvival | undefined
  /** Undefined for CockroachDB. */
  readonly replication: Replication | undefined
  /** The server's clock minus the local clock. The network latency limits its accuracy. */
  readonly clockDifferenceMs: number
  /** The median latency of reading the log's newest entry. Undefined if the tables do not exist yet. */
  readonly tailMs: number | undefined
}

export interface InspectedSurvival {
  /** The database's regions and survival goal, or undefined if they could not be read. */
  readonly actual: DatabaseRegions | undefined
  readonly isRegionGoalExpected: boolean
  /**
   * The reason why the survival goal could not be read, or why the CockroachDB cluster cannot provide the regions that
   * the topology needs.
   */
  readonly obstacle: string | undefined
}

const TAIL_READS = 5

/** Returns the state of each server, in the given order. Only a comparison of all servers reveals a replaced primary. */
export const survey = (all: ReadonlyArray<PostgresServer>): Effect.Effect<ReadonlyArray<DatabaseServer>> =>
  Effect.scoped(
    Effect.flatMap(openServers(all), (servers) => Effect.promise(() => servers.survey().then(() => servers.describe())))
  )

/** Inspects the server without changing anything. */
export const inspect = (server: PostgresServer, wanted: RegionConfig): Effect.Effect<Inspection, MetadataError> =>
  Effect.flatMap(openServers([server]), (servers) =>
    new PostgresDatabase(servers).call({ operation: "inspect", kind: "read" }, async (run) => {
      const schema = await readSchemaState(run)
      const facts = servers.facts
      if (facts === undefined) throw refusal("Unavailable", "the server was lost while it was inspected")
      const isUsable = schema.version >= schema.versionKnown
      return {
        version: facts.version,
        isEncrypted: facts.isEncrypted,
        isPooled: facts.isPooled,
        schema,
        permissionsMissing: isUsable ? await permissionsMissing(run) : [],
        mayMigrate: isUsable || (await run(sessionStatements.mayCreateTables)).rows[0]?.["mayCreate"] === true,
        survival: facts.dialect.name === "cockroachdb" ? await inspectSurvival(run, wanted) : undefined,
        replication: facts.dialect.name === "postgres" ? await inspectReplication(run, servers) : undefined,
        clockDifferenceMs: await clockDifferenceMs(run),
        tailMs: isUsable ? await measureTailMs(run) : undefined
      }
    })
  ).pipe(Effect.scoped)

const inspectReplication = async (run: Run, servers: PostgresServers): Promise<Replication> => {
  const { waitsFor, connected, region, hasPatroni, isStandby } = await queryReplication(run, servers)
  return { waitsFor, connected, region, hasPatroni, isStandby }
}

export const inspectSurvival = async (run: Run, wanted: RegionConfig): Promise<InspectedSurvival> => {
  const isRegionGoalExpected = expectsRegionGoal(wanted)
  let actual: DatabaseRegions | undefined
  try {
    actual = await readDatabaseRegions(run)
    if (isRegionGoalExpected && actual.goal !== "region") await requireClusterRegions(run, wanted)
    return { actual, isRegionGoalExpected, obstacle: undefined }
  } catch (error) {
    if (!(error instanceof PostgresFailure)) throw error
    return { actual, isRegionGoalExpected, obstacle: error.message }
  }
}

const permissionsMissing = async (run: Run): Promise<ReadonlyArray<string>> => {
  const rows = rowsOf<{ readonly table: string; readonly mayRead: boolean; readonly mayWrite: boolean }>(
    await run(sessionStatements.privileges, TABLES)
  )
  return rows.filter(({ mayRead, mayWrite }) => !mayRead || !mayWrite).map(({ table }) => table)
}

const clockDifferenceMs = async (run: Run): Promise<number> => {
  const beforeMs = Date.now()
  const nowMs = Number((await run(logStatements.now)).rows[0]?.["nowMs"])
  return Math.round(nowMs - (beforeMs + Date.now()) / 2)
}

const measureTailMs = async (run: Run): Promise<number> => {
  const timesMs: Array<number> = []
  // The first read is not measured, because it also prepares the statement.
  await run(logStatements.tail, 0)
  for (let index = 0; index < TAIL_READS; index += 1) {
    const startedAtMs = performance.now()
    await run(logStatements.tail, 0)
    timesMs.push(performance.now() - startedAtMs)
  }
  return timesMs.toSorted((left, right) => left - right)[Math.floor(TAIL_READS / 2)]!
}
