/**
 * The authentication state of one connection on a SASL listener. Every frame passes through here before it is decoded.
 *
 *     ApiVersions* → SaslHandshake → tokens → authenticated → (SaslHandshake → tokens → authenticated)*
 *
 * Tokens are sent in SaslAuthenticate requests, or as bare frames after a v0 handshake.
 *
 * Invariants:
 * - No other API is decoded or run before authentication, or after the session has expired (KIP-368).
 * - A connection keeps one principal for its lifetime. Re-authentication only extends the session, so requests may
 *   continue meanwhile.
 * - A connection gets one authentication attempt. A failure is reported after a delay, and no later request runs.
 */
import { type Clock, Effect } from "effect"
import { limits } from "#core/model/limits.ts"
import { SaslHandshake } from "#core/protocol/api/17-sasl-handshake.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { SaslAuthenticate } from "#core/protocol/api/36-sasl-authenticate.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { LENGTH_PREFIX_BYTES } from "#core/protocol/frame.ts"
import { principalOf } from "#core/security/rules/principal.ts"
import { type LoginFailure, type LoginLog } from "#core/security/rules/sasl/login-log.ts"
import { NO_TOKEN, type Refused, type SaslStep, type TakeToken } from "#core/security/rules/sasl/mechanism.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { FRAME_BYTES_MIN } from "./frame-reader.ts"
import { serverLimits } from "./limits.ts"
import {
  type ResponseFrame,
  type Hangup,
  type HandshakeResponse,
  type Login,
  type LoginConnection,
  type RequestHandles,
  type TokenResponse
} from "./request.ts"

export interface SaslOptions {
  /** The enabled mechanisms by name, each with the function that takes its first token. */
  readonly mechanisms: ReadonlyMap<string, TakeToken>
  /** The longest lifetime of a session. With 0, a session lasts as long as its credential is valid. */
  readonly sessionMsMax: number
  readonly failureDelayMs: number
  readonly frameBytesMax: number
  readonly log: LoginLog
  readonly clock: Clock.Clock
}

export const NO_HANDSHAKE_EXPECTED: HandshakeResponse = { errorCode: errorCodes.ILLEGAL_SASL_STATE, mechanisms: [] }

export const NO_TOKEN_EXPECTED: TokenResponse = {
  errorCode: errorCodes.ILLEGAL_SASL_STATE,
  errorMessage: "SaslAuthenticate request received after successful authentication",
  authBytes: NO_TOKEN,
  sessionLifetimeMs: 0
}

export class SaslSession implements Login {
  readonly #options: SaslOptions
  readonly #connection: LoginConnection
  #mechanism = "none"
  /** Set while a token is expected. */
  #takeToken: TakeToken | undefined
  #areTokensBare = false
  #session: { readonly user: string; readonly expiresAtMs: number } | undefined
  #framesBeforeLogin = 0
  #isFailureLogged = false
  /** If set, the connection is closed for this reason after the current response. */
  #closeReason: string | undefined

  constructor(options: SaslOptions, connection: LoginConnection) {
    this.#options = options
    this.#connection = connection
  }

  get isPending(): boolean {
    return this.#session === undefined
  }

  get isExpectingToken(): boolean {
    return this.#takeToken !== undefined
  }

  get frameBytesMax(): number {
    return this.#options.frameBytesMax
  }

