/**
 * SASL authentications that succeed, fail, or violate the message order. Each case uses its own connection, and records
 * the broker's responses and whether the broker serves a request afterwards. The user alice has credentials for both
 * SCRAM mechanisms, and bob only for SCRAM-SHA-256.
 */
import { ListGroups } from "#core/protocol/api/16-list-groups.ts"
import { SaslHandshake } from "#core/protocol/api/17-sasl-handshake.ts"
import { type SaslExchange, oneToken } from "#core/client/sasl/exchange.ts"
import { bearerExchange } from "#core/client/sasl/oauth-bearer.ts"
import { CLOSED } from "../differential/player.ts"
import { type Credentials, PASSWORD } from "./credentials.ts"
import { type Answers } from "./recording.ts"
import { type SecuredBroker, authenticate, connectForSasl, scram } from "./secured-broker.ts"

/** If there is no exchange, only the handshake is sent. */
type Login = readonly [mechanism: string, exchange?: SaslExchange]

const raw = (mechanism: string, token: string): Login => [mechanism, oneToken(Buffer.from(token))]
const plain = (user: string, password = PASSWORD, actAs = ""): Login => raw("PLAIN", `${actAs}\0${user}\0${password}`)
const sha256 = (user: string, password?: string): Login => ["SCRAM-SHA-256", scram("SCRAM-SHA-256", user, password)]
const sha512 = (user: string, password?: string): Login => ["SCRAM-SHA-512", scram("SCRAM-SHA-512", user, password)]
const bearer = (value: string): Login => ["OAUTHBEARER", bearerExchange({ value }, () => undefined)]

function conversations(credentials: Credentials): Readonly<Record<string, ReadonlyArray<Login>>> {
  const token = (claims?: object): Login => bearer(credentials.token("alice", claims))
  const now = Math.floor(Date.now() / 1_000)
  const [header, , signature] = credentials.token("alice").split(".")
  const [, adminClaims] = credentials.token("admin").split(".")
  return {
    "a mechanism that is not enabled": [["GSSAPI"]],
    "a handshake alone": [["PLAIN"]],
    "two handshakes": [["PLAIN"], ["PLAIN"]],
    PLAIN: [plain("alice")],
    "PLAIN, wrong password": [plain("alice", "wrong")],
    "PLAIN, empty password": [plain("alice", "")],
    "PLAIN, empty name": [plain("")],
    "PLAIN, unknown user": [plain("nobody")],
    "PLAIN, acting as oneself": [plain("alice", PASSWORD, "alice")],
    "PLAIN, acting as another": [plain("alice", PASSWORD, "admin")],
    "PLAIN, malformed": [raw("PLAIN", "alice")],
    "SCRAM-SHA-256": [sha256("alice")],
    "SCRAM-SHA-256, wrong password": [sha256("alice", "wrong")],
    "SCRAM-SHA-256, unknown user": [sha256("nobody")],
    "SCRAM-SHA-256, acting as another": [raw("SCRAM-SHA-256", "n,a=admin,n=alice,r=nonce")],
    "SCRAM-SHA-256, first message alone": [raw("SCRAM-SHA-256", "n,,n=alice,r=nonce")],
    "SCRAM-SHA-256, malformed": [raw("SCRAM-SHA-256", "alice")],
    "SCRAM-SHA-512": [sha512("alice")],
    "SCRAM-SHA-512, wrong password": [sha512("alice", "wrong")],
    "SCRAM-SHA-512, user of the other mechanism": [sha512("bob")],
    OAUTHBEARER: [token()],
    "OAUTHBEARER, one of two audiences": [
      token({ aud: ["other", credentials.settings["sasl.oauthbearer.expected.audience"]] })
    ],
    "OAUTHBEARER, expired": [token({ iat: now - 7_200, exp: now - 3_600 })],
    "OAUTHBEARER, not valid yet": [token({ nbf: now + 1_800 })],
    "OAUTHBEARER, no expiry": [token({ exp: undefined })],
    "OAUTHBEARER, no subject": [token({ sub: undefined })],
    "OAUTHBEARER, another issuer": [token({ iss: "https://other.test" })],
    "OAUTHBEARER, another audience": [token({ aud: "other" })],
    "OAUTHBEARER, changed claims": [bearer(`${header}.${adminClaims}.${signature}`)],
    "OAUTHBEARER, unsigned": [bearer(`${Buffer.from('{"alg":"none"}').toString("base64url")}.${adminClaims}.`)],
    "OAUTHBEARER, malformed": [raw("OAUTHBEARER", "alice")],
    again: [sha256("alice"), sha256("alice")],
    "again, with a token": [token(), token()],
    "again, wrong password": [sha256("alice"), sha256("alice", "wrong")],
    "again, as another": [sha256("alice"), sha256("bob")],
    "again, by another mechanism": [sha256("alice"), sha512("alice")],
    "again, a handshake alone": [sha256("alice"), ["SCRAM-SHA-256"]]
  }
}

export async function playLogins(broker: SecuredBroker): Promise<Answers> {
  const played = Object.entries(conversations(broker.credentials)).map(
    async ([name, logins]) => [`Login | ${name} | outcome`, await converse(broker, logins)] as const
  )
  return new Map(await Promise.all(played))
}

async function converse(broker: SecuredBroker, logins: ReadonlyArray<Login>): Promise<unknown> {
  const client = await connectForSasl(broker)
  const heard: Record<string, unknown> = {}
  try {
    for (const [index, [mechanism, exchange]] of logins.entries()) {
      const { errorCode, mechanisms } = await client.request(SaslHandshake, 1, { mechanism })
      heard[`handshake ${index + 1}`] = { errorCode, mechanisms: mechanisms.toSorted().join() }
      if (exchange === undefined) continue
      const verdict = await authenticate(client, exchange)
      heard[`verdict ${index + 1}`] = {
        errorCode: verdict.errorCode,
        errorMessage: verdict.errorMessage,
        expires: verdict.sessionLifetimeMs > 0
      }
    }
    const { errorCode } = await client.request(ListGroups, 0, {})
    return { ...heard, request: errorCode === 0 ? "served" : errorCode }
  } catch (error) {
    if (error instanceof Error && error.message === CLOSED) return { ...heard, request: CLOSED }
    throw error
  } finally {
    client.close()
  }
}
