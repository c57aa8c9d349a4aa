/**
 * Changes the credentials and ACLs that are stored in the log. Readers use `log.state.security`.
 *
 * Up to `logLimits.securityRowsPerCommand` ACLs, or half as many credentials, change atomically. If a larger change
 * fails, part of it may have been applied, and it is safe to repeat.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { type SecurityLog } from "#core/log/upkeep/direct-log.ts"
import { NEEDS_PROTECTED_ARCHIVE } from "#core/log/features/archive/setting.ts"
import { logLimits } from "#core/log/limits.ts"
import {
  type BySecurityTable,
  rowBytesOf,
  type SecurityRow,
  type SecurityTableName
} from "#core/log/features/security/security-tables.ts"
import { DONE, errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"
import { otherCredentialAfter } from "../authentication/credentials.ts"
import { outcomeOfCommand } from "#core/log/kafka-error.ts"

type Log = Pick<SecurityLog, "state" | "submit">

const NOUNS: BySecurityTable<string> = { credentials: "credentials", acls: "ACLs" }

/** Returns why the row cannot be stored, or undefined if it can. */
export const rowProblem = (table: SecurityTableName, [key, value = ""]: SecurityRow): string | undefined => {
  if (!key.isWellFormed() || !value.isWellFormed()) return `names in ${NOUNS[table]} must be valid Unicode`
  if (rowBytesOf(key, value) <= logLimits.securityRowBytesMax) return undefined
  return `${NOUNS[table]} may have at most ${logLimits.securityRowBytesMax} bytes each: use shorter names`
}

/** Stores the rows. If several have the same key, the last one wins. */
export const changeSecurityRows = Effect.fnUntraced(function* (
  log: Log,
  table: SecurityTableName,
  rows: Iterable<SecurityRow>
): Effect.fn.Return<Outcome> {
  const named = new Map(rows)
  const distinct = [...named]
  if (distinct.length === 0) return DONE
  const problem = distinct.map((row) => rowProblem(table, row)).find((each) => each !== undefined)
  if (problem !== undefined) return refusal(errorCodes.INVALID_REQUEST, problem)
  // The change of a credential can imply a change of the user's other credential.
  for (const some of chunksOf(distinct, logLimits.securityRowsPerCommand / (table === "credentials" ? 2 : 1))) {
    const outcome = yield* changeTogether(log, table, some, named)
    if (outcome !== DONE) return outcome
  }
  return DONE
})

const changeTogether = Effect.fnUntraced(
  function* (
    log: Log,
    table: SecurityTableName,
    rows: ReadonlyArray<SecurityRow>,
    named: ReadonlyMap<string, unknown>
  ) {
    for (let attempt = 1; attempt <= logLimits.configAttemptsMax; attempt += 1) {
      const stored = log.state.security[table].rows
      // Each attempt decides again, so that it does not delete a credential that a concurrent request has just set.
      const others = table === "credentials" ? rows.flatMap((row) => otherCredentialAfter(stored, row)) : []
      const implied = others.filter(([key]) => !named.has(key))
      const changes = [...rows, ...implied].map(([key, after]) => ({ key, before: stored.get(key), after }))
      const { result } = yield* log.submit({ kind: "change-security", table, changes })
      if (result === "changed") return DONE
      if (result === "full") return refusal(errorCodes.POLICY_VIOLATION, fullText(log.state, table))
    }
    return refusal(errorCodes.REQUEST_TIMED_OUT, `the ${NOUNS[table]} keep being changed concurrently: try again`)
  },
  Effect.catch((error) =>
    Effect.succeed(outcomeOfCommand(error, `the change may or may not have been made: ${error.message}`))
  )
)

/** Explains the result `full`. */
export const fullText = ({ archive }: Log["state"], table: SecurityTableName): string =>
  archive.isExposed
    ? NEEDS_PROTECTED_ARCHIVE
    : `a cluster holds at most ${logLimits.securityRowsMax[table]} ${NOUNS[table]} with a total of ${logLimits.securityTableBytesMax} bytes: delete some`
