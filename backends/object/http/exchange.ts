/**
 * Sends one HTTP request and receives its response. The same code runs on the main thread and on worker threads
 * (exchange-service.ts), so it must not import Effect. connections.ts adds the limits and the timeout of a request.
 *
 * Invariants:
 * - An exchange ends with one `response` or `failure` event, or with a call of `abort`. After that, its socket neither
 *   reads the request's body nor writes to `into`.
 * - A request body is sent from the given chunks, without copying.
 * - A response is either received completely, or the exchange fails.
 * - There are no retries, and redirects are not followed.
 */
import * as http from "node:http"
import * as https from "node:https"
import { type Socket } from "node:net"
import { bytesOf, copyChunks, copyInto } from "#core/model/memory/copy-bytes.ts"
import { targetOf } from "#backends/object/bytes.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { ChunkCursor } from "#backends/chunk-cursor.ts"
import { BodyDiversion } from "./body-diversion.ts"
import type { SocketPool } from "./socket-pool.ts"
import { errnoOf } from "#backends/errno.ts"

export interface ExchangeRequest {
  readonly method: string
  /** The path and query, already escaped. */
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: ReadonlyArray<Uint8Array> | undefined
  /** The body of a 2xx response is written to this buffer if its announced length fits. */
  readonly into?: Buffer | undefined
  readonly responseBytesMax: number
}

export type HttpFaultKind =
  /** Too many calls to this bucket are already in progress. */
  | "crowded"
  /** The store was closed. */
  | "closed"
  /** The caller gave up. */
  | "abandoned"
  /** Connecting, sending or receiving failed. `code` has the errno or the TLS library's error code. */
  | "socket"
  /** The connection was not established in time. */
  | "connect-timeout"
  /** The complete response did not arrive in time. */
  | "timeout"
  /** The response was shorter than its Content-Length. */
  | "truncated"
  /** The response is longer than the limit. */
  | "too-long"
  /** The worker thread that was sending the request crashed or hung. */
  | "thread-lost"

export interface ExchangeFailure {
  readonly kind: HttpFaultKind
  /** True if bytes of the request may have reached the server. */
  readonly isSent: boolean
  readonly detail: string
  /** The errno, or the error code of Node or of the TLS library. */
  readonly code?: string
}

/** Events are plain data, so that a worker thread can send them to the main thread. */
export type ExchangeEvent =
  /** The response's headers have arrived, and announce a body of this size. */
  | { readonly kind: "announcement"; readonly bytes: number }
  | {
      readonly kind: "response"
      readonly status: number
      readonly headers: http.IncomingHttpHeaders
      /** A buffer that shares its memory with nothing else, or the number of bytes that were written to `into`. */
      readonly body: Buffer | number
    }
  | { readonly kind: "failure"; readonly failure: ExchangeFailure }

export interface RunningExchange {
  /** True if bytes of the request may have reached the server. */
  readonly isSent: boolean
  /** Closes the socket. No event follows. */
  readonly abort: () => void
}

export class Exchange implements RunningExchange {
  isSent = false
  readonly #request: ExchangeRequest
  readonly #onEvent: (event: ExchangeEvent) => void
  #sending: http.ClientRequest | undefined
  #diversion: BodyDiversion | undefined
  #connectTimer: NodeJS.Timeout | undefined
  #isEnded = false

