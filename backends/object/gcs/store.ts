/**
 * An object store in a bucket of Google Cloud Storage or of an emulator. An object's name is the prefix followed by the
 * key. Google allows objects named `a` and `a/b` at the same time.
 *
 * Put-if-absent is `ifGenerationMatch=0`. Without that parameter, an upload replaces the object atomically. Google
 * verifies the CRC-32C of the body before it creates the object, and the adapter verifies it again when it reads a
 * whole object. For a range, the adapter checks only the length, and the segment's own checksums protect the contents.
 *
 * A 404 does not distinguish a missing key from a missing bucket. So the adapter reports a key as missing only if a
 * request to the bucket has succeeded recently, or if a list request succeeds now.
 */
import { randomUUID } from "node:crypto"
import { type Scope, Effect } from "effect"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { type ObjectStore, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type GcsLocation } from "#core/ports/store-location.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import { crcText, rangeHeader, downloadBytesMaxOf, lengthOf } from "#backends/object/bytes.ts"
import type { BucketCall } from "#backends/object/http/call.ts"
import { computeDigest } from "#backends/object/http/digest.ts"
import {
  type CloudBucket,
  findPrefixProblem,
  openCloudStore,
  partOf,
  wholeOf,
  refuseToOpen,
  type ListPage,
  type PageQuery
} from "#backends/object/http/store.ts"
import { placeText } from "#backends/object/failure-text.ts"
import { type Authorize, anonymous, findCredentialsProblem, loadGoogleCredentials } from "./credentials.ts"
import { classifyGcsError } from "./error.ts"
import * as requests from "./requests.ts"
import {
  type HttpResponse,
  HttpConnections,
  type HttpConnectionsOptions,
  type HttpRequest
} from "#backends/object/http/connections.ts"
import { clockSkewOf, CloudFault, cloudFault, classifyHttpFault, HttpFault } from "#backends/object/http/fault.ts"
import { type ObjectOperation } from "#backends/object/request-check.ts"
import { type StoreAccess } from "#backends/object/store-access.ts"
import { type OrProblem } from "#core/model/problem.ts"

interface GcsStoreOptions extends Omit<HttpConnectionsOptions, "endpoint" | "proxy"> {
  /** The bucket's name in the topology. */
  readonly bucket: string
  readonly location: GcsLocation
  /** Replaces Google's default credentials. */
  readonly authorize?: Authorize
  readonly access?: StoreAccess
  /** Replaces objectStoreLimits.cloudBucketSeenMs in tests. */
  readonly bucketSeenMs?: number
}

/**
 * Opens the bucket: it finds credentials and tests them with a list request. Fails with InvalidRequest if the location
 * is malformed. Any other failure (a missing bucket, no credentials, no permission, no response) can be fixed while
 * this process runs.
 */
export const make = (options: GcsStoreOptions): Effect.Effect<ObjectStore, ObjectStoreError, Scope.Scope> =>
  Effect.suspend(() => {
    const endpoint = endpointOf(options.location)
    if (typeof endpoint === "string") return refuseToOpen(options.bucket, endpoint)
    const problem = findCredentialsProblem(options.access?.credentials["json"])
    if (problem !== undefined) return refuseToOpen(options.bucket, problem)
    return openCloudStore(Effect.sync(() => makeBucket(options, new GcsClient(options, endpoint))))
  })

