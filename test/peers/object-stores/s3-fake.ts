/**
 * An in-process fake of S3 over real HTTP. It is as strict as real stores, and injects faults on demand (s3-faults.ts).
 *
 * The fake rejects requests that it does not implement, and enforces:
 * - signatures, the region and the clock skew (s3-signature.ts);
 * - `If-None-Match: *`, with 412 for an existing key and 409 for a put that races with another;
 * - body checksums, lengths, ranges, and the order and paging of listings;
 * - the rules of directory buckets: CreateSession and its token, prefixes that end in "/", unordered listings, no
 *   StartAfter, and the SDK's double slash.
 *
 * A put takes effect atomically, after its body has arrived and passed the checks. The fake is deterministic. It keeps
 * nothing after `stop` unless `dir` is set, in which case it responds to a put after writing the file.
 */
import { createHash } from "node:crypto"
import { type IncomingHttpHeaders, type IncomingMessage, type ServerResponse, createServer } from "node:http"
import { createServer as createTlsServer } from "node:https"
import { type AddressInfo } from "node:net"
import { join } from "node:path"
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises"
import { crc32c } from "#core/records/crc32c.ts"
import { FaultPlan } from "./fault-plan.ts"
import { S3FakeFiles } from "./s3-fake-files.ts"
import { type S3FakeSettings, type S3Fault, type S3Operation } from "./s3-faults.ts"
import { checkSignature, type Signature } from "./s3-signature.ts"

export interface S3FakeOptions {
  readonly buckets: readonly string[]
  readonly region?: string
  readonly port?: number
  /** The listen address. The default is loopback. */
  readonly address?: string
  /** A folder in which objects are also stored as files, so that they survive a kill of the process. */
  readonly dir?: string
  /** The lifetime of an S3 Express session. The default is one hour. */
  readonly sessionMs?: number
  /** The maximum number of keys in one page of a listing. */
  readonly pageKeys?: number
  /** The key and certificate in PEM format. Without them, the fake serves plain HTTP. */
  readonly tls?: { readonly key: string; readonly cert: string }
}

export interface S3Fake {
  readonly endpoint: string
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly faults: FaultPlan<S3Fault>
  /** The requests that passed authentication and authorization, in order of arrival. */
  readonly requests: Array<{
    readonly operation: S3Operation
    readonly key: string
    readonly payload: string
    readonly headers: IncomingHttpHeaders
  }>
  /** Mutable settings. A change applies to all later requests. */
  readonly settings: S3FakeSettings
  /** Objects of a bucket. */
  readonly objects: (bucket: string) => Map<string, StoredObject>
  /** The number of connections accepted so far. `connectionsOpen` counts those that are still open. */
  readonly connections: () => number
  readonly connectionsOpen: () => number
  /** Invalidates all S3 Express sessions. */
  readonly forgetSessions: () => void
  readonly stop: () => Promise<void>
}

export interface StoredObject {
  readonly bytes: Buffer
  readonly crc32c: string
}

export const ACCESS_KEY_ID = "AKFAKE"
export const SECRET_ACCESS_KEY = "fake-secret"
const KEY_BYTES_MAX = 1_024
const LIST_KEYS_MAX = 1_000
const DELETE_KEYS_MAX = 1_000

interface Bucket {
  readonly name: string
  readonly isExpress: boolean
  readonly objects: Map<string, StoredObject>
  /** Keys whose put is being stored. */
  readonly storing: Set<string>
  readonly files: S3FakeFiles | undefined
}

interface State extends Pick<S3Fake, "faults" | "requests" | "settings"> {
  readonly region: string
  readonly sessionMs: number
  readonly pageKeys: number
  readonly dir: string | undefined
  readonly buckets: Map<string, Bucket>
  readonly sessions: Map<string, { readonly secret: string; readonly token: string; readonly endsAtMs: number }>
  sessionsMade: number
}

interface Answer {
  readonly status: number
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Buffer | string
}

