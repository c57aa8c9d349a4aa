/**
 * Encodes SCRAM credentials as rows of the log's `credentials` table [pure]. This is a stored format.
 *
 *     key             value
 *     MECHANISM:USER  ITERATIONS,SALT,STORED KEY,SERVER KEY[,MARK]     the mechanism by its id, bytes in base64
 *     decoy           a random secret, from which all agents derive the same salt for a user that does not exist
 *     direct-change   the author of the last change made without an agent, as JSON (core/security/requests/direct-change-audit.ts)
 *
 * The mark `separate` is for a credential that was set on its own, through Kafka's API or in the Kafka cluster that it was
 * imported from. It becomes `replaced` when the user's other credential is set or deleted later, and PLAIN then ignores the
 * credential. Unmarked credentials of a user are one password, as `meridian users set` stores it. Credentials from before
 * format level 7 have no marks.
 */
import { randomBytes } from "node:crypto"
import { logLimits } from "#core/log/limits.ts"
import { rowBytesOf, type SecurityRow } from "#core/log/features/security/security-tables.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { saslLimits } from "../rules/sasl/limits.ts"
import {
  credentialOf,
  deriveSaltedPassword,
  SCRAM,
  SCRAM_MECHANISMS,
  type ScramCredential,
  type ScramMechanism,
  scramMechanismOf,
  textSaltOf
} from "../rules/scram.ts"

type Rows = ReadonlyMap<string, string>

export interface CredentialId {
  readonly user: string
  readonly mechanism: ScramMechanism
}

export interface UserCredential extends CredentialId, ScramCredential {
  readonly isSeparate?: true
}

const [SEPARATE, REPLACED] = [",separate", ",replaced"]

export const DECOY_KEY = "decoy"
export const DIRECT_CHANGE_KEY = "direct-change"

export const credentialKeyOf = ({ user, mechanism }: CredentialId): string => `${SCRAM[mechanism].id}:${user}`

/** Returns undefined for a row that is not a credential. */
export const credentialIdOfKey = (key: string): CredentialId | undefined => {
  const mechanism = scramMechanismOf(Number.parseInt(key))
  return mechanism === undefined ? undefined : { user: key.slice(key.indexOf(":") + 1), mechanism }
}

export const credentialRowOf = (credential: UserCredential): readonly [key: string, value: string] => {
  const { iterations, salt, storedKey, serverKey } = credential
  const encoded = [salt, storedKey, serverKey].map((bytes) => bytes.toString("base64"))
  return [credentialKeyOf(credential), [iterations, ...encoded].join(",") + (credential.isSeparate ? SEPARATE : "")]
}

export const credentialIn = (rows: Rows, id: CredentialId): UserCredential | undefined => {
  const value = rows.get(credentialKeyOf(id))
  return value === undefined ? undefined : credentialOfValue(id, value)
}

export const credentialOfValue = (id: CredentialId, value: string): UserCredential => {
  const fields = value.split(",")
  const bytesAt = (index: number): Buffer => Buffer.from(fields[index] ?? "", "base64")
  const keys = { salt: bytesAt(1), storedKey: bytesAt(2), serverKey: bytesAt(3) }
  return { ...id, iterations: Number(fields[0]), ...keys, ...(value.endsWith(SEPARATE) && { isSeparate: true }) }
}

export const withoutMark = (value: string | undefined): string | undefined =>
  value?.replace(SEPARATE, "").replace(REPLACED, "")

export const isReplaced = (rows: Rows, id: CredentialId): boolean =>
  rows.get(credentialKeyOf(id))?.endsWith(REPLACED) === true

/**
 * Returns the row of the user's other credential after a change, such that no older password stays valid for PLAIN. The
 * row is returned even if it does not change, so that two concurrent changes of one user conflict.
 */
export const otherCredentialAfter = (rows: Rows, [key, after]: SecurityRow): ReadonlyArray<SecurityRow> => {
  const id = credentialIdOfKey(key)
  if (id === undefined) return []
  const otherKey = credentialKeyOf({ ...id, mechanism: SCRAM_MECHANISMS.find((each) => each !== id.mechanism)! })
  const [before, other] = [rows.get(key), rows.get(otherKey)]
  if (other === undefined || (after === undefined && (before === undefined || isReplaced(rows, id))))
    return [[otherKey, other]]
  const isSamePassword = before !== undefined && before === withoutMark(before) && other === withoutMark(other)
  const marked = withoutMark(other) + REPLACED
  const fits = rowBytesOf(otherKey, marked) <= logLimits.securityRowBytesMax
  return [[otherKey, isSamePassword || !fits ? undefined : marked]]
}

/** Returns why an imported credential cannot be used, or undefined if it is valid. */
export const credentialProblem = (credential: UserCredential): string | undefined => {
  const { user, mechanism, iterations, salt, storedKey, serverKey } = credential
  const { iterationsMin, importedIterationsMax } = saslLimits
  const { keyBytes } = SCRAM[mechanism]
  const it = `the ${mechanism} credential of ${JSON.stringify(truncate(user))}`
  if (user === "") return "a user's name must not be empty"
  if (!Number.isInteger(iterations) || iterations < iterationsMin || iterations > importedIterationsMax) {
    return `${it} has ${iterations} iterations: set its password again, with ${iterationsMin} to ${importedIterationsMax}`
  }
  if (salt.length === 0 || storedKey.length !== keyBytes || serverKey.length !== keyBytes) {
    return `${it} is damaged: it must have a salt, and two keys of ${keyBytes} bytes`
  }
  const { securityRowBytesMax } = logLimits
  return rowBytesOf(...credentialRowOf(credential)) > securityRowBytesMax
    ? `${it} has more than ${securityRowBytesMax} bytes: use a shorter name`
    : undefined
}

/** Returns only the iteration count. This is cheaper than `credentialIn` when listing all users. */
export const iterationsIn = (rows: Rows, id: CredentialId): number | undefined => {
  const value = rows.get(credentialKeyOf(id))
  return value === undefined ? undefined : Number.parseInt(value)
}

/** Lists the credentials, oldest first. */
export const credentialIdsIn = function* (rows: Rows): Generator<CredentialId, undefined> {
  for (const key of rows.keys()) {
    const id = credentialIdOfKey(key)
    if (id !== undefined) yield id
  }
}

/**
 * Returns the secret from which decoy credentials are derived. It is empty until the first credential is stored,
 * because there is no user to hide before then.
 */
export const decoySecretIn = (rows: Rows): string => rows.get(DECOY_KEY) ?? ""

/**
 * Adds the decoy secret to `changes` if the table does not have it yet. Every change of the table goes through this
 * function, so the secret is stored with the first credential.
 */
export const withDecoySecret = (
  rows: Rows,
  changes: ReadonlyArray<SecurityRow>,
  random: () => string
): ReadonlyArray<SecurityRow> =>
  changes.length === 0 || rows.has(DECOY_KEY) ? changes : [[DECOY_KEY, random()], ...changes]

/** Derives a password's credential for each SCRAM mechanism. The hashing blocks the event loop for some milliseconds. */
export const credentialsOf = ({
  user,
  password,
  iterations
}: {
  readonly user: string
  readonly password: string
  readonly iterations: number
}): ReadonlyArray<UserCredential> =>
  SCRAM_MECHANISMS.map((mechanism) => {
    const parameters = { mechanism, iterations, salt: textSaltOf(randomBytes(17)) }
    return { user, ...credentialOf(parameters, deriveSaltedPassword(parameters, password)) }
  })
