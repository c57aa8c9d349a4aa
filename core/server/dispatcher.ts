/**
 * Decodes a frame, runs the handler of its API and encodes the response.
 *
 * As in Kafka, a malformed request closes the connection with one log event. So does an unsupported API or version,
 * except that ApiVersions responds to an unknown version in v0 (KIP-511). A defect in a handler is logged and closes
 * the connection. The client then retries elsewhere, and the agent keeps running.
 *
 * The caller provides the APIs: Kafka's (kafka-dispatcher.ts) or those between agents (core/peer).
 */
import { Cause, type Clock, Effect } from "effect"
import {
  type Client,
  clientOfRequest,
  clientOfSoftware,
  OTHER_CLIENT,
  rulesOutUnnamedClients,
  UNKNOWN_CLIENT
} from "#core/model/client-libraries.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import {
  readdressResponse,
  decodeRequestBody,
  decodeRequestHeader,
  decodeUnservedHeader,
  encodeResponse,
  type RequestHeader
} from "#core/protocol/frame.ts"
import { type Encoded, type ErrorCounts } from "#core/protocol/message-codec.ts"
import { ProtocolError } from "#core/protocol/protocol-error.ts"
import { advertise, isServed, makeRegistry } from "#core/protocol/registry.ts"
import { type Api, type RequestOf } from "#core/protocol/schema.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import {
  type ResponseFrame,
  type ConnectionInfo,
  type Hangup,
  type RequestDispatcher,
  type RequestHandles,
  type RequestTraits
} from "./request.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { EncodedReply, NO_RESPONSE, type Reply, type RequestContext, type Sender } from "./reply.ts"
import { type RequestTelemetry } from "./request-telemetry.ts"

/** One API of a listener. */
export interface ServedApi extends RequestTraits {
  readonly api: Api
  readonly handle: (request: never, context: RequestContext) => Effect.Effect<Reply<unknown>>
}

/** Counters that are incremented directly as plain numbers, like `Metrics.counters`. */
export interface RequestCounters {
  /** The number of completed requests. */
  requests: number
  requestBytes: number
  responseBytes: number
  /** The number of requests for an unsupported API or version. */
  requestsUnsupported: number
  requestsMalformed: number
  requestsThrottled: number
  /** The number of requests that hit a defect in the agent. */
  requestsDefective: number
}

interface DispatcherOptions {
  /** The list must include ApiVersions. */
  readonly served: ReadonlyArray<ServedApi>
  readonly counters: RequestCounters
  readonly clock: Clock.Clock
  readonly onResponse?: (api: Api, tookMs: number, context: RequestContext) => void
  /** Called if an authenticated client sends an unsupported API or version. */
  readonly onUnsupported?: (sender: Sender, apiName: string, apiVersion: number) => void
  readonly quotas?: Quotas
  readonly telemetry?: RequestTelemetry
  readonly appliedSeq?: () => number
}

export interface Quotas {
  /**
   * Starts quota accounting for a request. Returns undefined if no client has a quota, so that quotas then cost only
   * this call.
   */
  readonly begin: (
    api: Api,
    client: Pick<RequestContext, "principal" | "clientId">,
    requestBytes: number
  ) => CountedRequest | undefined
}

/** A request that counts against quotas. */
export interface CountedRequest {
  /** Called when the request first waits or completes. The time up to this call counts as processing time. */
  readonly onWaiting: () => void
  /** Adds processing time on another thread. */
  readonly countWork: (ms: number) => void
  /** Records the response, and returns the throttle time. 0 means that the client is not throttled. */
  readonly complete: (responseBytes: number) => number
}

const NOTHING: Encoded = { chunks: [], byteLength: 0 }

const only = (errorCode: number): ErrorCounts => new Map([[errorCode, 1]])

/** Kafka's clients report a closed connection with this error. */
const CLOSED = only(errorCodes.NETWORK_EXCEPTION)

const UNKNOWN_API: RequestTraits = { overlaps: false }

export const makeDispatcher = (options: DispatcherOptions): RequestDispatcher => {
  const { counters, clock, onResponse, quotas, telemetry } = options
  const served = new Map(options.served.map((each) => [each.api.key, each]))
  const registry = makeRegistry(options.served.map(({ api }) => api))

  const dispatch = (
    frame: Buffer,
    connection: ConnectionInfo,
    handles: RequestHandles
  ): Effect.Effect<ResponseFrame | Hangup> => {
    counters.requestBytes += frame.length
    let header: RequestHeader
    let body: unknown
    try {
      header = decodeRequestHeader(frame, registry)
      if (isNewerApiVersions(header)) return Effect.succeed(rejectNewerApiVersions(options, header))
      body = decodeRequestBody(served.get(header.apiKey)!.api, header, frame)
    } catch (error) {
      return Effect.succeed(refuse(options, error, frame, connection, handles))
    }
    const { apiKey, apiVersion, clientId } = header
    const { api, handle } = served.get(apiKey)!
    const { listener, peer, principal } = connection
    const startedMs = monotonicMsOf(clock)
    // Requests before authentication are not counted, so that they cannot use up the quota of another client.
    const counted =
      handles.login?.isPending === true ? undefined : quotas?.begin(api, { principal, clientId }, frame.length)
    const countWork = counted?.countWork
    const client = identifyClient(connection, api, apiVersion, body)
    const operation = telemetry?.begin(api, header, body, peer)
    const context: RequestContext = {
      apiVersion,
      clientId,
      client,
      listener,
      peer,
      principal,
      countWork,
      operation,
      ...handles
    }
    if (counted !== undefined) handles.onWaiting = counted.onWaiting
    const responding = Effect.map(handle(body as never, context), (reply): ResponseFrame | Hangup => {
      counters.requests++
      const tookMs = monotonicMsOf(clock) - startedMs
      onResponse?.(api, tookMs, context)
      const response = encode(api, header, reply)
      telemetry?.end(api, response.errors, { tookMs, operation, reply })
      if (isHangup(reply)) return reply
      counters.responseBytes += response.byteLength
      const throttleMs = counted?.complete(response.byteLength) ?? 0
      if (throttleMs === 0) return { chunks: response.chunks }
      counters.requestsThrottled++
      return { chunks: encode(api, header, reply, throttleMs).chunks, throttleMs }
    })
    return operation?.run(responding) ?? responding
  }

  return {
    appliedSeq: options.appliedSeq,
    traitsOf: (head) => served.get(head.readInt16BE(0)) ?? UNKNOWN_API,
    dispatch: (frame, connection, handles) => {
      // Some requests wait for minutes, so their error handler must not keep the frame in memory.
      const request = { peer: connection.peer, head: frame.length < 4 ? 0 : frame.readInt32BE(0) }
      let response: Effect.Effect<ResponseFrame | Hangup>
      try {
        response = dispatch(frame, connection, handles)
      } catch (defect) {
        return onDefect(options, request, defect)
      }
      return Effect.catchDefect(response, (defect) => onDefect(options, request, defect))
    }
  }
}

