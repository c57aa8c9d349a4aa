/** Builds SCRAM users for tests, both in the form that AlterUserScramCredentials accepts and in their stored form. */
import { randomBytes } from "node:crypto"
import { Effect, Layer } from "effect"
import * as entropy from "#backends/entropy.ts"
import { changeSecurityRows } from "#core/security/authorization/table-changes.ts"
import * as FollowedLog from "#core/log/tail/followed-log.ts"
import { directLog } from "#core/log/upkeep/direct-log.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { credentialRowOf, type UserCredential } from "#core/security/authentication/credentials.ts"
import {
  credentialOf,
  deriveSaltedPassword,
  SCRAM,
  type ScramMechanism,
  textSaltOf
} from "#core/security/rules/scram.ts"

export interface TestUser {
  readonly user: string
  readonly password: string
  readonly mechanism?: ScramMechanism
  readonly iterations?: number
}

export const upsertionOf = ({ user, password, mechanism = "SCRAM-SHA-256", iterations = 4_096 }: TestUser) => {
  const salt = textSaltOf(randomBytes(17))
  const saltedPassword = deriveSaltedPassword({ mechanism, salt, iterations }, password)
  return { name: user, mechanism: SCRAM[mechanism].id, iterations, salt, saltedPassword }
}

export const userCredentialOf = (given: TestUser): UserCredential => {
  const { user, mechanism = "SCRAM-SHA-256" } = given
  const { salt, iterations, saltedPassword } = upsertionOf(given)
  return { user, ...credentialOf({ mechanism, salt, iterations }, saltedPassword) }
}

/** Writes the user directly to the database, as `meridian users set --config` does. */
export const setInDatabase = (metadata: MetadataStore["Service"], user: TestUser) =>
  Effect.flatMap(directLog, (log) =>
    changeSecurityRows(log, "credentials", [credentialRowOf(userCredentialOf(user))])
  ).pipe(
    Effect.provide(
      Layer.provide(FollowedLog.layer({ shard: 0 }), [Layer.succeed(MetadataStore, metadata), entropy.layer])
    )
  )

/** A line of `kafka-configs --zookeeper … --describe`. */
export const describedInZooKeeper = ({ user, mechanism, iterations, ...bytes }: UserCredential): string => {
  const [salt, storedKey, serverKey] = [bytes.salt, bytes.storedKey, bytes.serverKey].map((each) =>
    each.toString("base64")
  )
  return `Configs for user-principal '${user}' are ${mechanism}=salt=${salt},stored_key=${storedKey},server_key=${serverKey},iterations=${iterations}`
}
