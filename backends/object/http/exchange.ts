/**
 * Sends HTTP requests to one host over the connections of one bucket. The Google and Azure adapters use it.
 *
 * The SDKs' own transports are not used. Google's cannot abort a request and does not limit its sockets, so a store
 * that hangs would accumulate bodies without limit. Both transports copy a body several times, and neither reports
 * whether a failed request may have reached the server. docs/benchmarks.md has the measurements.
 *
 * Invariants:
 * - There are at most limits.storeSocketsMax sockets and objectStoreLimits.cloudCallsPerBucket calls.
 * - Every call has a timeout.
 * - An abandoned call closes its socket immediately and releases its body.
 * - A request body is sent as the given chunks, without copying.
 * - A response is either returned complete, in one Buffer of its own, or the call fails.
 * - There are no retries, and redirects are not followed.
 */
import * as http from "node:http"
import * as https from "node:https"
import { type Socket } from "node:net"
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { bytesOf, copyChunks } from "#core/model/copy-bytes.ts"
import { ANY_FAMILY } from "#backends/object/connect-options.ts"
import { HttpFault, type HttpFaultKind } from "./fault.ts"
import { type ProxyVariables } from "#backends/object/store-access.ts"

export interface HttpRequest {
  readonly method: string
  /** The path and query, already escaped. */
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: ReadonlyArray<Uint8Array>
  readonly responseBytesMax: number
  readonly signal: AbortSignal
}

export interface HttpResponse {
  readonly status: number
  readonly headers: http.IncomingHttpHeaders
  /** The body, in a buffer that belongs to the caller. */
  readonly body: Buffer
}

export interface HttpConnectionsOptions {
  /** Only the scheme, host and port are used. */
  readonly endpoint: URL
  readonly proxy?: ProxyVariables | undefined
  /** Replaces objectStoreLimits.cloudRequestMs and limits.storeConnectMs in tests. */
  readonly requestMs?: number
  readonly connectMs?: number
}

export class HttpConnections {
  readonly host: string
  readonly #endpoint: URL
  readonly #agent: http.Agent
  readonly #requestMs: number
  readonly #connectMs: number
  #calls = 0
  /** For each exchange in progress, a function that aborts it. */
  readonly #ends = new Set<() => void>()
  #isClosed = false

  constructor({ endpoint, proxy, requestMs, connectMs }: HttpConnectionsOptions) {
    this.#endpoint = endpoint
    this.host = endpoint.host
    this.#requestMs = requestMs ?? objectStoreLimits.cloudRequestMs
    this.#connectMs = connectMs ?? limits.storeConnectMs
    const options: http.AgentOptions = {
      // Node's agents set TCP_NODELAY by themselves.
      keepAlive: true,
      ...ANY_FAMILY,
      maxSockets: limits.storeSocketsMax,
      maxFreeSockets: limits.storeSocketsMax,
      // The most recently used socket is reused first, so that surplus sockets can time out. The timeout closes only
      // idle sockets. On a socket that is in use, it only emits an event.
      scheduling: "lifo",
      timeout: objectStoreLimits.cloudSocketIdleMs,
      proxyEnv: proxy
    }
    this.#agent = endpoint.protocol === "https:" ? new https.Agent(options) : new http.Agent(options)
  }

  /** The number of calls in progress. */
  get calls(): number {
    return this.#calls
  }

