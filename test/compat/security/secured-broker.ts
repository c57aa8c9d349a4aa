/** Helpers to connect to a broker or agent of a secured cluster, authenticate, and create users. */
import { strict as assert } from "node:assert"
import { pbkdf2Sync, randomUUID } from "node:crypto"
import { type SaslExchange } from "#core/client/sasl/exchange.ts"
import { scramExchange } from "#core/client/sasl/scram.ts"
import { type ScramLogin } from "#core/client/security.ts"
import { SaslHandshake } from "#core/protocol/api/17-sasl-handshake.ts"
import { SaslAuthenticate } from "#core/protocol/api/36-sasl-authenticate.ts"
import { AlterUserScramCredentials } from "#core/protocol/api/51-alter-user-scram-credentials.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { until } from "../../support/until.ts"
import { hasWorked } from "../differential/player.ts"
import { type Credentials, PASSWORD } from "./credentials.ts"

export interface SecuredBroker {
  readonly name: string
  readonly credentials: Credentials
  /** The listeners' ports on loopback. The SSL listener requires a client certificate. */
  readonly ports: Readonly<Record<"PLAINTEXT" | "SSL" | "SASL_SSL", number>>
}

type ScramMechanism = ScramLogin["mechanism"]
type Verdict = ResponseOf<typeof SaslAuthenticate>

export const addressOf = ({ ports }: SecuredBroker, protocol: keyof SecuredBroker["ports"]): string =>
  `127.0.0.1:${ports[protocol]}`

export const connectAsAdmin = ({ ports, credentials: { ca, admin } }: SecuredBroker): Promise<KafkaClient> =>
  KafkaClient.connectTls(ports.SSL, { ca, cert: admin.cert, key: admin.key })

/** Opens a TLS connection that is not authenticated yet. */
export const connectForSasl = ({ ports, credentials: { ca } }: SecuredBroker): Promise<KafkaClient> =>
  KafkaClient.connectTls(ports.SASL_SSL, { ca })

export const scram = (mechanism: ScramMechanism, username: string, password = PASSWORD): SaslExchange =>
  scramExchange({ mechanism, username, password, nonce: randomUUID() })

/** Sends SASL tokens until the broker returns an error or the exchange is complete. Returns the last response. */
export async function authenticate(client: KafkaClient, exchange: SaslExchange): Promise<Verdict> {
  let authBytes = exchange.first
  while (true) {
    const answer = await client.request(SaslAuthenticate, 2, { authBytes })
    const next = answer.errorCode === 0 ? exchange.next(answer.authBytes) : undefined
    if (next === undefined) return answer
    authBytes = next
  }
}

/** Whether the broker accepts the password. */
export async function logIn(client: KafkaClient, username: string, password = PASSWORD): Promise<boolean> {
  const mechanism = "SCRAM-SHA-256"
  await client.request(SaslHandshake, 1, { mechanism })
  return (await authenticate(client, scram(mechanism, username, password))).errorCode === 0
}

/** Sends one request as the administrator, and asserts that it succeeds. */
export async function administer<A extends Api>(broker: SecuredBroker, api: A, body: RequestInput<A>): Promise<void> {
  const client = await connectAsAdmin(broker)
  const answer = await client.request(api, api.versionMax, body).finally(() => client.close())
  assert(hasWorked(answer), `${broker.name} answers ${api.name} with ${JSON.stringify(answer)}`)
}

/** Creates a user with `PASSWORD` for both SCRAM mechanisms, and waits until the user can authenticate. */
export async function createUser(broker: SecuredBroker, name: string): Promise<void> {
  for (const credential of [SALTED["SCRAM-SHA-512"], SALTED["SCRAM-SHA-256"]])
    await administer(broker, AlterUserScramCredentials, { deletions: [], upsertions: [{ name, ...credential }] })
  await until(`${broker.name} knows ${name}`, 30_000, async () => {
    const client = await connectForSasl(broker)
    return await logIn(client, name).finally(() => client.close())
  })
}

const salted = (mechanism: number, hash: string, keyBytes: number) => {
  const [salt, iterations] = [Buffer.from("a salt for tests"), 4_096]
  return { mechanism, iterations, salt, saltedPassword: pbkdf2Sync(PASSWORD, salt, iterations, keyBytes, hash) }
}

/** `PASSWORD` in the salted form that AlterUserScramCredentials requires. */
export const SALTED = { "SCRAM-SHA-256": salted(1, "sha256", 32), "SCRAM-SHA-512": salted(2, "sha512", 64) }
