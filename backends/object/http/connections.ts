/**
 * Sends HTTP requests to one host over the connections of one bucket. The S3, Google and Azure adapters use it instead
 * of their SDKs' transports (decision 16). exchange-router.ts decides which thread sends a request.
 *
 * Invariants:
 * - On all threads together, at most limits.storeSocketsMax requests are running, and at most
 *   objectStoreLimits.cloudCallsPerBucket are running or waiting.
 * - Every request has a timeout. The main thread enforces it, so it also applies if a worker thread hangs.
 * - An abandoned request closes its socket immediately. An incomplete proxy tunnel has its own timeout (proxy-tunnels.ts).
 * - Pooled buffers stay retained for as long as a socket may use them.
 */
import type { IncomingHttpHeaders } from "node:http"
import { Budget } from "#core/model/budget.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import type { ProxyVariables } from "#backends/object/store-access.ts"
import type { BucketCall } from "./call.ts"
import type { ExchangeEvent, ExchangeFailure, ExchangeRequest, HttpFaultKind, RunningExchange } from "./exchange.ts"
import { ExchangeRouter } from "./exchange-router.ts"
import { HttpFault } from "./fault.ts"

export type HttpRequest = ExchangeRequest

export interface HttpResponse {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  /** The body, in a view of the request's `into` or in a buffer that belongs to the caller. */
  readonly body: Buffer
}

export interface HttpConnectionsOptions {
  /** Only the scheme, host and port are used. */
  readonly endpoint: URL
  readonly proxy?: ProxyVariables | undefined
  readonly isIpv6First?: boolean
  /** These replace objectStoreLimits.cloudRequestMs, limits.storeConnectMs and objectStoreLimits.cloudSocketIdleMs. */
  readonly requestMs?: number
  readonly connectMs?: number
  readonly idleMs?: number
}

export class HttpConnections {
  readonly #host: string
  readonly #router: ExchangeRouter
  readonly #requestMs: number
  readonly #running = new Budget(limits.storeSocketsMax)
  /** For each request that is running or waiting, a function that fails it. */
  readonly #failers = new Set<(kind: HttpFaultKind, detail: string) => void>()
  #isClosed = false

  constructor(options: HttpConnectionsOptions) {
    const { host, protocol, hostname, port } = options.endpoint
    this.#host = host
    this.#requestMs = options.requestMs ?? objectStoreLimits.cloudRequestMs
    this.#router = new ExchangeRouter({
      protocol,
      hostname: hostname.replace(/^\[|\]$/g, ""),
      port,
      proxy: options.proxy && pickProxyVariables(options.proxy),
      isIpv6First: options.isIpv6First ?? false,
      connectMs: options.connectMs ?? limits.storeConnectMs,
      idleMs: options.idleMs ?? objectStoreLimits.cloudSocketIdleMs
    })
  }

  /** Resolves for a response with any status. Rejects only with HttpFault. */
  send(request: HttpRequest, call: BucketCall): Promise<HttpResponse> {
    const refuse = (kind: HttpFaultKind, detail: string) =>
      Promise.reject(new HttpFault(this.#host, { kind, isSent: false, detail }))
    if (this.#isClosed) return refuse("closed", "the store was closed")
    if (call.signal.aborted) return refuse("abandoned", "the call was cancelled before it started")
    if (this.#failers.size >= objectStoreLimits.cloudCallsPerBucket)
      return refuse("crowded", `${this.#failers.size} calls are already in progress`)
    return this.#exchange(request, call)
  }

  /** Aborts all requests. */
  close(): void {
    this.#isClosed = true
    // The newest requests fail first, so that no waiting request starts when a running one ends.
    for (const fail of [...this.#failers].reverse()) fail("closed", "the store was closed")
    this.#router.close()
  }

  #exchange(request: HttpRequest, call: BucketCall): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      const { body = [], into } = request
      const releaseBuffers = bufferPool.hold(into === undefined ? body : [...body, into])
      const startedAtMs = performance.now()
      let exchange: RunningExchange | undefined
      let timer: NodeJS.Timeout | undefined
      const end = (): void => {
        clearTimeout(timer)
        call.signal.removeEventListener("abort", abandon)
        this.#failers.delete(abort)
        releaseBuffers()
        if (exchange === undefined) stopWaiting()
        else this.#running.release(1)
      }
      const fail = (failure: ExchangeFailure): void => {
        end()
        reject(new HttpFault(this.#host, failure))
      }
      const abort = (kind: HttpFaultKind, detail: string): void => {
        exchange?.abort()
        fail({ kind, isSent: exchange?.isSent ?? false, detail })
      }
      const abandon = (): void => abort("abandoned", "the caller cancelled the call")
      const setTimeoutFor = (responseBytes: number): void => {
        const timeMs = this.#timeMs(bytesOf(body) + responseBytes)
        const leftMs = timeMs - (performance.now() - startedAtMs)
        clearTimeout(timer)
        timer = setTimeout(() => abort("timeout", `no response within ${timeMs} ms`), leftMs)
      }
      const onEvent = (event: ExchangeEvent): void => {
        if (event.kind === "announcement") return setTimeoutFor(event.bytes)
        if (event.kind === "failure") return fail(event.failure)
        const { status, headers, body: received } = event
        resolve({ status, headers, body: typeof received === "number" ? into!.subarray(0, received) : received })
        end()
      }
      setTimeoutFor(0)
      call.signal.addEventListener("abort", abandon)
      this.#failers.add(abort)
      const stopWaiting = this.#running.reserve(1, () => {
        exchange = this.#router.start(request, call, onEvent)
      })
    })
  }

  #timeMs(bytes: number): number {
    return this.#requestMs + Math.ceil((bytes / objectStoreLimits.cloudRequestBytesPerSecondMin) * 1_000)
  }
}

/** The given variables may be the whole environment, which is too large to send to a thread with each request. */
const pickProxyVariables = (variables: ProxyVariables): ProxyVariables =>
  Object.fromEntries(Object.entries(variables).filter(([name]) => /^(https?|no)_proxy$/i.test(name)))
