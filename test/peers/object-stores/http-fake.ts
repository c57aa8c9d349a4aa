/**
 * An in-process HTTP server for the fakes of cloud object stores. It handles sockets, faults and object storage. Each
 * cloud's protocol is in s3-fake.ts, gcs-fake.ts and azure-fake.ts.
 *
 * Faults are rules (fault-plan.ts), as in test/fakes/faulty-object-store.ts, but here they act at the HTTP level. A
 * request is handled after its whole body has arrived.
 */
import { once } from "node:events"
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type Server,
  type ServerResponse
} from "node:http"
import { createServer as createTlsServer } from "node:https"
import { type AddressInfo, type Socket } from "node:net"
import { crc32c } from "#core/records/crc32c.ts"
import { FaultPlan, type FaultRule } from "./fault-plan.ts"

/** Only S3 has the operations `session` and `create`. */
export type FakeOperation = "put" | "get" | "head" | "list" | "delete" | "session" | "create"

export interface FakeError {
  readonly status: number
  readonly code?: string
  /** Further elements and headers of an S3 error. */
  readonly fields?: Readonly<Record<string, string>>
  readonly headers?: Readonly<Record<string, string>>
}

export type WireFault =
  /** Responds with an error in the cloud's format. With `after`, the request still takes effect. */
  | ({ readonly kind: "status"; readonly when: "before" | "after" } & FakeError)
  /** Never responds. */
  | { readonly kind: "hang"; readonly when: "before" | "after" }
  /** Resets the connection after the request's headers, during its body, or before or after it takes effect. */
  | { readonly kind: "cut"; readonly when: "head" | "body" | "before" | "after" }
  /** Sends the full Content-Length, but closes the connection after `bytes` bytes of the body. */
  | { readonly kind: "truncate"; readonly bytes: number }
  /** Cuts the response body to `bytes` bytes, with a matching Content-Length. */
  | { readonly kind: "shorten"; readonly bytes: number }
  /** Flips all bits of the response body's byte at `byteIndex` (modulo the length). */
  | { readonly kind: "corrupt"; readonly byteIndex: number }
  /** Flips all bits of one byte of the request body before the store sees it. */
  | { readonly kind: "corrupt-request"; readonly byteIndex: number }
  /** Responds with an error as soon as the headers are read, and closes the connection without reading the body. */
  | { readonly kind: "early"; readonly status: number; readonly code: string }
  /** Responds with status 200 and a body that is not a valid response of this cloud. */
  | { readonly kind: "nonsense"; readonly body: string }
  /** Responds with an HTML page, as a proxy might. The request has no effect. */
  | { readonly kind: "page"; readonly status: number }
  /** Sets response headers. A value of undefined removes the header. */
  | { readonly kind: "headers"; readonly headers: Readonly<Record<string, string | undefined>> }
  /** Waits, then continues with the next matching rule. */
  | { readonly kind: "delay"; readonly ms: number }
  /** Sends the response body in pieces, with pauses between them. */
  | { readonly kind: "slow"; readonly pieces: number; readonly pauseMs: number }

export interface FakeRequest {
  readonly method: string
  /** The path and the query, exactly as they were sent. */
  readonly url: string
  readonly path: string
  readonly query: URLSearchParams
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

export type FakeHead = Omit<FakeRequest, "body">

export interface FakeAnswer {
  readonly status: number
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Buffer | string
}

/** A key and a certificate in PEM format. */
export interface FakeCertificate {
  readonly key: string
  readonly cert: string
}

export interface FakeCall {
  readonly operation: FakeOperation
  readonly key: string
}

/** The protocol of one cloud. */
export interface FakeCloud<Call extends FakeCall = FakeCall> {
  /** Identifies the request, or rejects it before it is recorded and before any fault applies. */
  readonly route: (request: FakeHead) => Call | FakeAnswer
  readonly handle: (request: FakeRequest, call: Call) => FakeAnswer | Promise<FakeAnswer>
  readonly error: (error: FakeError, operation: FakeOperation) => FakeAnswer
}

export class HttpFake<Call extends FakeCall = FakeCall> {
  /** Every request, in the order in which the headers arrived. */
  readonly seen: Array<FakeCall & FakeHead> = []
  /** The skew of the clock in the server's Date headers. */
  clockSkewMs = 0
  socketsMax = 0
  socketsAccepted = 0
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  readonly #cloud: FakeCloud<Call>
  readonly #scheme: "http" | "https"
  readonly #faults = new FaultPlan<WireFault, FakeOperation>()

