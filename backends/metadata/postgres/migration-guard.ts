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
import { refusal } from "./failure.ts"
import { migrationStatements } from "./migrations.ts"
import { type SchemaChanger } from "./schema-changer.ts"
import { type Statement } from "./statements.ts"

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
      ({ count }) => {
        if (count === 0) isLost = true
      },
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
