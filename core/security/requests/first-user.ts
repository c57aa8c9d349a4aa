/**
 * Creates the user of `security.firstUser` if the cluster has no users.
 *
 * Every agent tries to create the user. The log command is a compare-and-set, so only the first agent succeeds, and the
 * commands of other agents change nothing, however late they arrive. An agent stops trying once it has seen any user,
 * so a password is never reset.
 */
import { randomBytes } from "node:crypto"
import { Effect, Result } from "effect"
import { auditCredentials } from "./credential-changes.ts"
import { type SecurityLog } from "#core/log/upkeep/direct-log.ts"
import { retryUntilDone } from "#core/runtime/background-task.ts"
import {
  credentialIdsIn,
  credentialProblem,
  credentialRowOf,
  credentialsOf,
  DECOY_KEY
} from "../authentication/credentials.ts"
import { fullText } from "../authorization/table-changes.ts"
import { saslLimits } from "#core/security/rules/sasl/limits.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { accessLimits } from "./limits.ts"

const FIELD = "security.firstUser"

export interface FirstUser {
  readonly name: string
  readonly readPassword: Effect.Effect<string, { readonly message: string }>
}

/** Retries until the cluster has a user. */
export const makeFirstUser = (log: SecurityLog, user: FirstUser): Effect.Effect<void> =>
  retryUntilDone({
    work: Effect.gen(function* () {
      if (hasUser(log)) return
      const outcome = yield* Effect.result(attempt(log, user))
      if (hasUser(log)) return
      const message = Result.isFailure(outcome) ? outcome.failure : "another command has changed the credentials"
      return yield* Effect.fail({ message })
    }),
    backoff: accessLimits.firstUserBackoff,
    failureEvent: "user.first_delayed",
    fields: { user: user.name }
  })

const hasUser = ({ state }: SecurityLog): boolean =>
  credentialIdsIn(state.security.credentials.rows).next().done !== true

const attempt = Effect.fnUntraced(function* (log: SecurityLog, user: FirstUser): Effect.fn.Return<void, string> {
  const password = yield* Effect.mapError(user.readPassword, ({ message }) => message)
  const credentials = credentialsOf({ user: user.name, password, iterations: saslLimits.iterationsMin })
  const problem = credentials.map(credentialProblem).find((each) => each !== undefined)
  if (problem !== undefined) return yield* Effect.fail(`${FIELD}.name: ${problem}`)
  yield* Effect.mapError(log.barrier, ({ message }) => message)
  if (hasUser(log)) return
  const { rows } = log.state.security.credentials
  // A cluster's first credential is always stored together with the decoy key, the secret from which fake credentials
  // for unknown users are derived. Replacing that key is harmless while there are no users.
  const changes = [[DECOY_KEY, randomBytes(16).toString("hex")] as const, ...credentials.map(credentialRowOf)].map(
    ([key, after]) => ({ key, before: rows.get(key), after })
  )
  yield* auditCredentials({ principal: `Topology:${FIELD}` }, credentials.map(credentialRowOf))
  const command = { kind: "change-security", table: "credentials", changes } as const
  const { result } = yield* Effect.mapError(log.submit(command), ({ message }) => message)
  if (result === "full") return yield* Effect.fail(fullText(log.state, "credentials"))
  if (result === "changed") yield* logEvent("user.first_created", { user: user.name })
  else yield* logEvent("user.first_skipped", { user: user.name, result })
})