const makeBucket = (options: GcsStoreOptions, client: GcsClient): CloudBucket => {
  const { bucket, prefix, endpoint } = options.location
  const pathOf = (key: string): string => requests.objectPath(bucket, prefix + key)
  return {
    bucket: options.bucket,
    place: placeText(`gs://${bucket}/${prefix}`, endpoint),
    put: async (key, chunks, mode, call) => {
      const crc32c = await computeDigest("crc32c", chunks, call)
      const boundary = randomUUID()
      const [before, after] = requests.uploadFrame({ name: prefix + key, crc32c, boundary })
      const response = await client.send("put", key, call, {
        method: "POST",
        path: requests.uploadPath(bucket, mode, options.access?.encryptionKey),
        headers: { "content-type": requests.uploadType(boundary) },
        body: [before, ...chunks, after]
      })
      const stored = requests.parseObject(response.body)
      const bytes = bytesOf(chunks)
      if (stored?.objectBytes === bytes) return
      if (stored === undefined) throw cloudFault("Unavailable", NO_METADATA, { outcome: "indefinite" })
      // Google stored the object with a different size than was sent. The object now exists, so the outcome is
      // `indefinite`, and the caller must read the object back to check it.
      throw cloudFault("Corrupt", `${bytes} bytes were sent, ${stored.objectBytes} stored`, { outcome: "indefinite" })
    },
    get: async (key, range, into, call) => {
      const response = await client.send("get", key, call, {
        path: `${pathOf(key)}?alt=media`,
        headers: { "accept-encoding": "identity", ...(range === undefined ? {} : { range: rangeHeader(range) }) },
        into,
        responseBytesMax: downloadBytesMaxOf(range && lengthOf(range))
      })
      return response.status === 206
        ? partOf(response.body, response.headers["content-range"], range)
        : wholeOf(await verifyCrc(response, call), range)
    },
    head: async (key, call) => {
      const { body } = await client.send("head", key, call, { path: `${pathOf(key)}?fields=name,size` })
      const object = requests.parseObject(body)
      if (object === undefined) throw cloudFault("Unavailable", NO_METADATA)
      return { key, objectBytes: object.objectBytes }
    },
    listPage: (query, call) => client.listPage(query, call),
    delete: (key, call) => client.send("delete", key, call, { method: "DELETE", path: pathOf(key) }),
    keptOfDeleted: async (under, call) => {
      const found = async (as: "softDeleted" | "versions") => {
        const path = requests.deletedPath(bucket, prefix + under, as)
        return requests.parseDeleted((await client.send("list", "", call, { path })).body)
      }
      // No live object is left under the prefix, so any version that is listed belongs to a deleted object.
      if ((await found("versions")) !== undefined) return { as: "old versions", days: undefined }
      const soft = await found("softDeleted")
      return soft === undefined ? undefined : { as: "soft-deleted objects", days: soft.days }
    },
    close: () => client.connections.close()
  }
}

/** The default method is GET. */
type Sending = Pick<HttpRequest, "path"> & Partial<HttpRequest>

/** Authorizes and sends the requests to one bucket, and classifies their failures. */
class GcsClient {
  readonly connections: HttpConnections
  readonly #options: GcsStoreOptions
  #authorize: Authorize | undefined
  /** The time, from performance.now(), at which the bucket was last known to exist. */
  #seenAtMs = Number.NEGATIVE_INFINITY

  constructor(options: GcsStoreOptions, endpoint: URL) {
    this.connections = new HttpConnections({ ...options, endpoint, proxy: options.access?.proxy })
    this.#options = options
    // Requests to an emulator have no authorization headers.
    this.#authorize = options.authorize ?? (isGoogle(endpoint) ? undefined : anonymous)
  }

  async listPage(query: PageQuery, call: BucketCall): Promise<ListPage> {
    const { bucket, prefix } = this.#options.location
    const names = { prefix: prefix + query.prefix, from: query.from && prefix + query.from }
    const response = await this.send("list", "", call, { path: requests.listPath(bucket, { ...query, ...names }) })
    const page = requests.parseList(response.body, prefix)
    if (page === undefined) throw cloudFault("Unavailable", "the response is not a valid page of a list")
    return page
  }

