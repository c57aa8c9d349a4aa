/**
 * Brings the database schema up to date. Several processes can safely do so at once (migration-guard.ts).
 *
 * Every statement is idempotent, and each migration is recorded once. Migrations only go forward, and a schema that is
 * newer than this program is left unchanged.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { FORMAT_LEVEL_NOTE } from "#core/ports/format-note.ts"
import { readRingState, ringStatements } from "./body-ring.ts"
import { type Run } from "./database.ts"
import { PostgresFailure, refusal, UNDEFINED_TABLE } from "./failure.ts"
import { type SchemaSession, withGuard } from "./migration-guard.ts"
import { bootstrapStatements, MIGRATIONS, migrationStatements, SCHEMA_VERSION, statementsOf } from "./migrations.ts"
import { type RegionConfig } from "./region-config.ts"
import { setRegions } from "./configure-regions.ts"
import { historyStatements, sessionStatements } from "./statements.ts"
import { versionAt } from "#backends/metadata/schema-level.ts"

export interface SchemaState {
  /** 0 if Meridian's tables do not exist yet. */
  readonly version: number
  /** The version that this program migrates to at the log's current format level. */
  readonly versionKnown: number
  readonly identity: { readonly databaseId: Uuid; readonly cluster: string; readonly placement: string } | undefined
}

interface MigrateOptions {
  readonly cluster: string
  readonly regionConfig: RegionConfig
}

export interface Migrated {
  /** The names of the migrations that this process applied. */
  readonly applied: ReadonlyArray<string>
}

export const readSchemaState = async (run: Run): Promise<SchemaState> => {
  const row = async (...query: Parameters<Run>): Promise<Record<string, unknown> | undefined> => {
    try {
      return (await run(...query)).rows[0]
    } catch (error) {
      if (error instanceof PostgresFailure && error.code === UNDEFINED_TABLE) return undefined
      throw error
    }
  }
  const version = Number((await row(sessionStatements.schemaVersion))?.["version"] ?? 0)
  if (version > SCHEMA_VERSION) throw refusal("Misconfigured", newerMessage(version), "statement")
  const identity = version === 0 ? undefined : await row(sessionStatements.identity)
  const formatLevel = version === 0 ? undefined : await row(historyStatements.progress, FORMAT_LEVEL_NOTE)
  const versionKnown = versionAt(MIGRATIONS, Number(formatLevel?.["value"] ?? 1))
  return { version, versionKnown, identity: identity as SchemaState["identity"] }
}

const newerMessage = (version: number): string =>
  `the database has schema version ${version}, newer than the ${SCHEMA_VERSION} that this release supports: run a newer release of Meridian`

/**
 * Applies the missing migrations. Fails with a `PostgresFailure`. A new CockroachDB database gets its regions before
 * its tables, so that the survival goal already applies to the first commit. If setting the regions fails, the
 * migration continues, and `configure` later retries that step and reports any failure.
 */
export const migrate = async (session: SchemaSession, options: MigrateOptions): Promise<Migrated> => {
  const { run } = session
  for (const statement of bootstrapStatements) await session.changer.change(statement)
  return await withGuard(session, async (change) => {
    const { version, versionKnown } = await readSchemaState(run)
    if (version === 0 && session.dialect === "cockroachdb") await setRegions(session, options.regionConfig, change)
    const applied: Array<string> = []
    for (const migration of MIGRATIONS.slice(version, versionKnown)) {
      for (const statement of statementsOf(migration)) await change(statement)
      await run(migrationStatements.recordMigration, migration.version, migration.name)
      applied.push(`${migration.version} ${migration.name}`)
    }
    if (session.dialect === "postgres" && !(await readRingState(run)).exists) {
      await change(ringStatements.create)
      applied.push("log bodies")
    }
    await run(migrationStatements.recordIdentity, session.uuid(), options.cluster)
    return { applied }
  })
}
