/**
 * Lets one process at a time change the schema.
 *
 * The migration guard is a lock, stored as a row with an expiry time. The process that holds the guard extends it while
 * it works, and another process can take the guard after it has expired. A paused process may resume after another has
 * taken the guard. That does no harm, because every schema change is idempotent.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Run } from "./database.ts"
import { type DialectName } from "./dialect.ts"
import { refusal, UNIQUE_VIOLATION } from "./failure.ts"
import { createTablesUnlocked, migrationStatements, tableChangedBy, unlockTable } from "./migrations.ts"
import { type Statement } from "./statements.ts"
import { type PostgresConnection } from "./connection.ts"
import { errnoOf } from "#backends/errno.ts"

/** The context that a migration or a region configuration needs. */
export interface SchemaSession {
  readonly dialect: DialectName
  readonly database: string
  /** Runs queries and row changes on the ordinary connections. */
  readonly run: Run
  readonly changer: SchemaChanger
  /** Returns a new random id. */
  readonly uuid: () => Uuid
  readonly signal: AbortSignal
}

/**
 * Runs a schema change. It fails instead if this process has lost the migration guard, or if the caller has cancelled
 * the call.
 */
export type Change = (statement: Statement) => Promise<void>

/** Waits for the migration guard, and holds it while `work` runs. Fails with a `PostgresFailure`. */
export const withGuard = async <A>(session: SchemaSession, work: (change: Change) => Promise<A>): Promise<A> => {
  const { run, changer, signal } = session
  const holder = session.uuid()
  await run(migrationStatements.makeGuard, holder)
  while ((await run(migrationStatements.takeGuard, holder)).count === 0) {
    await sleep(metadataStoreLimits.migrationPollMs)
  }
  let isLost = false
  let extending: Promise<void> = Promise.resolve()
  const timer = setInterval(() => {
    extending = run(migrationStatements.keepGuard, holder).then(
      ({ count }) => void (isLost ||= count === 0),
      // The next attempt to extend the guard may succeed. If all attempts fail, the guard expires.
      () => undefined
    )
  }, metadataStoreLimits.migrationGuardMs / 3)
  try {
    return await work(async (statement) => {
      if (signal.aborted) throw refusal("TimedOut", "the migration was cancelled", "statement")
      if (isLost) throw refusal("Unavailable", "another process has taken over the migration", "statement")
      await changer.change(statement)
    })
  } finally {
    clearInterval(timer)
    await extending
    await run(migrationStatements.leaveGuard, holder).catch(() => undefined)
  }
}

export type SchemaConnection = Pick<PostgresConnection, "run" | "close" | "isUsable" | "facts">

/**
 * The codes for a conflict with another process that is making the same change. Such conflicts occur because PostgreSQL
 * checks for an object and creates it in two steps.
 */
const CONFLICTS: ReadonlySet<string> = new Set([UNIQUE_VIOLATION, "42P07", "42710", "40001", "40P01", "55P03"])
const SCHEMA_LOCKED = "57000"

/**
 * Runs schema changes one at a time, on a dedicated connection with a long statement timeout.
 *
 * The connection is opened on first use, and again after a failure has closed it. CockroachDB 26.1 and later lock the
 * schema of new tables, and refuse some changes to a locked table. This class therefore creates tables unlocked. A
 * table that an older agent created may still be locked. If CockroachDB refuses a change to such a table, this class
 * unlocks the table and retries.
 */
export class SchemaChanger {
  private readonly open: () => Promise<SchemaConnection>
  private connection: SchemaConnection | undefined

  constructor(open: () => Promise<SchemaConnection>) {
    this.open = open
  }

  /** Fails with a PostgresFailure. */
  async change(statement: Statement): Promise<void> {
    try {
      await this.retryConflicts(statement)
    } catch (error) {
      const table = tableChangedBy(statement)
      if (errnoOf(error) !== SCHEMA_LOCKED || table === undefined) throw error
      await this.retryConflicts(unlockTable(table))
      await this.retryConflicts(statement)
    }
  }

  async close(): Promise<void> {
    await this.connection?.close()
  }

  private async retryConflicts(statement: Statement): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        const connection = await this.connect()
        return void (await connection.run(statement, [], metadataStoreLimits.migrationStatementMs))
      } catch (error) {
        if (!CONFLICTS.has(errnoOf(error)) || attempt >= metadataStoreLimits.schemaChangeAttemptsMax) throw error
        await sleep(Math.random() * metadataStoreLimits.migrationPollMs)
      }
    }
  }

  private async connect(): Promise<SchemaConnection> {
    if (this.connection?.isUsable === true) return this.connection
    const connection = await this.open()
    this.connection = connection
    if (connection.facts.dialect.name !== "cockroachdb") return connection
    await connection.run(createTablesUnlocked, [], metadataStoreLimits.postgresStatementMs).catch((error: unknown) => {
      // CockroachDB versions that do not have this session variable do not lock tables either, so the error is ignored.
      if (!connection.isUsable) throw error
    })
    return connection
  }
}
