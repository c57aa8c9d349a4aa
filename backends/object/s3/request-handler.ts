/**
 * Runs the AWS SDK over our own HTTP connections (http/connections.ts), which can move a transfer to a worker thread.
 *
 * The adapter passes an abort signal with each of its requests. The SDK uses the same handler for its own requests, for
 * example to get credentials from STS. Those have no signal, and are left to the SDK's transport.
 */
import { Agent as HttpAgent } from "node:http"
import { Readable } from "node:stream"
import { buildQueryString, type HttpRequest, HttpResponse } from "@smithy/core/protocols"
import { NodeHttpHandler } from "@smithy/node-http-handler"
import { limits } from "#core/model/limits.ts"
import type { ObjectBody } from "#core/ports/object-store.ts"
import { ANY_FAMILY, IPV6_FIRST } from "#backends/object/http/socket-pool.ts"
import type { BucketCall } from "#backends/object/http/call.ts"
import { HttpConnections, type HttpConnectionsOptions } from "#backends/object/http/connections.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { TunnelAgent } from "#backends/proxy-tunnels.ts"

/** The body of a PutObject request. The SDK passes it on without reading it, so the chunks need not be joined. */
export class Upload {
  readonly chunks: ObjectBody
  readonly call: BucketCall

  constructor(chunks: ObjectBody, call: BucketCall) {
    this.chunks = chunks
    this.call = call
  }
}

/** The body of a GetObject response. The SDK requires a stream, but the adapter takes the complete `bytes`. */
export class Download extends Readable {
  readonly bytes: Buffer

  constructor(bytes: Buffer) {
    super()
    this.bytes = bytes
  }

  override _read(): void {
    this.push(this.bytes)
    this.push(null)
  }
}

/** The options of `S3Client.send`, which the SDK passes to the handler. */
export interface SendOptions {
  readonly abortSignal: AbortSignal
  /** Only GetObject requests have this field. */
  readonly download?: { readonly call: BucketCall; readonly into: Buffer | undefined }
}

type HandlerOptions = Pick<HttpConnectionsOptions, "proxy" | "isIpv6First">

export class RequestHandler extends NodeHttpHandler {
  readonly #options: HandlerOptions
  /** The SDK determines the endpoint for each request, although it is normally the same for all. */
  readonly #connectionsByOrigin = new Map<string, HttpConnections>()
  #isDestroyed = false

  constructor(options: HandlerOptions) {
    const agent = { ...(options.isIpv6First === true ? IPV6_FIRST : ANY_FAMILY), proxyEnv: options.proxy }
    super({
      connectionTimeout: limits.storeConnectMs,
      // The SDK's own requests need a timeout, because all calls wait for them.
      requestTimeout: limits.putStuckMs,
      throwOnRequestTimeout: true,
      httpAgent: new HttpAgent(agent),
      httpsAgent: new TunnelAgent(agent)
    })
    this.#options = options
  }

  /** Rejects with HttpFault if the request is the adapter's. */
  override async handle(request: HttpRequest, options: object = {}): Promise<{ response: HttpResponse }> {
    const { abortSignal: signal, download } = options as Partial<SendOptions>
    if (signal === undefined) return await super.handle(request, options)
    const upload = request.body instanceof Upload ? request.body : undefined
    const query = buildQueryString(request.query)
    const { status, headers, body } = await this.#connectionsTo(request).send(
      {
        method: request.method,
        path: query === "" ? request.path : `${request.path}?${query}`,
        headers: request.headers,
        body: upload?.chunks ?? chunksOf(request.body as string | Uint8Array | undefined),
        into: download?.into,
        responseBytesMax: download === undefined ? objectStoreLimits.cloudResponseBytesMax : limits.objectBytesMax
      },
      upload?.call ?? download?.call ?? { signal }
    )
    // Node returns an array only for Set-Cookie, which the SDK does not read.
    const fields = { statusCode: status, headers: headers as Record<string, string> }
    return { response: new HttpResponse({ ...fields, body: download === undefined ? body : new Download(body) }) }
  }

  override destroy(): void {
    super.destroy()
    this.#isDestroyed = true
    for (const connections of this.#connectionsByOrigin.values()) connections.close()
  }

  #connectionsTo({ protocol, hostname, port }: HttpRequest): HttpConnections {
    const origin = `${protocol}//${hostname}${port === undefined ? "" : `:${port}`}`
    return this.#connectionsByOrigin.getOrInsertComputed(origin, this.#connect)
  }

  readonly #connect = (origin: string): HttpConnections => {
    // Calls to the bucket have their own, shorter timeouts (store.ts).
    const times = { requestMs: limits.putStuckMs, idleMs: objectStoreLimits.storeSocketIdleMs }
    const connections = new HttpConnections({ ...this.#options, ...times, endpoint: new URL(origin) })
    if (this.#isDestroyed) connections.close()
    return connections
  }
}

const chunksOf = (body: string | Uint8Array | undefined): ReadonlyArray<Uint8Array> | undefined =>
  body === undefined ? undefined : [typeof body === "string" ? Buffer.from(body) : body]