  /** Starts the exchange. `onEvent` is never called synchronously. */
  constructor(sockets: SocketPool, request: ExchangeRequest, onEvent: (event: ExchangeEvent) => void) {
    this.#request = request
    this.#onEvent = onEvent
    try {
      this.#start(sockets)
    } catch (error) {
      // Node throws if a header is invalid, for example because a secret contains a line break.
      queueMicrotask(() => this.#failWith(error))
    }
  }

  abort(): void {
    this.#isEnded = true
    clearTimeout(this.#connectTimer)
    this.#sending?.destroy()
  }

  #start({ agent, options: { protocol, hostname, port, connectMs } }: SocketPool): void {
    const { method, path, body, into, responseBytesMax } = this.#request
    const headers =
      body === undefined ? this.#request.headers : { ...this.#request.headers, "content-length": bytesOf(body) }
    const sending = (protocol === "https:" ? https : http).request({ agent, hostname, port, method, path, headers })
    this.#sending = sending
    if (!sending.reusedSocket) {
      const fail = (): void => this.#fail("connect-timeout", `no connection within ${connectMs} ms`)
      this.#connectTimer = setTimeout(fail, connectMs)
    }
    sending.on("socket", (socket) => {
      this.#awaitConnection(socket)
      const room = into?.subarray(0, responseBytesMax)
      this.#diversion =
        room && new BodyDiversion(socket, room, (bytes) => this.#onEvent({ kind: "announcement", bytes }))
    })
    sending.on("error", (error) => {
      if (this.#diversion?.isIncomplete === true) this.#failTruncated(this.#diversion.receivedBytes!, error)
      else this.#failWith(error)
    })
    sending.on("response", (response) => {
      const divertedBytes = this.#diversion?.receivedBytes
      if (divertedBytes === undefined) this.#receive(response)
      else this.#completeDiverted(response, divertedBytes)
    })
    this.#write(sending, new ChunkCursor(body ?? []))
  }

  /** With TLS, no byte of the request is sent until the handshake has completed. The handshake has its own timeout. */
  #awaitConnection(socket: Socket): void {
    const connected = (): void => {
      this.isSent = true
      clearTimeout(this.#connectTimer)
    }
    if (!socket.connecting) connected()
    else if (!("encrypted" in socket)) socket.once("connect", connected)
    else socket.once("connect", () => this.#connectTimer?.refresh()).once("secureConnect", connected)
  }

  /** Writes each slice when the kernel has accepted the previous one. */
  #write(sending: http.ClientRequest, body: ChunkCursor): void {
    const slice = body.peek(objectStoreLimits.httpSliceBytes)
    body.skip(objectStoreLimits.httpSliceBytes)
    const isLast = body.bytesLeft === 0
    const writeNext = (error?: Error | null): void => {
      if (!isLast && !error && !this.#isEnded) this.#write(sending, body)
    }
    // Node joins the writes of one tick, so a slice of many small chunks costs one system call.
    for (const [at, piece] of slice.entries()) sending.write(piece, at === slice.length - 1 ? writeNext : undefined)
    if (isLast) sending.end()
  }

  /** With a Content-Length, each piece is copied to its final place. Without one, the pieces are joined at the end. */
  #receive(response: http.IncomingMessage): void {
    const { method, into, responseBytesMax } = this.#request
    const { statusCode: status = 0, headers } = response
    const announced = method === "HEAD" ? 0 : contentLengthOf(headers)
    if (announced !== undefined && announced > responseBytesMax) {
      const detail = `the response has ${announced} bytes, but the limit for one read is ${responseBytesMax}`
      return this.#fail("too-long", detail)
    }
    const target = announced === undefined ? undefined : targetOf(status < 300 ? into : undefined, announced)
    const bytesMax = announced ?? responseBytesMax
    const pieces: Array<Buffer> = []
    let at = 0
    response.on("data", (piece: Buffer) => {
      if (this.#isEnded) return
      if (at + piece.length > bytesMax) return this.#fail("too-long", `the response has more than ${bytesMax} bytes`)
      if (target === undefined) pieces.push(piece)
      else copyInto(target, at, piece)
      at += piece.length
    })
    response.on("end", () => {
      if (at < (announced ?? 0)) return this.#fail("truncated", `the response ended at ${at} of ${announced} bytes`)
      const body = target ?? copyChunks(pieces)
      this.#end({ kind: "response", status, headers, body: body.buffer === into?.buffer ? at : body })
    })
    response.on("error", (error) => {
      if (response.complete) this.#failWith(error)
      else this.#failTruncated(at, error)
    })
    if (announced !== undefined && announced > 0) this.#onEvent({ kind: "announcement", bytes: announced })
  }

  /** The body is already in `into`, and the parser has seen a response without a body. */
  #completeDiverted(response: http.IncomingMessage, bytes: number): void {
    const headers = { ...response.headers, "content-length": String(bytes) }
    response.on("end", () => this.#end({ kind: "response", status: response.statusCode ?? 0, headers, body: bytes }))
    response.on("error", (error) => this.#failWith(error))
    response.resume()
  }

  #failTruncated(bytes: number, error: Error): void {
    this.#fail("truncated", `the response ended after ${bytes} bytes: ${error.message}`, errnoOf(error))
  }

  #failWith(error: unknown): void {
    // If none of the host's addresses accepts the connection, Node reports an aggregate error without a message.
    const first: unknown = error instanceof AggregateError ? error.errors[0] : error
    this.#fail("socket", first instanceof Error ? first.message : String(first), errnoOf(first))
  }

  #fail(kind: HttpFaultKind, detail: string, code = ""): void {
    this.#end({ kind: "failure", failure: { kind, isSent: this.isSent, detail, code } })
  }

  #end(event: ExchangeEvent): void {
    if (this.#isEnded) return
    // If the response came before the whole request was sent, the socket must stop reading the body.
    if (event.kind === "response" && this.#sending!.writableFinished) this.#isEnded = true
    else this.abort()
    this.#onEvent(event)
  }
}

const contentLengthOf = (headers: http.IncomingHttpHeaders): number | undefined => {
  const text = headers["content-length"]
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined
}