  /** Sends the request and returns a 2xx response. Throws for any other status. */
  async send(operation: ObjectOperation, key: string, call: BucketCall, sending: Sending): Promise<HttpResponse> {
    const { location, access, bucketSeenMs = objectStoreLimits.cloudBucketSeenMs } = this.#options
    const headers = { ...sending.headers, ...(await awaitToken(this.#authorization(), call.signal)) }
    const path = requests.paidPath(
      sending.path,
      typeof access?.requesterPays === "string" ? access.requesterPays : undefined
    )
    const failedKey = key === "" ? undefined : key
    const response = await this.connections
      .send(
        { method: "GET", responseBytesMax: objectStoreLimits.cloudResponseBytesMax, ...sending, path, headers },
        call
      )
      .catch((error: unknown) => {
        throw error instanceof HttpFault ? new CloudFault(classifyHttpFault(error), failedKey) : error
      })
    if (response.status >= 200 && response.status < 300) {
      this.#seenAtMs = performance.now()
      return response
    }
    const refusal = {
      operation,
      status: response.status,
      ...requests.parseError(response.body),
      bucket: location.bucket
    }
    const failure = classifyGcsError({ ...refusal, clockSkewMs: clockSkewOf(response.headers.date, Date.now()) })
    const isAbsence = response.status === 404 && operation !== "put" && operation !== "list"
    if (!isAbsence) throw new CloudFault(failure, failedKey)
    // The list fails if the bucket does not exist.
    if (performance.now() - this.#seenAtMs >= bucketSeenMs)
      await this.listPage({ prefix: "", from: undefined, limit: 1, token: undefined }, call)
    throw new CloudFault({ ...failure, reason: "NotFound" }, key)
  }

  async #authorization(): ReturnType<Authorize> {
    this.#authorize ??= await loadGoogleCredentials(this.#options.access)
    return await this.#authorize()
  }
}

/** Returns the configured endpoint or Google's default, or a message if the location is invalid. */
const endpointOf = ({ bucket, prefix, endpoint }: GcsLocation): OrProblem<URL> => {
  if (!/^[a-z0-9][a-z0-9._-]{1,220}[a-z0-9]$/.test(bucket)) {
    return `"${bucket}" is not a valid bucket name: use 3 to 222 characters from a-z, 0-9, ".", "_" and "-", with a letter or digit at both ends`
  }
  const problem = findPrefixProblem(prefix)
  if (problem !== undefined) return problem
  if (!URL.canParse(endpoint ?? GOOGLE)) return `"${endpoint}" is not a URL: use one such as http://127.0.0.1:4443`
  const url = new URL(endpoint ?? GOOGLE)
  const isHttp = url.protocol === "http:" || url.protocol === "https:"
  if (!isHttp || url.pathname !== "/" || url.username !== "") {
    return `endpoint "${url.origin}" must be an http or https URL with only a host and a port`
  }
  return url
}

const NO_METADATA = "the response is not valid object metadata"

const GOOGLE = "https://storage.googleapis.com"

/** Credentials are sent only over TLS, and only to Google's own hosts, which include its private endpoints. */
const isGoogle = (url: URL): boolean =>
  url.protocol === "https:" && (url.hostname === "googleapis.com" || url.hostname.endsWith(".googleapis.com"))

const verifyCrc = async ({ body, headers }: HttpResponse, call: BucketCall): Promise<Buffer> => {
  const crc = requests.crcOfHashes(headers["x-goog-hash"] as string | undefined)
  if (crc === undefined || crcText(crc) === (await computeDigest("crc32c", [body], call))) return body
  throw cloudFault("Corrupt", "the data does not match the CRC-32C that the store has for it")
}

/** Waits for the authorization headers. It rejects if the timeout expires or the caller aborts first. */
const awaitToken = (promise: ReturnType<Authorize>, signal: AbortSignal): ReturnType<Authorize> =>
  new Promise((resolve, reject) => {
    const { cloudRequestMs } = objectStoreLimits
    const end = (): void => {
      clearTimeout(timer)
      signal.removeEventListener("abort", abandon)
    }
    const giveUp = (why: string): void => {
      end()
      reject(cloudFault("Unavailable", `no access token: ${why}`))
    }
    const abandon = (): void => giveUp("the caller cancelled the call")
    const timer = setTimeout(() => giveUp(`no response within ${cloudRequestMs} ms`), cloudRequestMs)
    signal.addEventListener("abort", abandon)
    promise.finally(end).then(resolve, reject)
  })