interface Call {
  readonly operation: S3Operation
  readonly bucket: Bucket
  readonly key: string
  readonly query: URLSearchParams
  readonly request: IncomingMessage
  readonly signature: Signature
}

export async function startS3Fake(options: S3FakeOptions): Promise<S3Fake> {
  const state: State = {
    region: options.region ?? "us-east-1",
    sessionMs: options.sessionMs ?? 3_600_000,
    pageKeys: options.pageKeys ?? LIST_KEYS_MAX,
    buckets: new Map(options.buckets.map((name) => [name, bucketOf(name, options.dir)])),
    dir: options.dir,
    sessions: new Map(),
    sessionsMade: 0,
    faults: new FaultPlan(),
    requests: [],
    settings: {
      isDenied: () => false,
      clockAheadMs: 0,
      ignoresConditions: false,
      listsUnordered: false,
      keys: new Map([[ACCESS_KEY_ID, SECRET_ACCESS_KEY]]),
      requesterPays: false,
      isVersioned: false,
      elsewhere: new Map()
    }
  }
  const { address = "127.0.0.1" } = options
  let connections = 0
  const answer = (request: IncomingMessage, response: ServerResponse): void => {
    response.setHeader("date", new Date(Date.now() + state.settings.clockAheadMs).toUTCString())
    // A client that disconnects during a request is not a failure of this server.
    serve(state, request, response).catch(() => response.destroy())
  }
  const settings = { keepAliveTimeout: 60_000, noDelay: true }
  const server =
    options.tls === undefined
      ? createServer(settings, answer)
      : createTlsServer({ ...settings, ...options.tls }, answer)
  let connectionsOpen = 0
  server.on("connection", (socket) => {
    connections++
    connectionsOpen++
    socket.once("close", () => connectionsOpen--)
  })
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject)
    server.listen(options.port ?? 0, address, resolve)
  })
  return {
    endpoint: `${options.tls === undefined ? "http" : "https"}://${address}:${(server.address() as AddressInfo).port}`,
    accessKeyId: ACCESS_KEY_ID,
    secretAccessKey: SECRET_ACCESS_KEY,
    faults: state.faults,
    requests: state.requests,
    settings: state.settings,
    objects: (bucket) => state.buckets.get(bucket)!.objects,
    connections: () => connections,
    connectionsOpen: () => connectionsOpen,
    forgetSessions: () => state.sessions.clear(),
    stop: async () => {
      const closed = new Promise<void>((resolve) => void server.close(() => resolve()))
      server.closeAllConnections()
      await closed
    }
  }
}

function bucketOf(name: string, parent: string | undefined): Bucket {
  const files = parent === undefined ? undefined : new S3FakeFiles(join(parent, name))
  const objects = new Map([...(files?.all() ?? [])].map(([key, bytes]) => [key, { bytes, crc32c: base64Of(bytes) }]))
  return { name, isExpress: name.endsWith("--x-s3"), objects, storing: new Set(), files }
}

async function serve(state: State, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const call = callOf(state, request)
  if ("status" in call) return await refuse(request, response, call)
  const { operation, key } = call
  const faults = state.faults.draw(operation, key)
  state.requests.push({ operation, key, payload: call.signature.payload, headers: request.headers })
  for (const fault of faults) if (fault.kind === "delay") await sleep(fault.ms)
  const fault = faults.at(-1)
  if (fault !== undefined && (await failedBefore(fault, request, response))) return
  const body = await bodyOf(request, fault)
  const answer = await answerOf(state, call, body)
  if (fault !== undefined && (await failedAfter(fault, answer, request, response))) return
  send(response, answer)
}