/** Tells a client that is newer than this agent which versions are supported, in a v0 response (KIP-511). */
const rejectNewerApiVersions = (
  { counters, telemetry }: DispatcherOptions,
  { correlationId }: RequestHeader
): ResponseFrame => {
  counters.requestsUnsupported++
  telemetry?.end(ApiVersions, only(errorCodes.UNSUPPORTED_VERSION))
  const body = { errorCode: errorCodes.UNSUPPORTED_VERSION, apiKeys: advertise([ApiVersions]), throttleTimeMs: 0 }
  return encodeResponse({ api: ApiVersions, version: 0, correlationId, body })
}

const refuse = (
  { counters, served, onUnsupported, telemetry }: DispatcherOptions,
  error: unknown,
  frame: Buffer,
  connection: ConnectionInfo,
  handles: RequestHandles
): Hangup => {
  if (!(error instanceof ProtocolError)) throw error
  const isUnsupported = error.reason === "unknown-api" || error.reason === "unsupported-version"
  if (isUnsupported) counters.requestsUnsupported++
  else counters.requestsMalformed++
  const api = served.find((each) => frame.length >= 2 && each.api.key === frame.readInt16BE(0))?.api
  telemetry?.end(api, only(isUnsupported ? errorCodes.UNSUPPORTED_VERSION : errorCodes.INVALID_REQUEST))
  const header = isUnsupported && handles.login?.isPending !== true ? decodeUnservedHeader(frame) : undefined
  if (header !== undefined) {
    const { apiKey, apiVersion, clientId } = header
    const sender = { ...connection, client: connection.client ?? UNKNOWN_CLIENT, clientId, history: handles.history }
    onUnsupported?.(sender, api?.name ?? `API key ${apiKey}`, apiVersion)
  }
  return { hangup: error.message }
}

/**
 * Returns the library that sent a request. A request settles it for the connection, if the request has a name
 * or rules out the libraries that report none.
 */
const identifyClient = (connection: ConnectionInfo, api: Api, apiVersion: number, body: unknown): Client => {
  if (api.key === ApiVersions.key) {
    const { clientSoftwareName: name, clientSoftwareVersion: version } = body as RequestOf<typeof ApiVersions>
    if (name !== "") connection.client = clientOfSoftware(name, version, apiVersion)
  }
  if (connection.client === undefined && rulesOutUnnamedClients(api.name, apiVersion)) connection.client = OTHER_CLIENT
  return connection.client ?? clientOfRequest(api.name, apiVersion)
}

const onDefect = (
  { counters, served, telemetry }: DispatcherOptions,
  { peer, head }: { readonly peer: string; readonly head: number },
  defect: unknown
): Effect.Effect<Hangup> => {
  counters.requestsDefective++
  const [apiKey, apiVersion] = [head >> 16, head & 0xffff]
  telemetry?.end(served.find(({ api }) => api.key === apiKey)?.api, only(errorCodes.UNKNOWN_SERVER_ERROR))
  const event = logEvent("request.internal_error", { peer, apiKey, apiVersion, cause: Cause.die(defect) })
  return Effect.as(event, { hangup: `a request hit a defect of the agent: ${String(defect)}` })
}

const encode = (api: Api, header: RequestHeader, reply: Reply<unknown>, throttleTimeMs = 0): Encoded => {
  const { apiVersion: version, correlationId } = header
  if (reply === NO_RESPONSE) return NOTHING
  if (isHangup(reply))
    return { ...NOTHING, errors: "unsent" in reply ? encode(api, header, reply.unsent).errors : CLOSED }
  if (reply instanceof EncodedReply) {
    const { frame, errors } = reply
    const chunks = readdressResponse({ api, version, frame, correlationId, throttleTimeMs })
    return { chunks, byteLength: frame.length, errors }
  }
  const body = throttleTimeMs === 0 ? reply : { ...(reply as object), throttleTimeMs }
  return encodeResponse({ api, version, correlationId, body: body as never })
}

const isNewerApiVersions = ({ apiKey, apiVersion }: RequestHeader): boolean =>
  apiKey === ApiVersions.key && !isServed(ApiVersions, apiVersion)

const isHangup = (reply: Reply<unknown>): reply is Hangup =>
  typeof reply === "object" && reply !== null && "hangup" in reply
