/**
 * The records of Kafka's metadata log that concern SCRAM credentials (KIP-900), and the credentials that result from
 * applying them [pure].
 */
import { credentialKeyOf, type UserCredential } from "#core/security/authentication/credentials.ts"
import { type ScramCredential, scramMechanismOf } from "#core/security/rules/scram.ts"

interface Named {
  readonly name: string
  readonly mechanism: number
}

export const TRANSACTION_TYPES = [
  "BEGIN_TRANSACTION_RECORD",
  "END_TRANSACTION_RECORD",
  "ABORT_TRANSACTION_RECORD"
] as const

/** The type names are the ones that kafka-dump-log prints. */
export type MetadataRecord =
  | { readonly type: "USER_SCRAM_CREDENTIAL_RECORD"; readonly data: Named & Omit<ScramCredential, "mechanism"> }
  | { readonly type: "REMOVE_USER_SCRAM_CREDENTIAL_RECORD"; readonly data: Named }
  | { readonly type: (typeof TRANSACTION_TYPES)[number] }

/** A transaction (KIP-868) takes effect only when it ends. A migration from ZooKeeper is one such transaction. */
export const credentialsAfter = (records: Iterable<MetadataRecord>): ReadonlyArray<UserCredential> => {
  let committed = new Map<string, UserCredential>()
  let current = committed
  for (const record of records) {
    if (!("data" in record)) {
      if (record.type === "END_TRANSACTION_RECORD") committed = current
      current = record.type === "BEGIN_TRANSACTION_RECORD" ? new Map(committed) : committed
      continue
    }
    const user = record.data.name
    const mechanism = scramMechanismOf(record.data.mechanism)
    if (mechanism === undefined)
      throw new Error(`${JSON.stringify(user)} has the unknown SCRAM mechanism ${record.data.mechanism}`)
    const key = credentialKeyOf({ user, mechanism })
    if (record.type === "REMOVE_USER_SCRAM_CREDENTIAL_RECORD") current.delete(key)
    else current.set(key, { ...record.data, user, mechanism })
  }
  return [...committed.values()]
}

export const recordsMissing = (offsetFirst: number, offsetNext: number): Error =>
  new Error(
    `records ${offsetFirst} to ${offsetNext - 1} of the metadata log are missing: give the whole directory __cluster_metadata-0`
  )
