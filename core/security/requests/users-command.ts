/**
 * The log operations of `meridian users`. They run as a cluster command in an agent (cluster-commands.ts), or in the
 * `meridian` process with direct database access. Unlike Kafka's API, these operations accept SCRAM keys in their
 * stored form. They never see a password.
 */
import { Effect, Schema } from "effect"
import { type SecurityLog } from "#core/log/upkeep/direct-log.ts"
import { type SecurityRow } from "#core/log/features/security/security-tables.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import {
  credentialIdsIn,
  credentialKeyOf,
  credentialOfValue,
  credentialProblem,
  credentialRowOf,
  iterationsIn,
  withoutMark
} from "../authentication/credentials.ts"
import { SCRAM_MECHANISMS } from "#core/security/rules/scram.ts"
import {
  type CommandRefused,
  declareCommand,
  implement,
  invalid,
  NO_ARGUMENTS,
  unavailable
} from "#core/server/cluster-commands.ts"
import { changeCredentials, type CredentialChanger } from "./credential-changes.ts"

const Mechanism = Schema.Literals(SCRAM_MECHANISMS)

/** The complete set of credentials that a user should have, as row values. An empty list deletes the user. */
const StoredUser = Schema.Struct({
  user: Schema.String,
  credentials: Schema.Array(Schema.Struct({ mechanism: Mechanism, value: Schema.String }))
})
export type StoredUser = typeof StoredUser.Type

const StoreUsers = Schema.Struct({
  users: Schema.Array(StoredUser),
  replaces: Schema.Boolean,
  isDryRun: Schema.Boolean
})
export type StoreUsers = typeof StoreUsers.Type

/** `kept` means that the user already has different credentials, and the request did not allow replacing them. */
const UserChange = Schema.Literals(["created", "replaced", "unchanged", "kept"])
export type UserChange = typeof UserChange.Type

const ListedCredential = Schema.Struct({ user: Schema.String, mechanism: Mechanism, iterations: Schema.Int })
export type ListedCredential = typeof ListedCredential.Type

export const UsersCommand = declareCommand("users", {
  list: {
    arguments: NO_ARGUMENTS,
    result: Schema.Array(ListedCredential),
    permission: "Describe",
    releasedAs: "list-users"
  },
  store: { arguments: StoreUsers, result: Schema.Array(UserChange), permission: "Alter", releasedAs: "store-users" }
})

export const userHandlers = (log: SecurityLog, entropy: Entropy["Service"]) =>
  implement(UsersCommand, {
    list: () => listUsers(log),
    store: (requested, actor) => storeUsers({ log, entropy, actor }, requested)
  })

export const listUsers = (log: SecurityLog): Effect.Effect<ReadonlyArray<ListedCredential>, CommandRefused> =>
  Effect.map(currentRows(log), (rows) =>
    Array.from(credentialIdsIn(rows), (id) => ({ ...id, iterations: iterationsIn(rows, id)! }))
  )

/** Stores the users, and returns one result for each in the same order. */
export const storeUsers = Effect.fnUntraced(function* (
  changer: CredentialChanger,
  requested: StoreUsers
): Effect.fn.Return<ReadonlyArray<UserChange>, CommandRefused> {
  const rows = yield* currentRows(changer.log)
  const changes: Array<UserChange> = []
  const changed: Array<SecurityRow> = []
  for (const user of requested.users) {
    const wanted = yield* rowsOf(user)
    const change = changeOf(rows, wanted, requested)
    changes.push(change)
    if (change === "created" || change === "replaced") changed.push(...wanted)
  }
  if (requested.isDryRun) return changes
  const { errorCode, errorMessage } = yield* changeCredentials(changer, changed)
  if (errorCode === errorCodes.NONE) return changes
  const isTransient = errorCode === errorCodes.REQUEST_TIMED_OUT || errorCode === errorCodes.KAFKA_STORAGE_ERROR
  return yield* (isTransient ? unavailable : invalid)(errorMessage ?? "")
})

const currentRows = (log: SecurityLog) =>
  Effect.mapBoth(log.barrier, { onFailure: unavailable, onSuccess: () => log.state.security.credentials.rows })

/** Returns one row for each SCRAM mechanism, including deletions, so that no old password remains valid. */
const rowsOf = ({ user, credentials }: StoredUser) =>
  Effect.forEach(SCRAM_MECHANISMS, (mechanism): Effect.Effect<SecurityRow, CommandRefused> => {
    const id = { user, mechanism }
    const value = credentials.find((each) => each.mechanism === mechanism)?.value
    if (value === undefined) return Effect.succeed([credentialKeyOf(id), undefined])
    const credential = credentialOfValue(id, value)
    const problem = credentialProblem(credential)
    return problem === undefined ? Effect.succeed(credentialRowOf(credential)) : Effect.fail(invalid(problem))
  })

const changeOf = (
  rows: ReadonlyMap<string, string>,
  wanted: ReadonlyArray<SecurityRow>,
  { replaces }: StoreUsers
): UserChange => {
  if (wanted.every(([key, value]) => withoutMark(rows.get(key)) === withoutMark(value))) return "unchanged"
  if (!wanted.some(([key]) => rows.has(key))) return "created"
  return replaces ? "replaced" : "kept"
}