  guard(
    frame: Buffer,
    request: RequestHandles,
    dispatch: () => Effect.Effect<ResponseFrame | Hangup>
  ): Effect.Effect<ResponseFrame | Hangup> {
    if (this.#takeToken !== undefined && this.#areTokensBare) {
      return Effect.map(this.authenticate(frame, request), (response) => this.#asBareFrame(response))
    }
    const apiKey = frame.length < FRAME_BYTES_MIN ? -1 : frame.readInt16BE(0)
    if (this.isPending && ++this.#framesBeforeLogin > serverLimits.framesBeforeLogin) {
      return Effect.succeed(this.#fail("incomplete", "too many requests before the login"))
    }
    if (apiKey === SaslHandshake.key || (apiKey === SaslAuthenticate.key && this.#takeToken !== undefined)) {
      return Effect.map(dispatch(), (response) =>
        this.#closeReason === undefined ? response : { ...response, closes: this.#closeReason }
      )
    }
    if (this.#session === undefined) {
      if (apiKey === ApiVersions.key && this.#takeToken === undefined) return dispatch()
      const fix = "give the client a security.protocol with SASL"
      return Effect.succeed(this.#fail("incomplete", `a request with API key ${apiKey} came before the login: ${fix}`))
    }
    const { expiresAtMs } = this.#session
    if (expiresAtMs === Infinity || monotonicMsOf(this.#options.clock) <= expiresAtMs) return dispatch()
    return Effect.succeed(this.#fail("expired", "the session has expired, and the client did not log in again"))
  }

  handshake(mechanism: string, apiVersion: number): Effect.Effect<HandshakeResponse> {
    if (this.#takeToken !== undefined) {
      this.#fail("incomplete", "a second SaslHandshake came within a login")
      return this.#delayed(NO_HANDSHAKE_EXPECTED)
    }
    const session = this.#session
    if (session !== undefined && (session.expiresAtMs === Infinity || apiVersion === 0))
      return Effect.succeed(NO_HANDSHAKE_EXPECTED)
    const mechanisms = [...this.#options.mechanisms.keys()]
    const allowed = session === undefined ? mechanisms : [this.#mechanism]
    if (!allowed.includes(mechanism)) {
      this.#fail("refused", `the client requested a mechanism other than ${allowed.join(", ")}`)
      return this.#delayed({ errorCode: errorCodes.UNSUPPORTED_SASL_MECHANISM, mechanisms: allowed })
    }
    this.#mechanism = mechanism
    this.#takeToken = this.#options.mechanisms.get(mechanism)
    this.#areTokensBare = apiVersion === 0
    return Effect.succeed({ errorCode: errorCodes.NONE, mechanisms })
  }

  authenticate(view: Uint8Array, { park }: Pick<RequestHandles, "park">): Effect.Effect<TokenResponse | Hangup> {
    const takeToken = this.#takeToken
    if (takeToken === undefined) return Effect.succeed(NO_TOKEN_EXPECTED)
    this.#takeToken = undefined
    if (view.length > this.frameBytesMax)
      return Effect.succeed(this.#fail("incomplete", "a token is larger than sasl.server.max.receive.size"))
    // Copy the token, so that a waiting authentication holds no request memory.
    const token = Buffer.from(view)
    park()
    return Effect.flatMap(takeToken(token), (step) => this.#follow(step))
  }

  onFault(reason: string): "logged" | "not logged" {
    if (this.isPending) this.#fail("incomplete", reason)
    return this.#isFailureLogged ? "logged" : "not logged"
  }

  #follow(step: SaslStep): Effect.Effect<TokenResponse | Hangup> {
    switch (step.kind) {
      case "challenge":
        this.#takeToken = step.next
        return Effect.succeed(tokenResponse(step.token))
      case "accepted":
        return this.#accept(step)
      case "refused":
        return this.#refuse(step)
      case "unavailable":
        return this.#delayed(this.#fail("unavailable", step.reason))
    }
  }

  #accept(step: SaslStep & { readonly kind: "accepted" }): Effect.Effect<TokenResponse | Hangup> {
    const { user, token, lifetimeMs = Infinity } = step
    const { sessionMsMax, clock, log } = this.#options
    const earlier = this.#session
    if (earlier !== undefined && earlier.user !== user) {
      const reason = "a connection cannot change its principal by logging in again"
      const message = `Cannot change principals during re-authentication from User.${earlier.user}: User.${user}`
      return this.#refuse({ kind: "refused", reason, message: message.slice(0, limits.errorMessageLengthMax) })
    }
    if (earlier === undefined && !this.#connection.assume(principalOf(user))) {
      return this.#delayed(this.#fail("unavailable", "the user has too many connections", user))
    }
    const sessionMs = Math.max(1, Math.floor(Math.min(lifetimeMs, sessionMsMax === 0 ? Infinity : sessionMsMax)))
    this.#session = { user, expiresAtMs: monotonicMsOf(clock) + sessionMs }
    log.count(this.#mechanism, earlier === undefined ? "accepted" : "renewed")
    return Effect.succeed(tokenResponse(token, sessionMs === Infinity ? 0 : sessionMs))
  }

  #refuse({ isChallenge, ...refused }: Refused): Effect.Effect<TokenResponse> {
    // The default message is Kafka's own text, because applications look for it.
    const during = this.isPending ? "authentication" : "re-authentication"
    const errorMessage =
      refused.message ??
      `Authentication failed during ${during} due to invalid credentials with SASL mechanism ${this.#mechanism}`
    if (isChallenge === true) {
      this.#logFailure("refused", refused.reason, refused.user)
      this.#takeToken = () => Effect.succeed(refused)
      if (this.#session !== undefined) this.#session = { ...this.#session, expiresAtMs: -Infinity }
      return Effect.succeed(tokenResponse(Buffer.from(errorMessage)))
    }
    this.#fail("refused", refused.reason, refused.user)
    return this.#delayed({ ...tokenResponse(NO_TOKEN), errorCode: errorCodes.SASL_AUTHENTICATION_FAILED, errorMessage })
  }

  #fail(result: LoginFailure, reason: string, user?: string): Hangup {
    this.#logFailure(result, reason, user)
    this.#closeReason = reason
    return { hangup: reason }
  }

  #logFailure(result: LoginFailure, reason: string, user = this.#session?.user): void {
    if (this.#isFailureLogged) return
    this.#isFailureLogged = true
    const { peer, listener } = this.#connection
    this.#options.log.failed({ result, mechanism: this.#mechanism, peer, listener, user, reason })
  }

  #delayed<A>(response: A): Effect.Effect<A> {
    return Effect.as(Effect.sleep(this.#options.failureDelayMs), response)
  }

  /** A bare frame cannot carry an error, so a failure closes the connection. */
  #asBareFrame(response: TokenResponse | Hangup): ResponseFrame | Hangup {
    if ("hangup" in response) return response
    if (this.#closeReason !== undefined) return { hangup: this.#closeReason }
    const prefix = Buffer.alloc(LENGTH_PREFIX_BYTES)
    prefix.writeInt32BE(response.authBytes.length)
    return { chunks: [Buffer.concat([prefix, response.authBytes])] }
  }
}

const tokenResponse = (authBytes: Buffer, sessionLifetimeMs = 0): TokenResponse => ({
  errorCode: errorCodes.NONE,
  errorMessage: "",
  authBytes,
  sessionLifetimeMs
})
