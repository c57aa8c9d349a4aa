/**
 * Authenticates a connection with SASL, and re-authenticates before the broker ends the session (KIP-368).
 *
 * A handshake selects the mechanism, and then its token exchange (sasl/) runs until the broker accepts or rejects the
 * client. A broker without SaslAuthenticate (before Kafka 1.0) expects the tokens as bare frames, and closes the
 * connection to reject a token.
 */
import { randomBytes } from "node:crypto"
import { DateTime, Effect } from "effect"
import { SaslHandshake } from "#core/protocol/api/17-sasl-handshake.ts"
import { SaslAuthenticate } from "#core/protocol/api/36-sasl-authenticate.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type LoginSource } from "#core/ports/login-source.ts"
import { type Api, type RequestInput, type ResponseOf, type VersionRange } from "#core/protocol/schema.ts"
import { type ClientError, notSent } from "./client-error.ts"
import { clientLimits } from "./limits.ts"
import { awsExchange } from "./sasl/aws-msk-iam.ts"
import { plainExchange, type SaslExchange, SaslRefused } from "./sasl/exchange.ts"
import { bearerExchange } from "./sasl/oauth-bearer.ts"
import { scramExchange } from "./sasl/scram.ts"
import { type SaslLogin } from "./security.ts"

/** What authentication needs from its connection. */
export interface LoginConnection {
  readonly host: string
  readonly peer: string
  readonly apiVersions: ReadonlyMap<number, VersionRange>
  readonly request: <A extends Api>(
    api: A,
    version: number,
    body: RequestInput<A>
  ) => Effect.Effect<ResponseOf<A>, ClientError>
  readonly sendBare: (token: Buffer) => Effect.Effect<Buffer, ClientError>
  /** Runs the effect while all other requests are held back. */
  readonly alone: <A>(login: Effect.Effect<A, ClientError>) => Effect.Effect<A, ClientError>
}

interface Exchange extends SaslExchange {
  /** Returns the reason that the broker gave for rejecting a token. */
  readonly refusal: () => string | undefined
}

/** Authenticates the connection. Returns the session lifetime, or 0 if the session does not expire. */
export const logIn = Effect.fnUntraced(function* (connection: LoginConnection, login: SaslLogin) {
  const exchange = yield* startExchange(connection, login)
  return yield* connection.alone(
    Effect.gen(function* () {
      const authenticates = yield* shakeHands(connection, login.mechanism)
      let token: Buffer | undefined = exchange.first
      for (let step = 0; step < clientLimits.loginStepsMax; step++) {
        const reply: Reply = yield* authenticates ? sendToken(connection, exchange, token) : sendBare(connection, token)
        token = yield* attempt(connection, () => exchange.next(reply.authBytes))
        if (token === undefined) return reply.sessionLifetimeMs
      }
      return yield* denied(connection, `authentication did not finish after ${clientLimits.loginStepsMax} tokens`)
    })
  )
})

/**
 * Re-authenticates before each session expires. It fails if the broker rejects a re-authentication, and the connection
 * is then unusable.
 */
export const keepLoggedIn = Effect.fnUntraced(function* (
  connection: LoginConnection,
  login: SaslLogin,
  firstLifetimeMs: number
) {
  const { loginAgainMsMin, loginAgainMsMax, loginAgainPart } = clientLimits
  let lifetimeMs = firstLifetimeMs
  while (lifetimeMs > 0) {
    yield* Effect.sleep(Math.min(loginAgainMsMax, Math.max(loginAgainMsMin, lifetimeMs * loginAgainPart)))
    lifetimeMs = yield* logIn(connection, login)
  }
})

const denied = ({ peer }: LoginConnection, cause: string): ClientError => notSent("Denied", peer, "login", cause)

