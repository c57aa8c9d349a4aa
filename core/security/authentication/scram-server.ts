/** The server's side of SCRAM (../scram.ts). As in Kafka, there is no channel binding. */
import { Effect } from "effect"
import { isClientProof, type ScramMechanism, serverSignatureOf, unescapedName } from "../rules/scram.ts"
import { type CredentialLookup } from "./credential-lookup.ts"
import { IMPERSONATION, MALFORMED, type Refused, type SaslStep, type TakeToken } from "../rules/sasl/mechanism.ts"

const NAME = "(?:[^=,]|=2C|=3D)+"
const EXTENSIONS = "(?:,[A-Za-z]+=[^,]*)*"
const CLIENT_FIRST = new RegExp(`^[ny],(?:a=(${NAME}))?,(n=(${NAME}),r=([^,]+)(${EXTENSIONS}))$`)
const CLIENT_FINAL = new RegExp(`^(c=[^,]+,r=([^,]+)${EXTENSIONS}),p=([A-Za-z0-9+/]+={0,2})$`)

const DELEGATION_TOKEN: Refused = {
  kind: "refused",
  reason: "the client logs in with a delegation token",
  message: "Authentication failed: delegation tokens are not supported; remove tokenauth from sasl.jaas.config"
}

/** `newNonce` must return unpredictable, printable text without commas. */
export const scramServer = (
  mechanism: ScramMechanism,
  credentials: CredentialLookup,
  newNonce: () => string
): TakeToken =>
  Effect.fnUntraced(function* (first): Effect.fn.Return<SaslStep> {
    const [, authorizationId, clientFirst, name, clientNonce, extensions] = CLIENT_FIRST.exec(first.toString()) ?? []
    if (name === undefined || clientNonce === undefined) return MALFORMED
    if (authorizationId !== undefined && authorizationId !== name) return IMPERSONATION
    if (extensions?.includes(",tokenauth=true")) return DELEGATION_TOKEN
    yield* credentials.catchUp
    const id = { user: unescapedName(name), mechanism }
    const { salt, iterations } = credentials.find(id)
    const nonce = clientNonce + newNonce()
    const serverFirst = `r=${nonce},s=${salt.toString("base64")},i=${iterations}`

    const verify = (final: Buffer): SaslStep => {
      const [, withoutProof, repeated, proof] = CLIENT_FINAL.exec(final.toString()) ?? []
      if (proof === undefined) return MALFORMED
      // librdkafka before 2.6.1 prepends its own nonce a second time.
      if (repeated !== nonce && repeated !== clientNonce + nonce)
        return { kind: "refused", reason: "the nonce belongs to another authentication" }
      // Look the user up again, so that a client cannot authenticate as a deleted user by delaying this message.
      const credential = credentials.find(id)
      const authMessage = `${clientFirst},${serverFirst},${withoutProof}`
      if (!isClientProof(credential, Buffer.from(proof, "base64"), authMessage)) return credentials.refusalOf(id)
      const token = Buffer.from(`v=${serverSignatureOf(credential, authMessage).toString("base64")}`)
      return { kind: "accepted", user: id.user, token }
    }
    return { kind: "challenge", token: Buffer.from(serverFirst), next: (final) => Effect.sync(() => verify(final)) }
  })
