/**
 * A small Kafka client for one connection, built on the server's codecs. Agents also use it to talk to each other.
 *
 * It negotiates versions (ApiVersions, KIP-511), authenticates if required (login.ts), and sends requests in call
 * order. The caller handles retries and routing. A protocol error closes the connection and fails all pending requests.
 */
import { Clock, Deferred, Effect, type Scope } from "effect"
import { limits } from "#core/model/limits.ts"
import { Connector } from "#core/ports/connector.ts"
import { type TlsSession } from "#core/ports/network.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { type ElementFilters } from "#core/protocol/decoder-compiler.ts"
import { decodeResponseInSlices } from "#core/protocol/frame.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { ProtocolError } from "#core/protocol/protocol-error.ts"
import { type Api, type RequestInput, type ResponseOf, type VersionRange } from "#core/protocol/schema.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { tryInSlices } from "#core/runtime/slices.ts"
import { ClientError, notSent } from "./client-error.ts"
import { clientLimits } from "./limits.ts"
import { keepLoggedIn, logIn, type LoginConnection } from "./login.ts"
import { type ClientSecurity, usesTls } from "./security.ts"
import { type PipelineLimits, RequestPipeline, type Slot } from "./request-pipeline.ts"
import { hasSasl } from "#core/model/security-protocol.ts"

/** The body is valid in every version. Do not pin an old one, because MSK Serverless supports none below 2. */
export const API_VERSIONS_REQUEST = {
  api: ApiVersions,
  body: { clientSoftwareName: "meridian", clientSoftwareVersion: "1" }
}

export interface ConnectOptions {
  readonly host: string
  readonly port: number
  readonly clientId: string
  /** The default is PLAINTEXT. */
  readonly security?: ClientSecurity | undefined
  /** The default timeout of requests, at most `requestTimeoutMaxMs`. It must be longer than any long poll. */
  readonly requestTimeoutMs?: number
  /** The default is `limits.clientRequestTimeoutMs`. */
  readonly requestTimeoutMaxMs?: number
  /** The limits on the connection's requests and responses. The defaults are in `clientLimits`. */
  readonly bounds?: PipelineLimits
  /**
   * What a request timeout does to the connection. The default, `close`, always closes the connection, because later
   * responses would wait behind the missing one. `close-if-stuck` closes the connection only if
   * `RequestPipeline.isStuckAt` returns true.
   */
  readonly onTimeout?: "close" | "close-if-stuck"
  /** How long a connection must have been silent to count as stuck. The default is 0. */
  readonly silentMs?: number
}

interface RequestOptions {
  /** The default is the connection's request timeout. */
  readonly timeoutMs?: number
  /** If this is set, the response is decoded in slices, and has only the elements that the filters keep. */
  readonly keeps?: ElementFilters | undefined
}

type RequestArguments<A extends Api> = [api: A, version: number, body: RequestInput<A>, options?: RequestOptions]

/** A request that is queued or sent. */
export interface PendingRequest<A extends Api> {
  /** Waits for the response. Run this effect only once. The timeout starts when the effect is run. */
  readonly response: Effect.Effect<ResponseOf<A>, ClientError>
  /** Call this if `response` will never be run. */
  readonly abandon: () => void
}

export interface Connection {
  readonly tls?: TlsSession | undefined
  /** The versions that the server supports, by API key. */
  readonly apiVersions: ReadonlyMap<number, VersionRange>
  /**
   * Sends a request and waits for the response. Buffers in the response are views of its frame, which the caller owns.
   */
  readonly request: <A extends Api>(...request: RequestArguments<A>) => Effect.Effect<ResponseOf<A>, ClientError>
  /** Queues the request synchronously, for callers that must preserve the order of their requests. */
  readonly enqueue: <A extends Api>(...request: RequestArguments<A>) => PendingRequest<A>
  /** Sends a request that has no response (Produce with acks=0). It completes when the request is written. */
  readonly send: <A extends Api>(api: A, version: number, body: RequestInput<A>) => Effect.Effect<void, ClientError>
  /** Returns why the connection has ended, or undefined while it is open. */
  readonly fault: () => ClientError | undefined
  /**
   * Calls the listener once when the connection ends, or at once if it already has. Returns a function that removes the
   * listener.
   */
  readonly onFault: (listener: (fault: ClientError) => void) => () => void
  /** Closes the connection before its scope ends. */
  readonly close: (why: string) => void
}

