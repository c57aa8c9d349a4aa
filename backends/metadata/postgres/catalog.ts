/**
 * Lists all statements that the PostgreSQL adapter can send in one dialect [pure]. `meridian metadata` and the SQL lint
 * use the list, and test/lint/sql-subset.ts checks that it is complete.
 */
import { ringStatements } from "./body-ring.ts"
import { DIALECTS, type DialectName, sqlOf } from "./dialect.ts"
import {
  bootstrapStatements,
  createTablesUnlocked,
  MIGRATIONS,
  migrationStatements,
  statementsOf,
  tableChangedBy,
  unlockTable
} from "./migrations.ts"
import {
  globalTableStatements,
  logTtlSteps,
  NO_REGIONS,
  type RegionConfig,
  regionQueries,
  regionStatements
} from "./region-config.ts"
import {
  clearings,
  confirmStatements,
  copyStatements,
  guardedAppend,
  historyStatements,
  logStatements,
  memberStatements,
  readConnections,
  readReplication,
  readStandbyNames,
  sessionStatements,
  type Statement,
  transactionStatements,
  transferStatements
} from "./statements.ts"

interface CatalogOptions {
  readonly dialect: DialectName
  readonly database: string
  readonly regionConfig: RegionConfig
}

/** Returns the statements, starting with the migrations in order. */
export const everyStatement = ({ dialect, database, regionConfig }: CatalogOptions): ReadonlyArray<Statement> => {
  const { setUp, role, timeline } = DIALECTS[dialect]
  const migrations = MIGRATIONS.flatMap(statementsOf)
  return [
    ...bootstrapStatements,
    ...migrations,
    ...Object.values(migrationStatements),
    ...(dialect === "cockroachdb"
      ? cockroachDbStatements(database, regionConfig, migrations)
      : [
          guardedAppend,
          readConnections,
          readReplication,
          readStandbyNames,
          ...Object.values(ringStatements),
          ...Object.values(confirmStatements),
          ...Object.values(transactionStatements)
        ]),
    ...Object.values(sessionStatements),
    ...setUp,
    ...role,
    ...(timeline === undefined ? [] : [timeline]),
    ...Object.values(logStatements),
    ...Object.values(historyStatements),
    ...Object.values(memberStatements),
    ...Object.values(copyStatements),
    ...Object.values(transferStatements),
    ...clearings.flatMap(({ find, remove }) => [find, remove])
  ].map((statement) => ({ ...statement, sql: sqlOf(statement, dialect) }))
}

const cockroachDbStatements = (
  database: string,
  regionConfig: RegionConfig,
  migrations: ReadonlyArray<Statement>
): ReadonlyArray<Statement> => {
  const tableChanges = [...globalTableStatements, ...logTtlSteps.map(({ shorten }) => shorten)]
  const changedTables = new Set(
    [...migrations, ...tableChanges].flatMap((statement) => tableChangedBy(statement) ?? [])
  )
  // Some statements are needed only when the secondary region becomes the home region. This made-up state produces
  // them.
  const elsewhere = { ...NO_REGIONS, primaryRegion: "another", secondaryRegion: regionConfig.home }
  return [
    ...Object.values(regionQueries),
    ...logTtlSteps.map(({ readZone }) => readZone),
    ...regionStatements(database, regionConfig, NO_REGIONS),
    ...tableChanges,
    ...regionStatements(database, regionConfig, elsewhere),
    createTablesUnlocked,
    ...Array.from(changedTables, unlockTable)
  ]
}
