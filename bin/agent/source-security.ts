/**
 * Builds the credentials for a mirror's source cluster, by resolving the references in the mirror document on this
 * machine.
 *
 * Each call reads the files again, so a mirror picks up rotated secrets. Tokens and cloud keys are requested for each
 * authentication.
 */
import { Effect, Layer } from "effect"
import { awsKeys } from "#backends/logins/aws-keys.ts"
import { LoginSourceFailed } from "#backends/logins/login-source-failed.ts"
import { makeOidcTokenSource, withSystemCas } from "#backends/logins/oidc-token.ts"
import { type ClientSecurity, type SaslLogin } from "#core/client/security.ts"
import { definedFields } from "#core/model/json.ts"
import { type BearerToken, type LoginSource } from "#core/ports/login-source.ts"
import { type MirrorSecurity, textFieldsOf } from "#replication/mirror/document/mirror-security.ts"
import { RegistryHttp } from "#replication/mirror/schemas/registry-client.ts"
import { type ResolveSecurity, SourceSecurity } from "#replication/mirror/source/mirror-source.ts"
import { resolveFields, resolveText } from "../stores/resolve-text.ts"
import { connectRegistry } from "./registry-http.ts"

type Texts = { readonly [Field in keyof MirrorSecurity]?: string }

export const sourceSecurity: ResolveSecurity = Effect.fnUntraced(function* (security) {
  const { protocol, mechanism, verify } = security
  // A token file changes often, so it is read again for each authentication instead of here.
  const texts: Texts = yield* resolveFields(textFieldsOf(security).filter(([field]) => field !== "token"))
  const { ca, certificate: cert, key, passphrase, serverName } = texts
  return {
    protocol,
    ...(protocol.endsWith("SSL") ? { tls: definedFields({ ca, cert, key, passphrase, serverName, verify }) } : {}),
    ...(mechanism === undefined ? {} : { sasl: loginOf(mechanism, texts, security) })
  } satisfies ClientSecurity
})

export const mirrorAdapters = Layer.merge(
  Layer.succeed(SourceSecurity, sourceSecurity),
  Layer.succeed(RegistryHttp, connectRegistry)
)

const loginOf = (
  mechanism: NonNullable<MirrorSecurity["mechanism"]>,
  texts: Texts,
  { token, extensions }: MirrorSecurity
): SaslLogin => {
  const { username = "", password = "", region, role } = texts
  switch (mechanism) {
    case "PLAIN":
    case "SCRAM-SHA-256":
    case "SCRAM-SHA-512":
      return { mechanism, username, password }
    case "OAUTHBEARER": {
      const tokens = token === undefined ? tokensOfProvider(texts) : tokensOfReference(token)
      return { mechanism, token: Effect.map(tokens, ({ value }) => ({ value, ...definedFields({ extensions }) })) }
    }
    case "AWS_MSK_IAM":
      return { mechanism, keys: awsKeys(definedFields({ role })), ...definedFields({ region }) }
  }
}

const tokensOfProvider = (texts: Texts): LoginSource<BearerToken> => {
  const { tokenUrl = "", clientId = "", clientSecret = "", scope, audience } = texts
  const ca = texts.ca === undefined ? undefined : withSystemCas(texts.ca)
  return makeOidcTokenSource({ tokenUrl, clientId, clientSecret, ...definedFields({ scope, audience, ca }) })
}

const tokensOfReference = (reference: string): LoginSource<BearerToken> =>
  Effect.mapBoth(resolveText({ field: "token", written: reference, directory: process.cwd() }), {
    onFailure: (problem) => new LoginSourceFailed({ message: problem }),
    onSuccess: (value) => ({ value: value.trim() })
  })
