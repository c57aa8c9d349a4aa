/** DescribeUserScramCredentials (key 50), v0 (KIP-554). Shows mechanisms and iterations, never salts or keys. */
import { Effect } from "effect"
import { DescribeUserScramCredentials } from "#core/protocol/api/50-describe-user-scram-credentials.ts"
import { errorCodes, refusal } from "#core/protocol/error-codes.ts"
import { credentialIdsIn, iterationsIn } from "#core/security/authentication/credentials.ts"
import { SCRAM, SCRAM_MECHANISMS } from "#core/security/rules/scram.ts"
import { repeatedOf } from "#core/server/topic-lookup.ts"
import { defineHandler, onCluster } from "../handler.ts"

const PERMISSION = onCluster<typeof DescribeUserScramCredentials>("Describe", ({ errorCode }, { users }) => ({
  errorCode,
  errorMessage: null,
  results: (users ?? []).map(() => ({ user: "", errorCode, errorMessage: null, credentialInfos: [] }))
}))

export const describeUserScramCredentials = defineHandler(DescribeUserScramCredentials, PERMISSION, ({ log }) =>
  Effect.fnUntraced(function* ({ users }) {
    // If the database is unavailable, report the local state, which authentication also uses.
    yield* Effect.ignore(log.barrier)
    const { rows } = log.state.security.credentials
    const requested = (users ?? []).map(({ name }) => name)
    const repeated = repeatedOf(requested)
    const names = new Set(requested.length > 0 ? requested : credentialIdsIn(rows).map(({ user }) => user))
    const results = [...names].map((user) => (repeated.has(user) ? duplicates(user) : describe(rows, user)))
    return { ...NO_ERROR, results }
  })
)

/** Kafka's message is empty here, not null. */
const NO_ERROR = { errorCode: errorCodes.NONE, errorMessage: "" }

const duplicates = (user: string) => {
  const text = `Cannot describe SCRAM credentials for the same user twice in a single request: ${user}`
  return { user, ...refusal(errorCodes.DUPLICATE_RESOURCE, text), credentialInfos: [] }
}

const describe = (rows: ReadonlyMap<string, string>, user: string) => {
  const credentialInfos = SCRAM_MECHANISMS.flatMap((mechanism) => {
    const iterations = iterationsIn(rows, { user, mechanism })
    return iterations === undefined ? [] : [{ mechanism: SCRAM[mechanism].id, iterations }]
  })
  const outcome =
    credentialInfos.length > 0
      ? NO_ERROR
      : refusal(errorCodes.RESOURCE_NOT_FOUND, `Attempt to describe a user credential that does not exist: ${user}`)
  return { user, ...outcome, credentialInfos }
}
