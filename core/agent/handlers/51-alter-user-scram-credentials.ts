/**
 * AlterUserScramCredentials (key 51), v0 (KIP-554).
 *
 * As in Kafka 4.3, a request may list each user only once, even with different mechanisms. The salted password is not
 * stored, because anyone who read it could authenticate. Only the keys derived from it are stored. Unlike Kafka, the
 * handler rejects a credential with which no client could ever authenticate. It also deletes the user's other
 * credential if Meridian derived both from one password (core/security/authentication/credentials.ts).
 */
import { Effect } from "effect"
import { type SecurityRow } from "#core/log/features/security/security-tables.ts"
import { AlterUserScramCredentials } from "#core/protocol/api/51-alter-user-scram-credentials.ts"
import { errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { credentialKeyOf, credentialRowOf } from "#core/security/authentication/credentials.ts"
import { saslLimits } from "#core/security/rules/sasl/limits.ts"
import { credentialOf, SCRAM, scramMechanismOf } from "#core/security/rules/scram.ts"
import { errorOfCommand } from "#core/log/kafka-error.ts"
import { defineHandler, onCluster } from "../handler.ts"
import { changeCredentials } from "#core/security/requests/credential-changes.ts"
import { rowProblem } from "#core/security/authorization/table-changes.ts"

type Request = RequestOf<typeof AlterUserScramCredentials>
type Alteration = Request["deletions" | "upsertions"][number]

/**
 * The number of users whose keys are derived in one turn of the event loop. Deriving that many takes a few
 * milliseconds.
 */
const SLICE_USERS = 256

const PERMISSION = onCluster<typeof AlterUserScramCredentials>("Alter", (denied, request) =>
  buildResponse(request, () => denied)
)

export const alterUserScramCredentials = defineHandler(AlterUserScramCredentials, PERMISSION, ({ log, entropy }) =>
  Effect.fnUntraced(function* (request, actor) {
    const barrier = yield* Effect.result(log.barrier)
    if (barrier._tag === "Failure") {
      const text = "the metadata database is not responding: nothing was changed"
      return buildResponse(request, () => refusal(errorOfCommand(barrier.failure), text))
    }
    const { rows } = log.state.security.credentials
    const changes = new Map<string, SecurityRow>()
    const refused = new Map<string, Outcome>()
    for (const [index, alteration] of alterationsOf(request).entries()) {
      if (index % SLICE_USERS === SLICE_USERS - 1) yield* Effect.yieldNow
      const { name } = alteration
      if (refused.has(name)) continue
      const change = changes.delete(name) ? ALTERED_TWICE : validateAlteration(rows, alteration)
      if ("errorCode" in change) refused.set(name, change)
      else changes.set(name, change)
    }
    const stored = yield* changeCredentials({ log, entropy, actor }, [...changes.values()])
    return buildResponse(request, (user) => refused.get(user) ?? stored)
  })
)

const alterationsOf = ({ deletions, upsertions }: Request): ReadonlyArray<Alteration> => [...deletions, ...upsertions]

const buildResponse = (request: Request, outcomeOf: (user: string) => Outcome) => ({
  results: [...new Set(alterationsOf(request).map(({ name }) => name))].map((user) => ({ user, ...outcomeOf(user) }))
})

const ALTERED_TWICE = refusal(
  errorCodes.DUPLICATE_RESOURCE,
  "A user credential cannot be altered twice in the same request"
)

const unacceptable = (why: string): Outcome => refusal(errorCodes.UNACCEPTABLE_CREDENTIAL, why)

/**
 * Validates one alteration and returns its row. Messages that start with a capital letter are the ones that Kafka's
 * tools print.
 */
const validateAlteration = (rows: ReadonlyMap<string, string>, alteration: Alteration): SecurityRow | Outcome => {
  const user = alteration.name
  const mechanism = scramMechanismOf(alteration.mechanism)
  if (user === "") return unacceptable("Username must not be empty")
  if (mechanism === undefined) return refusal(errorCodes.UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism")
  if (!("salt" in alteration)) {
    const key = credentialKeyOf({ user, mechanism })
    return rows.has(key)
      ? [key, undefined]
      : refusal(errorCodes.RESOURCE_NOT_FOUND, "Attempt to delete a user credential that does not exist")
  }
  const { iterations, salt, saltedPassword } = alteration
  const { keyBytes } = SCRAM[mechanism]
  if (iterations < saslLimits.iterationsMin) return unacceptable("Too few iterations")
  if (iterations > saslLimits.iterationsMax) return unacceptable("Too many iterations")
  if (salt.length === 0) return unacceptable("the salt must not be empty")
  if (saltedPassword.length !== keyBytes) return unacceptable(`a salted password of ${mechanism} has ${keyBytes} bytes`)
  const row = credentialRowOf({
    user,
    isSeparate: true,
    ...credentialOf({ mechanism, salt, iterations }, saltedPassword)
  })
  const problem = rowProblem("credentials", row)
  return problem === undefined ? row : unacceptable(problem)
}
