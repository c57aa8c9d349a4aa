/**
 * An in-process fake of S3 over real HTTP. It is as strict as real stores, and http-fake.ts injects faults on demand.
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
import { join } from "node:path"
import { setImmediate as nextTurn } from "node:timers/promises"
import {
  crcText,
  type FakeAnswer,
  type FakeCall,
  type FakeCertificate,
  type FakeHead,
  type FakeOperation,
  HttpFake,
  parseRange
} from "./http-fake.ts"
import { S3FakeFiles } from "./s3-fake-files.ts"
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
  /** Without a certificate, the fake serves plain HTTP. */
  readonly tls?: FakeCertificate
}

export interface S3FakeSettings {
  /** Selects the requests that fail with AccessDenied. */
  isDenied: (operation: FakeOperation, key: string) => boolean
  /** Ignores `If-None-Match` and overwrites, like a store without conditional writes. */
  ignoresConditions: boolean
  /** Returns unordered listings for general-purpose buckets too, as some stores do. */
  listsUnordered: boolean
  /** Secrets by access key. */
  readonly keys: Map<string, string>
  /** Simulates a versioned bucket: the response to each put has a version id. */
  isVersioned: boolean
  /** Rejects requests without the header `x-amz-request-payer: requester`. */
  requesterPays: boolean
  /** Buckets that are in another region, each with the region to which the fake redirects. */
  readonly elsewhere: Map<string, string>
}

export interface S3Fake {
  /** The server records only the requests that passed authentication and authorization. */
  readonly http: HttpFake<Call>
  readonly endpoint: string
  readonly accessKeyId: string
  readonly secretAccessKey: string
  /** Mutable settings. A change applies to all later requests. */
  readonly settings: S3FakeSettings
  /** Returns the objects of a bucket. */
  readonly objects: (bucket: string) => Map<string, StoredObject>
  /** Invalidates all S3 Express sessions. */
  readonly forgetSessions: () => void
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

interface State extends Pick<S3Fake, "settings"> {
  readonly region: string
  readonly sessionMs: number
  readonly pageKeys: number
  readonly dir: string | undefined
  readonly buckets: Map<string, Bucket>
  readonly sessions: Map<string, { readonly secret: string; readonly token: string; readonly endsAtMs: number }>
  sessionsMade: number
}

interface Call extends FakeCall {
  readonly bucket: Bucket
  readonly query: URLSearchParams
  readonly request: FakeHead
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
    settings: {
      isDenied: () => false,
      ignoresConditions: false,
      listsUnordered: false,
      keys: new Map([[ACCESS_KEY_ID, SECRET_ACCESS_KEY]]),
      requesterPays: false,
      isVersioned: false,
      elsewhere: new Map()
    }
  }
  const http: HttpFake<Call> = new HttpFake(
    {
      route: (request) => callOf(state, request, Date.now() + http.clockSkewMs),
      handle: ({ body }, call) => answerOf(state, call, body),
      error: ({ status, code = "InternalError", fields, headers = {} }) => ({ ...error(status, code, fields), headers })
    },
    options.tls
  )
  return {
    http,
    endpoint: await http.listen(options.port, options.address),
    accessKeyId: ACCESS_KEY_ID,
    secretAccessKey: SECRET_ACCESS_KEY,
    settings: state.settings,
    objects: (bucket) => state.buckets.get(bucket)!.objects,
    forgetSessions: () => state.sessions.clear()
  }
}

function bucketOf(name: string, parent: string | undefined): Bucket {
  const files = parent === undefined ? undefined : new S3FakeFiles(join(parent, name))
  const objects = new Map([...(files?.all() ?? [])].map(([key, bytes]) => [key, { bytes, crc32c: crcText(bytes) }]))
  return { name, isExpress: name.endsWith("--x-s3"), objects, storing: new Set(), files }
}

/** Authenticates and parses a request. Returns the call, or the error response if the request is rejected. */
function callOf(state: State, request: FakeHead, nowMs: number): Call | FakeAnswer {
  const [path = "", search = ""] = request.url.split("?", 2)
  const [, name = "", rest = ""] = /^\/([^/]*)\/?(.*)$/.exec(path) ?? []
  const query = new URLSearchParams(search)
  const isExpress = name.endsWith("--x-s3")
  const sessionToken = request.headers["x-amz-s3session-token"]
  const isSession = isExpress && request.method === "GET" && query.has("session")
  const held = state.sessions.get(/Credential=([^/]+)/.exec(request.headers.authorization ?? "")?.[1] ?? "")
  const signature = checkSignature(request, {
    region: state.region,
    service: isExpress ? "s3express" : "s3",
    nowMs,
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

function operationOf(request: FakeHead, key: string, query: URLSearchParams): FakeOperation | undefined {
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

async function answerOf(state: State, call: Call, body: Buffer): Promise<FakeAnswer> {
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

async function put(settings: S3FakeSettings, { bucket, key, request }: Call, body: Buffer): Promise<FakeAnswer> {
  const { headers } = request
  if (headers["transfer-encoding"] !== undefined || headers["content-encoding"] !== undefined) {
    return error(501, "NotImplemented")
  }
  if (headers["content-length"] === undefined) return error(411, "MissingContentLength")
  if (body.length !== Number(headers["content-length"])) return error(400, "IncompleteBody")
  const checksum = crcText(body)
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

function get({ bucket, key, request }: Call): FakeAnswer {
  const object = bucket.objects.get(key)
  if (object === undefined) return error(404, "NoSuchKey", { Key: key })
  const { bytes } = object
  const headers: Record<string, string> = { etag: etagOf(bytes), "accept-ranges": "bytes" }
  const { range = "" } = request.headers
  const part = parseRange(range, bytes.length)
  if (part === undefined) {
    if (request.headers["x-amz-checksum-mode"] === "ENABLED") Object.assign(headers, checksumHeaders(object.crc32c))
    return { status: 200, headers, body: bytes }
  }
  if (part === "unsatisfiable") {
    return error(416, "InvalidRange", { RangeRequested: range, ActualObjectSize: String(bytes.length) })
  }
  headers["content-range"] = `bytes ${part.first}-${part.last}/${bytes.length}`
  return { status: 206, headers, body: bytes.subarray(part.first, part.last + 1) }
}

function list(state: State, { bucket, query }: Call): FakeAnswer {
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

function deleteMany(state: State, { bucket, request }: Call, body: Buffer): FakeAnswer {
  const promised = request.headers["x-amz-checksum-crc32c"]
  if (promised === undefined && request.headers["content-md5"] === undefined) return error(400, "InvalidRequest")
  if (promised !== undefined && promised !== crcText(body)) return error(400, "BadDigest")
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

function session(state: State): FakeAnswer {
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

function error(status: number, code: string, fields: Readonly<Record<string, string>> = {}): FakeAnswer {
  const more = Object.entries(fields).map(([name, value]) => `<${name}>${escaped(value)}</${name}>`)
  const body = `<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>${code}</Code><Message>the fake says ${code}</Message>${more.join("")}<RequestId>FAKE</RequestId></Error>`
  return { status, headers: { "content-type": "application/xml", "x-amz-request-id": "FAKE" }, body }
}

function xml(root: string, body: string): FakeAnswer {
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

function sha256(bytes: Buffer): string {
  return createHash("sha256").update(bytes).digest("hex")
}

function etagOf(bytes: Buffer): string {
  return `"${createHash("md5").update(bytes).digest("hex")}"`
}