const BOUNDS: PipelineLimits = {
  requestsInFlight: clientLimits.clientRequestsInFlight,
  requestsQueued: clientLimits.clientRequestsQueued,
  requestBytesMax: limits.requestBytesMax,
  responseBytesMax: clientLimits.clientResponseBytesMax
}

/** Connects and negotiates versions. The connection ends with the scope. */
export const connect = Effect.fn("Client.connect")(function* (
  options: ConnectOptions
): Effect.fn.Return<Connection, ClientError, Scope.Scope | Connector> {
  const { host, port, clientId } = options
  const peer = `${host}:${port}`
  const transport = yield* open(options, peer)
  const clock = yield* Clock.Clock
  const nowMs = (): number => monotonicMsOf(clock)
  const pipeline = new RequestPipeline({ transport, peer, clientId, bounds: options.bounds ?? BOUNDS, nowMs })
  yield* Effect.addFinalizer(() => Effect.sync(() => pipeline.fail("Closed", "its scope ended")))
  const { onTimeout = "close", silentMs = 0 } = options
  const timeoutMaxMs = options.requestTimeoutMaxMs ?? limits.clientRequestTimeoutMs
  const timeoutMsOf = (wantedMs: number | undefined): number =>
    Math.min(wantedMs ?? options.requestTimeoutMs ?? limits.clientRequestTimeoutMs, timeoutMaxMs)
  const enqueueCall = <A extends Api>(request: Call<A>, wantedMs: number | undefined): PendingRequest<A> =>
    enqueue(pipeline, { ...request, timeoutMs: timeoutMsOf(wantedMs), onTimeout, silentMs })
  const enqueueRequest: Connection["enqueue"] = (api, version, body, { timeoutMs, keeps } = {}) => {
    const pending = enqueueCall({ api, version, body, expects: keeps ? "frame" : "response" }, timeoutMs)
    if (keeps === undefined) return pending
    const decode = (frame: unknown) =>
      tryInSlices(decodeResponseInSlices(api, version, frame as Buffer, keeps), (cause) => {
        pipeline.fail("Malformed", cause)
        return pipeline.errorOf("Malformed", "indefinite", `${api.name} v${version}`, cause)
      })
    return { ...pending, response: Effect.flatMap(pending.response, decode) as typeof pending.response }
  }
  const apiVersions = yield* negotiate(pipeline, timeoutMsOf(undefined))
  yield* authenticate(pipeline, { ...options, apiVersions, timeoutMs: timeoutMsOf(undefined) })
  return {
    tls: transport.tls,
    apiVersions,
    request: (...request) => Effect.suspend(() => enqueueRequest(...request).response),
    enqueue: enqueueRequest,
    send: (api, version, body) =>
      Effect.asVoid(Effect.suspend(() => enqueueCall({ api, version, body, expects: "nothing" }, undefined).response)),
    fault: () => pipeline.fault,
    onFault: (listener) => pipeline.onFault(listener),
    close: (why) => pipeline.fail("Closed", why)
  }
})

const open = Effect.fnUntraced(function* ({ host, port, security }: ConnectOptions, peer: string) {
  const tls = security !== undefined && usesTls(security) ? (security.tls ?? {}) : undefined
  const connector = yield* Connector
  return yield* Effect.mapError(connector.connect({ host, port, ...(tls === undefined ? {} : { tls }) }), (cause) =>
    notSent(cause.reason === "Insecure" ? "Denied" : "Unreachable", peer, "connect", cause)
  )
})

/**
 * Authenticates the connection if its protocol uses SASL.
 *
 * A failed re-authentication closes the connection with a retryable error, because it does not prove that the
 * credentials are wrong. For example, on EKS each refresh of AWS credentials has a new session name. MSK refuses that
 * change of principal on an open connection, but accepts a new connection. If the credentials are wrong, the next
 * connection fails with `Denied`.
 */
