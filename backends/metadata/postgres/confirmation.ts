/**
 * Keeps agents from relying on commits that no standby has.
 *
 * PostgreSQL hides a commit while it waits for the synchronous standby. But if the wait is cancelled, or the server
 * restarts, the commit becomes visible although a failover can still lose it. The WAL is replicated in order, so any
 * later commit on that server confirms it. A write that changes a row therefore needs nothing more. Three cases do:
 * - The newest rows of the log. Their reader calls `confirm`, unless the sequencer sends it the rows.
 * - A write that changes no row. It may have found the rows of an earlier attempt, and it does not wait by itself.
 * - A read whose rows permit a deletion: checkpoints, segment lists and progress notes.
 *
 * Index pages are used only after a confirmed entry refers to them, and that entry follows their confirmed write.
 * Memberships, shard notes and missing copies are hints, which are harmless to lose after they have been read.
 */
import { randomInt } from "node:crypto"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { firstSeqOf } from "#backends/metadata/row-anchor.ts"
import { type RowSpan } from "#core/ports/metadata-store.ts"
import { ringStatements } from "./body-ring.ts"
import { type AfterStatement, type Run } from "./database.ts"
import { type PostgresFailure, refusal } from "./failure.ts"
import {
  confirmStatements,
  guardedAppend,
  historyStatements,
  logStatements,
  readStandbyNames,
  type Statement,
  transferStatements
} from "./statements.ts"

/** See `confirmStatements`. Two processes with the same key only wait for each other. */
export const LOCK_KEY = randomInt(2 ** 31)

const CONFIRMED_READS: ReadonlySet<Statement> = new Set([
  historyStatements.checkpoints,
  historyStatements.segmentLists,
  historyStatements.progress,
  transferStatements.progressNotes
])

/** If these writes change no row, their caller reads the log and relies on nothing else. */
const CONDITIONAL_WRITES: ReadonlySet<Statement> = new Set([
  logStatements.append,
  guardedAppend,
  ringStatements.append,
  ringStatements.guardedAppend,
  logStatements.discard,
  ...Object.values(confirmStatements)
])

/** The statement names every nonce, so it cannot succeed on a new primary that has only some of the rows. */
export const confirmRows = async (run: Run, rows: RowSpan & { readonly shard: number }): Promise<void> => {
  const { shard, lastSeq, nonces } = rows
  const { count } = await run(confirmStatements.rows, LOCK_KEY, shard, firstSeqOf(rows), lastSeq, nonces)
  if (count === nonces.length) return
  throw refusal("Unavailable", `a row up to seq ${lastSeq} was gone before a standby confirmed it`, "statement")
}

/** Waits until the synchronous standby, if there is one, has all commits that are visible on the server. */
export const confirmCommits = async (run: Run): Promise<void> => {
  const [setting] = (await run(readStandbyNames)).rows
  if (setting?.["has_standby"] === true) await run(confirmStatements.commits, LOCK_KEY)
}

export const confirmationOverdue = (): PostgresFailure =>
  refusal("Unavailable", "the database's synchronous standby is not confirming commits", "statement")

const isInDoubt = (statement: Statement, count: number): boolean =>
  statement.kind === "write"
    ? count === 0 && !CONDITIONAL_WRITES.has(statement)
    : count > 0 && CONFIRMED_READS.has(statement)

/**
 * Returns the step that confirms the commits that a statement's result depends on. While one confirmation is overdue,
 * the next ones fail at once, so that they do not occupy the connections that fetches and barriers need.
 */
export const makeResultConfirmer = (): AfterStatement => {
  const pending = new Set<{ readonly dueAtMs: number }>()
  return async (run, { statement, result, dialect }) => {
    if (dialect !== "postgres" || !isInDoubt(statement, result.count)) return
    const [oldest] = pending
    if (oldest !== undefined && oldest.dueAtMs < performance.now()) throw confirmationOverdue()
    const wait = { dueAtMs: performance.now() + metadataStoreLimits.postgresSuspectMs }
    pending.add(wait)
    await confirmCommits(run).finally(() => pending.delete(wait))
  }
}