/** Authenticates and parses a request. Returns the call, or the error response if the request is rejected. */
function callOf(state: State, request: IncomingMessage): Call | Answer {
  const [path = "", search = ""] = (request.url ?? "").split("?", 2)
  const [, name = "", rest = ""] = /^\/([^/]*)\/?(.*)$/.exec(path) ?? []
  const query = new URLSearchParams(search)
  const isExpress = name.endsWith("--x-s3")
  const sessionToken = request.headers["x-amz-s3session-token"]
  const isSession = isExpress && request.method === "GET" && query.has("session")
  const held = state.sessions.get(/Credential=([^/]+)/.exec(request.headers.authorization ?? "")?.[1] ?? "")
  const signature = checkSignature(request, {
    region: state.region,
    service: isExpress ? "s3express" : "s3",
    nowMs: Date.now() + state.settings.clockAheadMs,
    secretOf: (id) => (isExpress && !isSession ? held?.secret : state.settings.keys.get(id))
  })
  if ("status" in signature) return error(signature.status, signature.code, signature.fields)
  if (isExpress && !isSession && (held === undefined || sessionToken !== held.token)) return error(403, "InvalidToken")
  if (held !== undefined && held.endsAtMs <= Date.now()) return error(400, "ExpiredToken")
  const home = state.settings.elsewhere.get(name)
  if (home !== undefined) {
    return { ...error(301, "PermanentRedirect", { Bucket: name }), headers: { "x-amz-bucket-region": home } }
  }
  const isCreating = request.method === "PUT" && rest === "" && search === "" && !isExpress
  const bucket = state.buckets.get(name) ?? (isCreating ? bucketOf(name, state.dir) : undefined)
  if (bucket === undefined) return error(404, "NoSuchBucket", { BucketName: name })
  // For a directory bucket at a custom endpoint, the SDK sends `/bucket//key`. In other buckets, that slash is part of
  // the key.
  const key = decodeURIComponent(isExpress ? rest.replace(/^\//, "") : rest)
  const operation = isSession ? "session" : isCreating ? "create" : operationOf(request, key, query)
  if (operation === undefined) return error(501, "NotImplemented")
  if (Buffer.byteLength(key) > KEY_BYTES_MAX) return error(400, "KeyTooLongError")
  const pays = !state.settings.requesterPays || request.headers["x-amz-request-payer"] === "requester"
  if (!pays || state.settings.isDenied(operation, key)) return error(403, "AccessDenied")
  return { operation, bucket, key, query, request, signature }
}

function operationOf(request: IncomingMessage, key: string, query: URLSearchParams): S3Operation | undefined {
  // The SDK adds the operation's name to every query as `x-id`.
  const asked = [...query.keys()].filter((name) => name !== "x-id")
  if (key === "") {
    if (request.method === "GET" && query.get("list-type") === "2") return "list"
    return request.method === "POST" && query.has("delete") ? "delete" : undefined
  }
  if (asked.length > 0) return undefined
  if (request.method === "PUT") return "put"
  if (request.method === "GET") return "get"
  return request.method === "HEAD" ? "head" : undefined
}

async function answerOf(state: State, call: Call, body: Buffer): Promise<Answer> {
  const { signature } = call
  if (/^[0-9a-f]{64}$/.test(signature.payload) && signature.payload !== sha256(body)) {
    return error(400, "XAmzContentSHA256Mismatch")
  }
  switch (call.operation) {
    case "put":
      return await put(state.settings, call, body)
    case "get":
    case "head":
      return get(call)
    case "list":
      return list(state, call)
    case "delete":
      return deleteMany(state, call, body)
    case "session":
      return session(state)
    case "create":
      if (state.buckets.has(call.bucket.name)) return error(409, "BucketAlreadyOwnedByYou")
      state.buckets.set(call.bucket.name, call.bucket)
      return { status: 200 }
  }
}

async function put(settings: S3FakeSettings, { bucket, key, request }: Call, body: Buffer): Promise<Answer> {
  const { headers } = request
  if (headers["transfer-encoding"] !== undefined || headers["content-encoding"] !== undefined) {
    return error(501, "NotImplemented")
  }
  if (headers["content-length"] === undefined) return error(411, "MissingContentLength")
  if (body.length !== Number(headers["content-length"])) return error(400, "IncompleteBody")
  const checksum = base64Of(body)
  const promised = headers["x-amz-checksum-crc32c"]
  if (promised !== undefined && promised !== checksum) return error(400, "BadDigest")
  const condition = headers["if-none-match"]
  if (condition !== undefined && condition !== "*") return error(501, "NotImplemented")
  if (headers["if-match"] !== undefined) return error(501, "NotImplemented")
  if (condition === "*" && !settings.ignoresConditions) {
    if (bucket.objects.has(key)) return error(412, "PreconditionFailed", { Condition: "If-None-Match" })
    if (bucket.storing.has(key)) return error(409, "ConditionalRequestConflict")
  }
  bucket.storing.add(key)
  await nextTurn()
  bucket.storing.delete(key)
  bucket.files?.put(key, body)
  bucket.objects.set(key, { bytes: body, crc32c: checksum })
  return {
    status: 200,
    headers: {
      etag: etagOf(body),
      ...(settings.isVersioned ? { "x-amz-version-id": "v1" } : {}),
      ...(promised === undefined ? {} : checksumHeaders(checksum))
    }
  }
}

function get({ bucket, key, request }: Call): Answer {
  const object = bucket.objects.get(key)
  if (object === undefined) return error(404, "NoSuchKey", { Key: key })
  const { bytes } = object
  const headers: Record<string, string> = { etag: etagOf(bytes), "accept-ranges": "bytes" }
  const { range } = request.headers
  if (range === undefined) {
    if (request.headers["x-amz-checksum-mode"] === "ENABLED") Object.assign(headers, checksumHeaders(object.crc32c))
    return { status: 200, headers, body: bytes }
  }
  const part = partOf(range, bytes.length)
  if (part === undefined) {
    return error(416, "InvalidRange", { RangeRequested: range, ActualObjectSize: String(bytes.length) })
  }
  headers["content-range"] = `bytes ${part.from}-${part.to - 1}/${bytes.length}`
  return { status: 206, headers, body: bytes.subarray(part.from, part.to) }
}

function partOf(range: string, length: number): { readonly from: number; readonly to: number } | undefined {
  const [, first = "", last = ""] = /^bytes=(\d*)-(\d*)$/.exec(range) ?? []
  if (first === "" && last === "") return { from: 0, to: length }
  if (first === "") {
    const count = Math.min(Number(last), length)
    return count === 0 ? undefined : { from: length - count, to: length }
  }
  const from = Number(first)
  return from >= length ? undefined : { from, to: last === "" ? length : Math.min(Number(last) + 1, length) }
}

function list(state: State, { bucket, query }: Call): Answer {
  const prefix = query.get("prefix") ?? ""
  const startAfter = query.get("start-after") ?? ""
  const known = ["list-type", "prefix", "start-after", "max-keys", "continuation-token", "delimiter", "x-id"]
  if ([...query.keys()].some((name) => !known.includes(name))) return error(501, "NotImplemented")
  if (bucket.isExpress && (startAfter !== "" || (prefix !== "" && !prefix.endsWith("/")))) {
    return error(400, "InvalidRequest")
  }
  const maxKeys = Math.min(Number(query.get("max-keys") ?? LIST_KEYS_MAX), LIST_KEYS_MAX, state.pageKeys)
  const isUnordered = bucket.isExpress || state.settings.listsUnordered
  const placeOf = (name: string): string => (isUnordered ? `${sha256(Buffer.from(name))}${name}` : name)
  const token = query.get("continuation-token")
  const from = token === null ? "" : Buffer.from(token, "base64url").toString()
  // All keys that are equal up to the next delimiter collapse into one common prefix.
  const delimiter = query.get("delimiter") ?? ""
  const nameOf = (key: string): string => {
    const end = delimiter === "" ? -1 : key.indexOf(delimiter, prefix.length)
    return end < 0 ? key : key.slice(0, end + delimiter.length)
  }
  const keys = [...bucket.objects.keys()].filter((key) => key.startsWith(prefix) && key > startAfter)
  const places = [...new Set(keys.map(nameOf))].map((name) => ({ name, place: placeOf(name) }))
  const following = places.filter(({ place }) => place > from).sort((a, b) => (a.place < b.place ? -1 : 1))
  const page = following.slice(0, maxKeys)
  const isTruncated = following.length > page.length
  const contents = page.map(({ name }) => {
    const bytes = bucket.objects.get(name)?.bytes
    if (bytes === undefined) return `<CommonPrefixes><Prefix>${escaped(name)}</Prefix></CommonPrefixes>`
    return `<Contents><Key>${escaped(name)}</Key><Size>${bytes.length}</Size><ETag>${escaped(etagOf(bytes))}</ETag></Contents>`
  })
  const next = isTruncated && page.length > 0 ? Buffer.from(page.at(-1)!.place).toString("base64url") : undefined
  return xml(
    "ListBucketResult",
    `<Name>${bucket.name}</Name><Prefix>${escaped(prefix)}</Prefix><KeyCount>${page.length}</KeyCount>` +
      `<MaxKeys>${maxKeys}</MaxKeys><IsTruncated>${isTruncated}</IsTruncated>${contents.join("")}` +
      (next === undefined ? "" : `<NextContinuationToken>${next}</NextContinuationToken>`)
  )
}

function deleteMany(state: State, { bucket, request }: Call, body: Buffer): Answer {
  const promised = request.headers["x-amz-checksum-crc32c"]
  if (promised === undefined && request.headers["content-md5"] === undefined) return error(400, "InvalidRequest")
  if (promised !== undefined && promised !== base64Of(body)) return error(400, "BadDigest")
  const keys = [...body.toString().matchAll(/<Key>([^<]*)<\/Key>/g)].map(([, key = ""]) => unescaped(key))
  if (keys.length === 0 || keys.length > DELETE_KEYS_MAX) return error(400, "MalformedXML")
  const isQuiet = body.includes("<Quiet>true</Quiet>")
  const results = keys.map((key) => {
    if (state.settings.isDenied("delete", key)) {
      return `<Error><Key>${escaped(key)}</Key><Code>AccessDenied</Code><Message>Access Denied</Message></Error>`
    }
    bucket.objects.delete(key)
    bucket.files?.delete(key)
    return isQuiet ? "" : `<Deleted><Key>${escaped(key)}</Key></Deleted>`
  })
  return xml("DeleteResult", results.join(""))
}

function session(state: State): Answer {
  const number = ++state.sessionsMade
  const id = `SESSION${number}`
  const endsAtMs = Date.now() + state.sessionMs
  state.sessions.set(id, { secret: `session-secret-${number}`, token: `session-token-${number}`, endsAtMs })
  return xml(
    "CreateSessionResult",
    `<Credentials><SessionToken>session-token-${number}</SessionToken><SecretAccessKey>session-secret-${number}` +
      `</SecretAccessKey><AccessKeyId>${id}</AccessKeyId><Expiration>${new Date(endsAtMs).toISOString()}</Expiration></Credentials>`
  )
}

/** Applies a fault that strikes before the request takes effect. Returns whether the fault ended the request. */
async function failedBefore(fault: S3Fault, request: IncomingMessage, response: ServerResponse): Promise<boolean> {
  switch (fault.kind) {
    case "hang":
    case "cut":
      if (fault.when === "after") return false
      await bodyOf(request, fault)
      if (fault.kind === "cut") request.socket.destroy()
      return true
    case "answer":
      if (fault.when === "after") return false
      await refuse(request, response, {
        ...error(fault.status, fault.code, fault.fields),
        headers: fault.headers ?? {}
      })
      return true
    case "answer-early":
      response.shouldKeepAlive = false
      send(response, error(fault.status, fault.code))
      response.once("finish", () => request.socket.destroySoon())
      return true
    case "page":
      await refuse(request, response, { status: fault.status, body: "<html><body>Welcome</body></html>" })
      return true
    default:
      return false
  }
}

/** Applies a fault that strikes after the request has taken effect. Returns whether the fault replaced the response. */
async function failedAfter(
  fault: S3Fault,
  answer: Answer,
  request: IncomingMessage,
  response: ServerResponse
): Promise<boolean> {
  const body = Buffer.from(answer.body ?? "")
  switch (fault.kind) {
    case "hang":
      return true
    case "cut":
      request.socket.destroy()
      return true
    case "answer":
      send(response, { ...error(fault.status, fault.code, fault.fields), headers: fault.headers ?? {} })
      return true
    case "corrupt": {
      const damaged = Buffer.from(body)
      if (damaged.length > 0) damaged[fault.byteIndex % damaged.length]! ^= 0xff
      send(response, { ...answer, body: damaged })
      return true
    }
    case "truncate":
      response.writeHead(answer.status, { ...answer.headers, "content-length": String(body.length) })
      response.write(body.subarray(0, fault.bytes), () => request.socket.destroySoon())
      return true
    case "shorten":
      send(response, { ...answer, body: body.subarray(0, fault.bytes) })
      return true
    case "headers":
      send(response, { ...answer, headers: { ...answer.headers, ...(fault.headers as Record<string, string>) } })
      return true
    default:
      return false
  }
}

async function bodyOf(request: IncomingMessage, fault: S3Fault | undefined): Promise<Buffer> {
  const pieces: Buffer[] = []
  let length = 0
  for await (const piece of request as AsyncIterable<Buffer>) {
    pieces.push(piece)
    length += piece.length
    if (fault?.kind === "cut-body" && length >= fault.afterBytes) {
      request.socket.destroy()
      throw new Error("cut")
    }
  }
  const body = Buffer.concat(pieces)
  if (fault?.kind === "corrupt-request" && length > 0) body[fault.byteIndex % length]! ^= 0xff
  return body
}

/** Reads the body before responding. Closing earlier would reset the connection while the client is still sending. */
async function refuse(request: IncomingMessage, response: ServerResponse, answer: Answer): Promise<void> {
  for await (const _ of request);
  send(response, answer)
}

function send(response: ServerResponse, { status, headers, body = "" }: Answer): void {
  const length = String(Buffer.byteLength(body))
  const all = { "x-amz-request-id": "FAKE", "content-length": length, ...headers }
  response.writeHead(status, Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined)))
  response.end(body)
}