const startExchange = Effect.fnUntraced(function* (
  connection: LoginConnection,
  login: SaslLogin
): Effect.fn.Return<Exchange, ClientError> {
  const sourced = <A>(source: LoginSource<A>) => Effect.mapError(source, ({ message }) => denied(connection, message))
  let refusal: string | undefined
  const made = (make: () => SaslExchange) =>
    Effect.map(attempt(connection, make), (exchange) => ({ ...exchange, refusal: () => refusal }))
  switch (login.mechanism) {
    case "PLAIN":
      return yield* made(() => plainExchange(login))
    case "OAUTHBEARER": {
      const token = yield* sourced(login.token)
      return yield* made(() => bearerExchange(token, (why) => (refusal = why)))
    }
    case "AWS_MSK_IAM": {
      const keys = yield* sourced(login.keys)
      const now = DateTime.formatIso(yield* DateTime.now)
      return yield* made(() => awsExchange({ host: connection.host, region: login.region, keys, now }))
    }
    default:
      // The client's behaviour does not depend on the nonce, so the nonce may be truly random even in a simulation.
      return yield* made(() => scramExchange({ ...login, nonce: randomBytes(24).toString("base64url") }))
  }
})

/** Runs a step of the mechanism. SaslRefused becomes a `Denied` error, and any other exception is a bug. */
const attempt = <A>(connection: LoginConnection, step: () => A): Effect.Effect<A, ClientError> =>
  Effect.suspend(() => {
    try {
      return Effect.succeed(step())
    } catch (cause) {
      if (!(cause instanceof SaslRefused)) throw cause
      return Effect.fail(denied(connection, cause.message))
    }
  })

/** Performs the SASL handshake. Returns whether tokens must be sent in SaslAuthenticate requests. */
const shakeHands = Effect.fnUntraced(function* (
  connection: LoginConnection,
  mechanism: string
): Effect.fn.Return<boolean, ClientError> {
  const offered = connection.apiVersions.get(SaslHandshake.key)
  if (offered === undefined)
    return yield* denied(connection, "the broker does not support SASL: use a protocol without it")
  const version = Math.min(offered.max, SaslHandshake.versionMax)
  const { errorCode, mechanisms } = yield* connection.request(SaslHandshake, version, { mechanism })
  if (errorCode === errorCodes.NONE) return version > 0
  const problems: Partial<Record<number, string>> = {
    [errorCodes.UNSUPPORTED_SASL_MECHANISM]: `the broker supports the mechanisms ${mechanisms.join(", ")}, not ${mechanism}: use one of them`,
    [errorCodes.ILLEGAL_SASL_STATE]:
      "the broker does not expect SASL on this port: use its SASL port, or a protocol without SASL"
  }
  const problem = problems[errorCode] ?? `the broker responded to the SASL handshake with ${errorName(errorCode)}`
  return yield* denied(connection, problem)
})

type Reply = Pick<ResponseOf<typeof SaslAuthenticate>, "authBytes" | "sessionLifetimeMs">

const sendToken = Effect.fnUntraced(function* (connection: LoginConnection, exchange: Exchange, authBytes: Buffer) {
  const offered = connection.apiVersions.get(SaslAuthenticate.key)?.max ?? 0
  const version = Math.min(offered, SaslAuthenticate.versionMax)
  const response = yield* connection.request(SaslAuthenticate, version, { authBytes })
  if (response.errorCode === errorCodes.NONE) return response
  const why = exchange.refusal() ?? response.errorMessage ?? errorName(response.errorCode)
  // MSK reports its limit on the rate of new IAM connections with the error code of wrong credentials.
  if (response.errorMessage?.includes("Too many connects") === true)
    return yield* notSent("Overloaded", connection.peer, "login", `the broker limits new connections: ${why}`)
  return yield* denied(connection, `the broker rejected the authentication: ${why}`)
})

const sendBare = (connection: LoginConnection, token: Buffer): Effect.Effect<Reply, ClientError> =>
  Effect.mapBoth(connection.sendBare(token), {
    onSuccess: (authBytes) => ({ authBytes, sessionLifetimeMs: 0 }),
    onFailure: (error) =>
      error.reason === "Closed"
        ? denied(connection, "the broker closed the connection during authentication: the password may be wrong")
        : error
  })
