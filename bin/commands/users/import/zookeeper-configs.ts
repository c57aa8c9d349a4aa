/**
 * Parses SCRAM credentials in the form in which Kafka stores them in ZooKeeper [pure]. The credentials are part of a
 * user's configs, both in the node `/config/users/NAME` and in the output of `kafka-configs --zookeeper … --describe
 * --entity-type users`.
 *
 *     {"version":1,"config":{"SCRAM-SHA-256":"salt=…,stored_key=…,server_key=…,iterations=4096"}}
 *     Configs for user-principal 'NAME' are SCRAM-SHA-256=salt=…,stored_key=…,server_key=…,iterations=4096,producer_byte_rate=…
 */
import { credentialOfValue, type UserCredential } from "#core/security/authentication/credentials.ts"
import { SCRAM_MECHANISMS } from "#core/security/rules/scram.ts"

const BASE64 = "([A-Za-z0-9+/]+=*)"
const FIELDS = new RegExp(`^\\W+salt=${BASE64},stored_key=${BASE64},server_key=${BASE64},iterations=(\\d+)`)

export const credentialsInConfigs = (user: string, configs: string): ReadonlyArray<UserCredential> =>
  SCRAM_MECHANISMS.filter((mechanism) => configs.includes(mechanism)).map((mechanism) => {
    const [, salt, storedKey, serverKey, iterations] = FIELDS.exec(configs.split(mechanism)[1]!) ?? []
    if (iterations !== undefined)
      return credentialOfValue({ user, mechanism }, [iterations, salt, storedKey, serverKey].join(","))
    throw new Error(
      `the ${mechanism} credential of ${JSON.stringify(user)} is truncated, or has no keys, which kafka-configs shows only with --zookeeper: give the directory of Kafka's metadata or ZooKeeper's data`
    )
  })

export const credentialsInDescription = (lines: ReadonlyArray<string>): ReadonlyArray<UserCredential> =>
  lines.flatMap((line, index) => {
    const [, user, configs = ""] = /onfigs\sfor\suser-principal\s'(.*)'\sare(.*)$/.exec(line) ?? []
    if (user !== undefined) return credentialsInConfigs(user, configs)
    if (line.includes("stored_key="))
      throw new Error(`line ${index + 1} has keys, but no user: give the output of kafka-configs as it is`)
    return []
  })
