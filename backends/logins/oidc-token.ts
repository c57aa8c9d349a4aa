/**
 * Gets bearer tokens from an identity provider with the client credentials grant (RFC 6749, 4.4).
 *
 * All connections share one token for most of its lifetime. Callers that need a token while it is being fetched share
 * one request, which continues even if those callers are interrupted.
 *
 * RFC 6749 (2.3.1) says to URL-encode the client id and secret in the Authorization header. Kafka's clients do not
 * encode them by default, and some providers do not decode them. Unless the caller sets `isUrlEncoded`, the client
 * sends the encoded form first, and the plain form if the provider rejects the encoded one. It then continues to use
 * the form that worked.
 */
import { getCACertificates } from "node:tls"
import { Effect } from "effect"
import { parseJson } from "#core/model/json.ts"
import { type BearerToken } from "#core/ports/login-source.ts"
import { errorCodeOf, makeAgent, requestText, type TextResponse } from "#backends/http-request.ts"
import { loginLimits } from "./limits.ts"
import { LoginSourceFailed } from "./login-source-failed.ts"

export interface OidcClient {
  /** The provider's token endpoint. */
  readonly tokenUrl: string
  readonly clientId: string
  readonly clientSecret: string
  /** Whether the id and the secret are URL-encoded in the Authorization header. Default: whichever the provider accepts. */
  readonly isUrlEncoded?: boolean
  readonly scope?: string
  /** The service that the token is for. Auth0 needs it in the request. */
  readonly audience?: string
  /** The CA certificates for the provider's TLS certificate, as PEM text. Default: the CAs that the system trusts. */
  readonly ca?: string
}

/**
 * Adds the system's CAs to `ca`. If a cluster uses a private CA, the certificate of its identity provider may be signed
 * by either that CA or a public CA.
 */
export const withSystemCas = (ca: string): string => [...getCACertificates(), ca].join("\n")

interface FetchedToken {
  readonly token: BearerToken
  readonly freshUntilMs: number
}

export const makeOidcTokenSource = (client: OidcClient): Effect.Effect<BearerToken, LoginSourceFailed> => {
  let last: Promise<FetchedToken> | undefined
  let credentials = encodeCredentials(client)
  const request = async (): Promise<TextResponse> => {
    const [preferred, other] = credentials
    const first = await post(client, preferred)
    if (other === undefined || !CLIENT_REJECTED.has(first.status)) return first
    const second = await post(client, other)
    if (second.status === 200) credentials = [other, preferred]
    // If only one of the two responses is a 401, the response that is not a 401 describes the real problem.
    return first.status !== 401 && second.status === 401 ? first : second
  }
  const renew = (): Promise<FetchedToken> => {
    const pending = fetchToken(client, request)
    last = pending
    pending.catch(() => {
      if (last === pending) last = undefined
    })
    return pending
  }
  const fresh = async (): Promise<BearerToken> => {
    while (last !== undefined) {
      const pending = last
      const { token, freshUntilMs } = await pending
      if (freshUntilMs > performance.now()) return token
      // Another caller may have requested the next token in the meantime.
      if (last === pending) break
    }
    return (await renew()).token
  }
  return Effect.tryPromise({ try: fresh, catch: (cause) => cause as LoginSourceFailed })
}

/** RFC 6749 (5.2) allows 400 and 401 for a client that cannot be authenticated, and some providers use 403. */
const CLIENT_REJECTED: ReadonlySet<number> = new Set([400, 401, 403])

/** Returns the encodings of `ID:SECRET` to try, in order. */
const encodeCredentials = ({ clientId, clientSecret, isUrlEncoded }: OidcClient): readonly [string, string?] => {
  const encode = (part: string): string => new URLSearchParams({ part }).toString().slice("part=".length)
  const [encoded, plain] = [`${encode(clientId)}:${encode(clientSecret)}`, `${clientId}:${clientSecret}`]
  if (isUrlEncoded === false) return [plain]
  return isUrlEncoded === true || encoded === plain ? [encoded] : [encoded, plain]
}

const fetchToken = async (client: OidcClient, request: () => Promise<TextResponse>): Promise<FetchedToken> => {
  const requestedAtMs = performance.now()
  const { status, text } = await request()
  const { host } = new URL(client.tokenUrl)
  const { access_token: value, expires_in: seconds, error } = Object(parseJson(text)) as Record<string, unknown>
  if (status !== 200 || typeof value !== "string") {
    const why = typeof error === "string" ? error.slice(0, 200) : "no access_token"
    throw new LoginSourceFailed({
      message: `the identity provider ${host} did not issue a token: HTTP ${status}, ${why}`
    })
  }
  const lifetimeMs = typeof seconds === "number" ? seconds * 1_000 : loginLimits.tokenLifetimeMs
  return { token: { value }, freshUntilMs: requestedAtMs + lifetimeMs * loginLimits.tokenRenewFraction }
}

const post = ({ tokenUrl, scope, audience, ca }: OidcClient, credentials: string): Promise<TextResponse> => {
  const url = new URL(tokenUrl)
  const body = new URLSearchParams({ grant_type: "client_credentials" })
  if (scope !== undefined) body.set("scope", scope)
  if (audience !== undefined) body.set("audience", audience)
  return requestText(url, {
    method: "POST",
    headers: {
      authorization: `Basic ${Buffer.from(credentials).toString("base64")}`,
      "content-type": "application/x-www-form-urlencoded",
      accept: "application/json"
    },
    body: body.toString(),
    bytesMax: loginLimits.tokenBytesMax,
    signal: AbortSignal.timeout(loginLimits.tokenRequestMs),
    agent: makeAgent(url),
    ...(ca === undefined ? {} : { ca })
  }).catch((cause: unknown) => {
    throw new LoginSourceFailed({ message: `the identity provider ${url.host} did not respond: ${errorCodeOf(cause)}` })
  })
}
