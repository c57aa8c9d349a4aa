/**
 * An in-process HTTP server for the fakes of cloud object stores. It handles sockets, faults and object storage. Each
 * cloud's protocol is in gcs-fake.ts and azure-fake.ts.
 *
 * Faults are rules (fault-plan.ts), as in test/fakes/faulty-object-store.ts, but here they act at the HTTP level. Each
 * request is handled in one synchronous step, so exactly one of several racing conditional writes wins.
 */
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type Server,
  type ServerResponse
} from "node:http"
import { createServer as createTlsServer } from "node:https"
import { type AddressInfo, type Socket } from "node:net"
import { FaultPlan, type FaultRule } from "./fault-plan.ts"

export type FakeOperation = "put" | "get" | "head" | "list" | "delete"

export type WireFault =
  /** Responds with an error in the cloud's format. With `after`, the request still takes effect. */
  | { readonly kind: "status"; readonly when: "before" | "after"; readonly status: number; readonly code?: string }
  /** Never responds. */
  | { readonly kind: "hang"; readonly when: "before" | "after" }
  /** Resets the connection after the request's headers, during its body, or after the request has taken effect. */
  | { readonly kind: "cut"; readonly when: "head" | "body" | "after" }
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
  /** Waits, then continues with the next matching rule. */
  | { readonly kind: "delay"; readonly ms: number }
  /** Sends the response body in pieces, with pauses between them. */
  | { readonly kind: "slow"; readonly pieces: number; readonly pauseMs: number }

export type WireRule = FaultRule<WireFault, FakeOperation>

export interface FakeRequest {
  readonly method: string
  readonly path: string
  readonly query: URLSearchParams
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

export interface FakeAnswer {
  readonly status: number
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Buffer
}

/** A key and a certificate in PEM format. */
export interface FakeCertificate {
  readonly key: string
  readonly cert: string
}

/** The protocol of one cloud. */
export interface FakeCloud {
  readonly operationOf: (request: Omit<FakeRequest, "body">) => {
    readonly operation: FakeOperation
    readonly key: string
  }
  readonly handle: (request: FakeRequest) => FakeAnswer
  readonly error: (status: number, code: string | undefined, operation: FakeOperation) => FakeAnswer
}

export interface SeenRequest {
  readonly operation: FakeOperation
  readonly key: string
  readonly method: string
  readonly path: string
  readonly headers: IncomingHttpHeaders
}

export class HttpFake {
  /** Every request, in the order in which the headers arrived. */
  readonly seen: Array<SeenRequest> = []
  /** The skew of the clock in the server's Date headers. */
  clockSkewMs = 0
  socketsMax = 0
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  readonly #cloud: FakeCloud
  readonly #scheme: "http" | "https"
  readonly #faults = new FaultPlan<WireFault, FakeOperation>()

  /** The server uses TLS if a certificate is given. */
  constructor(cloud: FakeCloud, certificate?: FakeCertificate) {
    this.#cloud = cloud
    const serve = (request: IncomingMessage, response: ServerResponse) => {
      // `#answer` sets the Date header, with the clock skew.
      response.sendDate = false
      void this.#serve(request, response)
    }
    this.#scheme = certificate === undefined ? "http" : "https"
    this.#server = certificate === undefined ? createServer(serve) : createTlsServer(certificate, serve)
    this.#server.on("tlsClientError", () => undefined)
    this.#server.on("connection", (socket) => {
      this.#sockets.add(socket)
      this.socketsMax = Math.max(this.socketsMax, this.#sockets.size)
      socket.on("close", () => this.#sockets.delete(socket))
      socket.on("error", () => undefined)
    })
  }

  /** Starts listening, and returns the server's URL. */
  async listen(): Promise<string> {
    await new Promise<void>((resolve) => this.#server.listen(0, "127.0.0.1", resolve))
    return `${this.#scheme}://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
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
  add(rule: WireRule): () => void {
    return this.#faults.add(rule)
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url ?? "/", "http://fake")
    const head = {
      method: request.method ?? "",
      path: url.pathname,
      query: url.searchParams,
      headers: request.headers
    }
    const { operation, key } = this.#cloud.operationOf(head)
    this.seen.push({ operation, key, method: head.method, path: request.url ?? "", headers: request.headers })
    const faults = this.#faults.draw(operation, key)
    const fault = faults.at(-1)
    if (fault?.kind === "cut" && fault.when === "head") return void request.socket.destroy()
    if (fault?.kind === "early") {
      response.on("finish", () => request.socket.destroySoon())
      response.setHeader("connection", "close")
      return this.#answer(response, this.#cloud.error(fault.status, fault.code, operation), undefined)
    }
    const body = await received(request, fault?.kind === "cut" && fault.when === "body")
    if (body === undefined) return
    for (const each of faults) if (each.kind === "delay") await pause(each.ms)
    if (fault?.kind === "hang" && fault.when === "before") return
    if (fault?.kind === "status" && fault.when === "before") {
      return this.#answer(response, this.#cloud.error(fault.status, fault.code, operation), fault)
    }
    if (fault?.kind === "corrupt-request" && body.length > 0) body[fault.byteIndex % body.length]! ^= 0xff
    const answer = this.#cloud.handle({ ...head, body })
    if (fault?.kind === "hang") return
    if (fault?.kind === "cut") return void request.socket.destroy()
    if (fault?.kind === "nonsense") {
      return this.#answer(response, { status: 200, body: Buffer.from(fault.body) }, undefined)
    }
    if (fault?.kind !== "status") return this.#answer(response, answer, fault)
    return this.#answer(response, this.#cloud.error(fault.status, fault.code, operation), fault)
  }

  #answer(response: ServerResponse, answer: FakeAnswer, fault: WireFault | undefined): void {
    let body = Buffer.from(answer.body ?? Buffer.alloc(0))
    if (fault?.kind === "corrupt" && body.length > 0) body[fault.byteIndex % body.length]! ^= 0xff
    if (fault?.kind === "shorten") body = body.subarray(0, fault.bytes)
    const isBodiless = answer.status === 204 || answer.status === 304
    response.writeHead(answer.status, {
      date: new Date(Date.now() + this.clockSkewMs).toUTCString(),
      ...(isBodiless ? {} : { "content-length": String(body.length) }),
      ...answer.headers
    })
    if (fault?.kind === "truncate") {
      response.write(body.subarray(0, fault.bytes), () => response.socket?.end())
      return
    }
    if (fault?.kind === "slow") return void slowly(response, body, fault)
    response.end(body)
  }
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
