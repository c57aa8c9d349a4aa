/**
 * Lets agents audit direct changes. These are changes by `meridian users --config`, which writes to the database
 * without going through an agent.
 *
 * With each change of the credentials table, the command also writes an author row, which contains the operating system
 * user and the host that ran the command. Every running agent writes an audit event when it applies that log entry. The
 * author row stays in the table, so each agent also reports the most recent direct change at startup, in case it was
 * not running at the time. Authentication ignores the row, because its key contains no SCRAM mechanism.
 *
 * The author row is not authenticated: a user who can write to the database can write any name into it.
 */
import { Effect, FiberSet, Option, Schema, type Scope } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type SecurityLog } from "#core/log/upkeep/direct-log.ts"
import { DIRECT_CHANGE_KEY } from "../authentication/credentials.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { auditCredentials } from "./credential-changes.ts"

const Author = Schema.Struct({
  principal: Schema.String,
  peer: Schema.String,
  /** When the command started. */
  changedAt: Schema.String
})
export type DirectChangeAuthor = typeof Author.Type

const decodeAuthor = Schema.decodeUnknownOption(Schema.fromJsonString(Author))

/** Wraps the log so that each change of credentials also writes the author row. */
export const withAuthor = (log: SecurityLog, author: DirectChangeAuthor, uniqueId: () => string): SecurityLog => ({
  ...log,
  submit: (command) =>
    Effect.suspend(() => {
      const before = log.state.security.credentials.rows.get(DIRECT_CHANGE_KEY)
      // A log entry contains only the rows that changed, so the author row needs a new value each time.
      const after = JSON.stringify({ ...author, id: uniqueId() })
      return log.submit({ ...command, changes: [...command.changes, { key: DIRECT_CHANGE_KEY, before, after }] })
    })
})

/** Audits direct changes as the agent applies them, until the scope closes. */
export const auditDirectChanges = Effect.fnUntraced(function* (
  log: Pick<CommitLog["Service"], "state" | "onApplied">
): Effect.fn.Return<void, never, Scope.Scope> {
  const fork = yield* FiberSet.makeRuntime<never, void>()
  const follow = (): (() => void) =>
    log.onApplied(({ effects, isFromCheckpoint }) => {
      for (const effect of effects) {
        if (effect.kind !== "security-changed" || effect.table !== "credentials") continue
        const author = decodeAuthor(effect.rows.find(([key]) => key === DIRECT_CHANGE_KEY)?.[1])
        if (Option.isNone(author)) continue
        // A checkpoint also contains changes by other principals, so its rows are not attributed to this author.
        fork(isFromCheckpoint === true ? logLastChange(author.value) : auditCredentials(author.value, effect.rows))
      }
    })
  yield* Effect.acquireRelease(Effect.sync(follow), (stop) => Effect.sync(stop))
  const last = decodeAuthor(log.state.security.credentials.rows.get(DIRECT_CHANGE_KEY))
  if (Option.isSome(last)) yield* logLastChange(last.value)
})

const logLastChange = (author: DirectChangeAuthor): Effect.Effect<void> => logEvent("audit.last_direct_change", author)