  /** The server uses TLS if a certificate is given. */
  constructor(cloud: FakeCloud<Call>, certificate?: FakeCertificate) {
    this.#cloud = cloud
    const serve = (request: IncomingMessage, response: ServerResponse) => {
      // `#answer` sets the Date header, with the clock skew.
      response.sendDate = false
      this.#serve(request, response).catch(() => response.destroy())
    }
    this.#scheme = certificate === undefined ? "http" : "https"
    this.#server = certificate === undefined ? createServer(serve) : createTlsServer(certificate, serve)
    this.#server.keepAliveTimeout = 60_000
    this.#server.on("tlsClientError", () => undefined)
    this.#server.on("connection", (socket) => {
      this.#sockets.add(socket)
      this.socketsAccepted++
      this.socketsMax = Math.max(this.socketsMax, this.#sockets.size)
      socket.on("close", () => this.#sockets.delete(socket))
      socket.on("error", () => undefined)
    })
  }

  /** Starts listening, and returns the server's URL. */
  async listen(port = 0, address = "127.0.0.1"): Promise<string> {
    await once(this.#server.listen(port, address), "listening")
    return `${this.#scheme}://${address}:${(this.#server.address() as AddressInfo).port}`
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve))
    for (const socket of this.#sockets) socket.destroy()
    await closed
  }

  get openSockets(): number {
    return this.#sockets.size
  }

  /** Adds a fault rule, and returns a function that removes it. */
  add(rule: FaultRule<WireFault, FakeOperation>): () => void {
    return this.#faults.add(rule)
  }

  clearFaults(): void {
    this.#faults.clear()
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method = "", url = "/", headers } = request
    const { pathname: path, searchParams: query } = new URL(url, "http://fake")
    const head = { method, url, path, query, headers }
    const call = this.#cloud.route(head)
    if ("status" in call) {
      // A response before the end of the body would reset the connection while the client is still sending.
      await received(request, false)
      return this.#answer(response, call)
    }
    const { operation, key } = call
    this.seen.push({ ...head, operation, key })
    const faults = this.#faults.draw(operation, key)
    const fault = faults.at(-1)
    if (fault?.kind === "cut" && fault.when === "head") return void request.socket.destroy()
    if (fault?.kind === "early") {
      response.on("finish", () => request.socket.destroySoon())
      response.setHeader("connection", "close")
      return this.#answer(response, this.#cloud.error(fault, operation))
    }
    const body = await received(request, fault?.kind === "cut" && fault.when === "body")
    if (body === undefined) return
    for (const each of faults) if (each.kind === "delay") await pause(each.ms)
    if (fault?.kind === "page") return this.#answer(response, { status: fault.status, body: PAGE })
    if (fault?.kind === "corrupt-request") flipByte(body, fault.byteIndex)
    if (fault === undefined || !("when" in fault)) {
      const answer = await this.#cloud.handle({ ...head, body }, call)
      return this.#answer(response, fault?.kind === "nonsense" ? { status: 200, body: fault.body } : answer, fault)
    }
    if (fault.when === "after") await this.#cloud.handle({ ...head, body }, call)
    if (fault.kind === "cut") request.socket.destroy()
    if (fault.kind === "status") this.#answer(response, this.#cloud.error(fault, operation))
  }