function error(status: number, code: string, fields: Readonly<Record<string, string>> = {}): Answer {
  const more = Object.entries(fields).map(([name, value]) => `<${name}>${escaped(value)}</${name}>`)
  const body = `<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>${code}</Code><Message>the fake says ${code}</Message>${more.join("")}<RequestId>FAKE</RequestId></Error>`
  return { status, headers: { "content-type": "application/xml" }, body }
}

function xml(root: string, body: string): Answer {
  const text = `<?xml version="1.0" encoding="UTF-8"?>\n<${root} xmlns="http://s3.amazonaws.com/doc/2006-03-01/">${body}</${root}>`
  return { status: 200, headers: { "content-type": "application/xml" }, body: text }
}

function escaped(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;").replaceAll('"', "&quot;")
}

function unescaped(text: string): string {
  return text.replaceAll("&quot;", '"').replaceAll("&gt;", ">").replaceAll("&lt;", "<").replaceAll("&amp;", "&")
}

function checksumHeaders(checksum: string): Record<string, string> {
  return { "x-amz-checksum-crc32c": checksum, "x-amz-checksum-type": "FULL_OBJECT" }
}

function base64Of(body: Buffer): string {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(crc32c(body))
  return bytes.toString("base64")
}

function sha256(bytes: Buffer): string {
  return createHash("sha256").update(bytes).digest("hex")
}

function etagOf(bytes: Buffer): string {
  return `"${createHash("md5").update(bytes).digest("hex")}"`
}