const authenticate = Effect.fnUntraced(function* (
  pipeline: RequestPipeline,
  options: Pick<ConnectOptions, "host" | "security"> &
    Pick<LoginConnection, "apiVersions"> & { readonly timeoutMs: number }
): Effect.fn.Return<void, ClientError, Scope.Scope> {
  const { host, security, apiVersions, timeoutMs } = options
  if (security === undefined || !hasSasl(security.protocol)) return
  const { protocol, sasl: login } = security
  if (login === undefined)
    return yield* pipeline.errorOf("Denied", "definite", "login", `${protocol} requires credentials: set sasl`)
  const how = { expects: "response", timeoutMs, onTimeout: "close", isLogin: true } as const
  const connection: LoginConnection = {
    host,
    peer: pipeline.peer,
    apiVersions,
    request: (api, version, body) => Effect.suspend(() => enqueue(pipeline, { api, version, body, ...how }).response),
    sendBare: (token) => Effect.suspend(() => Deferred.await(pipeline.sendBare(token))),
    alone: (work) =>
      Effect.suspend(() => {
        pipeline.loginBegan()
        return Effect.ensuring(
          work,
          Effect.sync(() => pipeline.loginEnded())
        )
      })
  }
  const lifetimeMs = yield* logIn(connection, login)
  if (lifetimeMs === 0) return
  yield* Effect.forkScoped(
    Effect.catch(keepLoggedIn(connection, login, lifetimeMs), ({ reason, cause }) =>
      Effect.sync(() => pipeline.fail(reason === "Denied" ? "Closed" : reason, cause))
    )
  )
})

interface Call<A extends Api> {
  readonly api: A
  readonly version: number
  readonly body: unknown
  readonly expects: Slot["expects"]
  /** Whether this is a SASL request. See `RequestPipeline.loginBegan`. */
  readonly isLogin?: boolean
}

interface TimedCall<A extends Api> extends Call<A> {
  readonly timeoutMs: number
  readonly onTimeout: NonNullable<ConnectOptions["onTimeout"]>
  readonly silentMs?: number
}

const enqueue = <A extends Api>(pipeline: RequestPipeline, request: TimedCall<A>): PendingRequest<A> => {
  const { api, version, body, expects, timeoutMs } = request
  const operation = `${api.name} v${version}`
  let queued: Slot | ClientError
  try {
    queued = pipeline.enqueue(api, version, body, expects, request.isLogin)
  } catch (cause) {
    if (!(cause instanceof ProtocolError)) throw cause
    const reason = cause.reason === "unsupported-version" ? "UnsupportedVersion" : "Unencodable"
    queued = pipeline.errorOf(reason, "definite", operation, cause)
  }
  if (queued instanceof ClientError) return { response: Effect.fail(queued), abandon: () => {} }
  const slot = queued
  const abandon = (): void => pipeline.abandon(slot)
  const responding = Effect.onInterrupt(Deferred.await(slot.response), () => Effect.sync(abandon))
  const response = Effect.timeoutOrElse(responding, {
    duration: timeoutMs,
    orElse: () => {
      const cause = `no response to ${operation} within ${timeoutMs} ms`
      if (request.onTimeout === "close" || pipeline.isStuckAt(slot, request.silentMs)) pipeline.fail("TimedOut", cause)
      return Effect.fail(pipeline.errorOf("TimedOut", slot.wasSent ? "indefinite" : "definite", operation, cause))
    }
  })
  return { response: response as Effect.Effect<never, ClientError>, abandon }
}

/**
 * Sends ApiVersions in the newest version. A server that does not support that version sends a v0 response that lists
 * the versions it does support, and the request is repeated in one of those.
 */
const negotiate = Effect.fnUntraced(function* (pipeline: RequestPipeline, timeoutMs: number) {
  const requestInVersion = (version: number) => {
    const request = { ...API_VERSIONS_REQUEST, version, expects: "response" } as const
    return enqueue(pipeline, { ...request, timeoutMs, onTimeout: "close" }).response
  }
  let response = yield* requestInVersion(ApiVersions.versionMax)
  if (response.errorCode === errorCodes.UNSUPPORTED_VERSION) {
    const theirs = response.apiKeys.find(({ apiKey }) => apiKey === ApiVersions.key)?.maxVersion ?? 0
    response = yield* requestInVersion(Math.max(0, Math.min(theirs, ApiVersions.versionMax)))
  }
  if (response.errorCode !== errorCodes.NONE) {
    const cause = `the peer responded with ${errorName(response.errorCode)}`
    return yield* pipeline.errorOf("UnsupportedVersion", "definite", "connect", cause)
  }
  return new Map(
    response.apiKeys.map(({ apiKey, minVersion, maxVersion }) => [apiKey, { min: minVersion, max: maxVersion }])
  )
})