  #answer(response: ServerResponse, answer: FakeAnswer, fault?: WireFault): void {
    let body = Buffer.isBuffer(answer.body) ? answer.body : Buffer.from(answer.body ?? "")
    if (fault?.kind === "corrupt") body = flipByte(Buffer.from(body), fault.byteIndex)
    if (fault?.kind === "shorten") body = body.subarray(0, fault.bytes)
    const isBodiless = answer.status === 204 || answer.status === 304
    const headers = Object.entries({
      date: new Date(Date.now() + this.clockSkewMs).toUTCString(),
      "content-length": isBodiless ? undefined : String(body.length),
      ...answer.headers,
      ...(fault?.kind === "headers" && fault.headers)
    })
    response.writeHead(answer.status, Object.fromEntries(headers.filter(([, value]) => value !== undefined)))
    if (fault?.kind === "truncate") response.write(body.subarray(0, fault.bytes), () => response.socket?.end())
    else if (fault?.kind === "slow") void slowly(response, body, fault)
    else response.end(body)
  }
}

const PAGE = "<html><body>Welcome</body></html>"

const flipByte = (bytes: Buffer, index: number): Buffer => {
  if (bytes.length > 0) bytes[index % bytes.length]! ^= 0xff
  return bytes
}

/** Reads the request body. Returns undefined if the connection closes first, which `isCut` forces. */
const received = (request: IncomingMessage, isCut: boolean): Promise<Buffer | undefined> =>
  new Promise((resolve) => {
    const pieces: Array<Buffer> = []
    request.on("data", (piece: Buffer) => {
      pieces.push(piece)
      if (isCut) request.socket.destroy()
    })
    request.on("end", () => resolve(isCut ? undefined : Buffer.concat(pieces)))
    request.on("error", () => resolve(undefined))
    request.on("close", () => resolve(undefined))
  })

const slowly = async (response: ServerResponse, body: Buffer, fault: { pieces: number; pauseMs: number }) => {
  const bytes = Math.ceil(body.length / fault.pieces)
  for (let at = 0; at < body.length; at += bytes) {
    response.write(body.subarray(at, at + bytes))
    await pause(fault.pauseMs)
  }
  response.end()
}

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

export interface StoredObject {
  readonly body: Buffer
  readonly generation: number
}

/** The objects of one bucket, in order of their names' bytes. */
export class FakeObjects {
  /** Names that were deleted. */
  readonly deleted = new Set<string>()
  readonly #objects = new Map<string, StoredObject>()
  #generation = 1

  get(name: string): StoredObject | undefined {
    return this.#objects.get(name)
  }

  /** Returns undefined if the name already exists. */
  putIfAbsent(name: string, body: Buffer): StoredObject | undefined {
    return this.#objects.has(name) ? undefined : this.put(name, body)
  }

  /** Overwrites any existing object. */
  put(name: string, body: Buffer): StoredObject {
    const object = { body, generation: this.#generation++ }
    this.#objects.set(name, object)
    return object
  }

  delete(name: string): boolean {
    const isThere = this.#objects.delete(name)
    if (isThere) this.deleted.add(name)
    return isThere
  }

  /** Returns the sorted names that have the prefix, starting at `from` (inclusive). */
  names(prefix: string, from: string): ReadonlyArray<string> {
    return [...this.#objects.keys()].filter((name) => name.startsWith(prefix) && name >= from).sort()
  }
}

/** Parses a Range header into inclusive bounds. Returns undefined if the header is missing or malformed. */
export const parseRange = (
  text: string | undefined,
  objectBytes: number
): { readonly first: number; readonly last: number } | "unsatisfiable" | undefined => {
  const [, from, to] = /^bytes=(\d*)-(\d*)$/.exec(text ?? "") ?? []
  if (from === undefined || to === undefined || (from === "" && to === "")) return undefined
  if (from === "") {
    if (objectBytes === 0 || Number(to) === 0) return "unsatisfiable"
    return { first: Math.max(0, objectBytes - Number(to)), last: objectBytes - 1 }
  }
  if (Number(from) >= objectBytes) return "unsatisfiable"
  return { first: Number(from), last: to === "" ? objectBytes - 1 : Math.min(Number(to), objectBytes - 1) }
}

/** Returns the CRC32C in Base64, as S3 and Google write it. */
export const crcText = (body: Buffer): string => {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(crc32c(body))
  return bytes.toString("base64")
}
