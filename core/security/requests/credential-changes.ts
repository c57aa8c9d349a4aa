/** Stores changed credentials, and writes the names of their users to the audit log. */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { type Actor, auditItems } from "#core/security/authorization/change-audit.ts"
import { authorizationLimits } from "#core/security/authorization/limits.ts"
import { type SecurityRow } from "#core/log/features/security/security-tables.ts"
import { type SecurityLog } from "#core/log/upkeep/direct-log.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { DONE, type Outcome } from "#core/protocol/error-codes.ts"
import { credentialIdOfKey, credentialKeyOf, withDecoySecret } from "../authentication/credentials.ts"
import { SCRAM_MECHANISMS } from "#core/security/rules/scram.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { changeSecurityRows } from "../authorization/table-changes.ts"

export interface CredentialChanger {
  readonly log: SecurityLog
  readonly entropy: Entropy["Service"]
  readonly actor: Actor
}

export const changeCredentials = Effect.fnUntraced(function* (
  { log, entropy, actor }: CredentialChanger,
  changes: ReadonlyArray<SecurityRow>
): Effect.fn.Return<Outcome> {
  if (changes.length === 0) return DONE
  yield* auditCredentials(actor, changes)
  const { rows } = log.state.security.credentials
  const outcome = yield* changeSecurityRows(log, "credentials", withDecoySecret(rows, changes, entropy.uuid))
  if (outcome === DONE) yield* warnOfUnchanged(log.state.security.credentials.rows, changes)
  return outcome
})

/**
 * Audits changes of credentials. The event's `deleted` field lists the users who lose a credential and get no new one.
 * Rows that are not credentials are ignored.
 */
export const auditCredentials = (actor: Actor, changes: ReadonlyArray<SecurityRow>): Effect.Effect<void> => {
  const withNewPassword = usersOf(changes.filter(([, value]) => value !== undefined))
  return auditItems("audit.alter_credentials", actor, [...usersOf(changes)], (users) => ({
    users,
    deleted: users.filter((user) => !withNewPassword.has(user))
  }))
}

const usersOf = (changes: ReadonlyArray<SecurityRow>): ReadonlySet<string> =>
  new Set(changes.flatMap(([key]) => credentialIdOfKey(key)?.user ?? []))

/**
 * Warns about users who keep a separately set credential for another SCRAM mechanism, as they would in Kafka. Its
 * password still works through that mechanism.
 */
const warnOfUnchanged = Effect.fnUntraced(function* (
  rows: ReadonlyMap<string, string>,
  changes: ReadonlyArray<SecurityRow>
): Effect.fn.Return<void> {
  const changedKeys = new Set(changes.map(([key]) => key))
  const changedUsers = [...usersOf(changes)].slice(0, authorizationLimits.auditedItemsMax)
  for (const mechanism of SCRAM_MECHANISMS) {
    const affected = changedUsers.filter((user) => {
      const key = credentialKeyOf({ user, mechanism })
      return rows.has(key) && !changedKeys.has(key)
    })
    for (const users of chunksOf(affected, authorizationLimits.auditedItemsPerEvent)) {
      yield* logEvent("user.other_credential_unchanged", {
        users,
        mechanism,
        fix: `change or delete the ${mechanism} credential too, or use \`meridian users set\` or \`meridian users delete\``
      })
    }
  }
})