  /** Resolves for a response with any status. Rejects only with HttpFault. */
  send(request: HttpRequest): Promise<HttpResponse> {
    const refuse = (kind: HttpFaultKind, message: string) =>
      Promise.reject(new HttpFault({ kind, isSent: false, message: `${this.host}: ${message}` }))
    if (this.#isClosed) return refuse("closed", "the store was closed")
    if (request.signal.aborted) return refuse("abandoned", "the call was cancelled before it started")
    if (this.#calls >= objectStoreLimits.cloudCallsPerBucket)
      return refuse("crowded", `${this.#calls} calls are already in progress`)
    this.#calls++
    return this.#exchange(request).finally(() => this.#calls--)
  }

  /** Aborts all calls, including those that are waiting for a socket. */
  close(): void {
    this.#isClosed = true
    for (const end of this.#ends) end()
    this.#agent.destroy()
  }

  #exchange(request: HttpRequest): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      const { body = [], signal } = request
      const bodyBytes = bytesOf(body)
      const sending = this.#begin(request, bodyBytes)
      let isSent = false
      const end = (): void => {
        clearTimeout(timer)
        clearTimeout(connectTimer)
        signal.removeEventListener("abort", abandon)
        this.#ends.delete(close)
      }
      const fail = (kind: HttpFaultKind, message: string, code = ""): void => {
        end()
        reject(new HttpFault({ kind, isSent, message: `${this.host}: ${message}`, code }))
        sending.destroy()
      }
      const abandon = (): void => fail("abandoned", "the caller cancelled the call")
      const close = (): void => fail("closed", "the store was closed")
      const begunMs = performance.now()
      let timer: NodeJS.Timeout | undefined
      const allowFor = (bytes: number): void => {
        const timeMs = this.#timeMs(bytes)
        clearTimeout(timer)
        timer = setTimeout(
          () => fail("timeout", `no response within ${timeMs} ms`),
          timeMs - (performance.now() - begunMs)
        )
      }
      allowFor(bodyBytes)
      let connectTimer: NodeJS.Timeout | undefined
      signal.addEventListener("abort", abandon)
      this.#ends.add(close)
      sending.on("socket", (socket) => {
        const connected = (): void => {
          isSent = true
          clearTimeout(connectTimer)
        }
        if (!socket.connecting) return connected()
        const connectMs = this.#connectMs
        connectTimer = setTimeout(() => fail("connect-timeout", `no connection within ${connectMs} ms`), connectMs)
        onceConnected(socket, connected)
      })
      sending.on("error", (error) => fail("socket", error.message, errnoOf(error)))
      sending.on("response", (response) => {
        // The timeout is extended here, because the size of the response was not known before.
        allowFor(bodyBytes + (contentLengthOf(response.headers) ?? 0))
        receive(response, request, {
          succeed: (whole) => {
            end()
            resolve({ status: response.statusCode ?? 0, headers: response.headers, body: whole })
            // If the response came before the whole request was sent, the connection cannot be reused.
            if (!sending.writableFinished) sending.destroy()
          },
          fail
        })
      })
      sending.cork()
      for (const chunk of body) sending.write(chunk)
      sending.uncork()
      sending.end()
    })
  }

  #begin({ method, path, headers, body }: HttpRequest, bodyBytes: number): http.ClientRequest {
    const { protocol, hostname, port } = this.#endpoint
    const options: https.RequestOptions = {
      agent: this.#agent,
      protocol,
      // A URL puts an IPv6 address in brackets, but a socket needs it without them.
      hostname: hostname.replace(/^\[|\]$/g, ""),
      port,
      method,
      path,
      headers: body === undefined ? headers : { ...headers, "content-length": String(bodyBytes) }
    }
    return protocol === "https:" ? https.request(options) : http.request(options)
  }

  #timeMs(bytes: number): number {
    return this.#requestMs + Math.ceil((bytes / objectStoreLimits.cloudRequestBytesPerSecondMin) * 1_000)
  }
}

/** With TLS, no byte of the request is sent until the handshake has completed. */
const onceConnected = (socket: Socket, connected: () => void): void => {
  socket.once("encrypted" in socket ? "secureConnect" : "connect", connected)
}

interface Receiver {
  readonly succeed: (body: Buffer) => void
  readonly fail: (kind: HttpFaultKind, message: string, code?: string) => void
}

/**
 * Reads the response into one Buffer. With a Content-Length, the buffer is allocated in advance. Without one, the
 * pieces are joined at the end.
 */
const receive = (response: http.IncomingMessage, request: HttpRequest, { succeed, fail }: Receiver): void => {
  const { responseBytesMax, method } = request
  const promised = method === "HEAD" ? 0 : contentLengthOf(response.headers)
  if (promised !== undefined && promised > responseBytesMax) {
    return fail("too-long", `the response has ${promised} bytes, but the limit is ${responseBytesMax}`)
  }
  const whole = promised === undefined ? undefined : Buffer.allocUnsafeSlow(promised)
  const pieces: Array<Buffer> = []
  let at = 0
  response.on("data", (piece: Buffer) => {
    if (at + piece.length > (promised ?? responseBytesMax)) {
      fail("too-long", `the response has more than ${promised ?? responseBytesMax} bytes`)
      return
    }
    if (whole === undefined) pieces.push(piece)
    else piece.copy(whole, at)
    at += piece.length
  })
  response.on("end", () => {
    if (promised !== undefined && at < promised) fail("truncated", `the response ended at ${at} of ${promised} bytes`)
    else succeed(whole ?? copyChunks(pieces))
  })
  response.on("error", (error) => {
    if (!response.complete) fail("truncated", `the response ended after ${at} bytes: ${error.message}`, errnoOf(error))
    else fail("socket", error.message, errnoOf(error))
  })
}

const contentLengthOf = (headers: http.IncomingHttpHeaders): number | undefined => {
  const text = headers["content-length"]
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined
}

const errnoOf = (error: unknown): string =>
  error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : ""
