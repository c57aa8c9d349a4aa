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
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import {
  type ByteRange,
  definiteError,
  type KeptOfDeleted,
  type ObjectBody,
  type ObjectBytes,
  type ObjectHead,
  type ObjectStore,
  type ObjectStoreError
} from "#core/ports/object-store.ts"
import { type GcsLocation } from "#core/ports/store-location.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import { crcText, rangeHeader } from "#backends/object/bytes.ts"
import type { BucketCall } from "#backends/object/http/call.ts"
import { computeDigest } from "#backends/object/http/digest.ts"
import {
  type CloudBucket,
  deleteEach,
  findPrefixProblem,
  listPages,
  openCloudStore,
  partOf,
  successorOf,
  wholeOf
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
import { type ListRequest, type ObjectOperation, type PutMode } from "#backends/object/request-check.ts"
import { PLAIN_ACCESS, type StoreAccess } from "#backends/object/store-access.ts"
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
    const { bucket, location } = options
    const endpoint = endpointOf(location)
    const problem =
      typeof endpoint === "string" ? endpoint : findCredentialsProblem(options.access?.credentials["json"])
    if (typeof endpoint === "string" || problem !== undefined) {
      return Effect.fail(definiteError("InvalidRequest", { operation: "list", bucket, key: "" }, problem ?? ""))
    }
    return openCloudStore(Effect.sync(() => new GcsBucket(options, endpoint)))
  })

type Sending = Pick<HttpRequest, "method" | "path"> & Partial<HttpRequest>

class GcsBucket implements CloudBucket {
  readonly bucket: string
  readonly #location: GcsLocation
  readonly #connections: HttpConnections
  readonly #isAnonymous: boolean
  readonly #access: StoreAccess
  readonly #bucketSeenMs: number
  #authorize: Authorize | undefined
  /** The time, from performance.now(), at which the bucket was last known to exist. */
  #seenAtMs = Number.NEGATIVE_INFINITY

  constructor(options: GcsStoreOptions, endpoint: URL) {
    this.bucket = options.bucket
    this.#location = options.location
    this.#access = options.access ?? PLAIN_ACCESS
    this.#connections = new HttpConnections({ ...options, endpoint, proxy: this.#access.proxy })
    this.#isAnonymous = !isGoogle(endpoint)
    this.#authorize = options.authorize
    this.#bucketSeenMs = options.bucketSeenMs ?? objectStoreLimits.cloudBucketSeenMs
  }

  close(): void {
    this.#connections.close()
  }

  async put(key: string, chunks: ObjectBody, mode: PutMode, call: BucketCall): Promise<void> {
    const crc32c = await computeDigest("crc32c", chunks, call)
    const boundary = randomUUID()
    const [before, after] = requests.uploadFrame({ name: this.#name(key), crc32c, boundary })
    const response = await this.#send("put", key, call, {
      method: "POST",
      path: requests.uploadPath(this.#location.bucket, mode, this.#access.encryptionKey),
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
  }

  async get(
    key: string,
    range: ByteRange | undefined,
    into: Buffer | undefined,
    call: BucketCall
  ): Promise<ObjectBytes> {
    const requestedBytes = range === undefined ? limits.objectBytesMax : "last" in range ? range.last : range.length
    const response = await this.#send("get", key, call, {
      method: "GET",
      path: `${requests.objectPath(this.#location.bucket, this.#name(key))}?alt=media`,
      headers: {
        "accept-encoding": "identity",
        ...(range === undefined ? {} : { range: rangeHeader(range) })
      },
      into,
      responseBytesMax: Math.max(
        Math.min(requestedBytes, limits.objectBytesMax),
        objectStoreLimits.cloudResponseBytesMax
      )
    })
    return response.status === 206
      ? partOf(response.body, response.headers["content-range"], range)
      : wholeOf(await verifyCrc(response, call), range)
  }

  async head(key: string, call: BucketCall): Promise<ObjectHead> {
    const { body } = await this.#send("head", key, call, {
      method: "GET",
      path: `${requests.objectPath(this.#location.bucket, this.#name(key))}?fields=name,size`
    })
    const object = requests.parseObject(body)
    if (object === undefined) throw cloudFault("Unavailable", NO_METADATA)
    return { key, objectBytes: object.objectBytes }
  }

  list(request: ListRequest, call: BucketCall): Promise<ReadonlyArray<ObjectHead>> {
    const { prefix, after } = request
    const from = after === undefined ? undefined : this.#name(successorOf(after))
    return listPages(request, (token, limit) => this.#page({ prefix: this.#name(prefix), from, limit, token }, call))
  }

  async deleteMany(keys: ReadonlyArray<string>, call: BucketCall): Promise<void> {
    await deleteEach(keys, async (key) => {
      await this.#send("delete", key, call, {
        method: "DELETE",
        path: requests.objectPath(this.#location.bucket, this.#name(key))
      })
    })
  }

  async keptOfDeleted(prefix: string, call: BucketCall): Promise<KeptOfDeleted | undefined> {
    const found = async (as: "softDeleted" | "versions") => {
      const path = requests.deletedPath(this.#location.bucket, this.#name(prefix), as)
      return requests.parseDeleted((await this.#send("list", "", call, { method: "GET", path })).body)
    }
    // No live object is left under the prefix, so any version that is listed belongs to a deleted object.
    if ((await found("versions")) !== undefined) return { as: "old versions", days: undefined }
    const soft = await found("softDeleted")
    return soft === undefined ? undefined : { as: "soft-deleted objects", days: soft.days }
  }

  get place(): string {
    const { bucket, prefix, endpoint } = this.#location
    return placeText(`gs://${bucket}/${prefix}`, endpoint)
  }

  #name(key: string): string {
    return `${this.#location.prefix}${key}`
  }

  async #page(place: Parameters<typeof requests.listPath>[1], call: BucketCall): Promise<requests.ListPage> {
    const response = await this.#send("list", "", call, {
      method: "GET",
      path: requests.listPath(this.#location.bucket, place)
    })
    const page = requests.parseList(response.body, this.#location.prefix)
    if (page === undefined) throw cloudFault("Unavailable", "the response is not a valid page of a list")
    return page
  }

  /** Sends the request and returns a 2xx response. Throws for any other status. */
  async #send(operation: ObjectOperation, key: string, call: BucketCall, sending: Sending): Promise<HttpResponse> {
    const authorization = await withTimeout(this.#authorization(), call.signal, (why) =>
      cloudFault("Unavailable", `no access token: ${why}`)
    )
    const headers = { ...sending.headers, ...authorization }
    const { requesterPays } = this.#access
    const path = requests.paidPath(sending.path, typeof requesterPays === "string" ? requesterPays : undefined)
    const response = await this.#connections
      .send({ responseBytesMax: objectStoreLimits.cloudResponseBytesMax, ...sending, path, headers }, call)
      .catch((error: unknown) => {
        throw error instanceof HttpFault
          ? new CloudFault(classifyHttpFault(error), key === "" ? undefined : key)
          : error
      })
    if (response.status >= 200 && response.status < 300) {
      this.#seenAtMs = performance.now()
      return response
    }
    const { code, message } = requests.parseError(response.body)
    const refusal = { operation, status: response.status, code, message, bucket: this.#location.bucket }
    const failure = classifyGcsError({ ...refusal, clockSkewMs: clockSkewOf(response.headers.date, Date.now()) })
    const isAbsence = response.status === 404 && operation !== "put" && operation !== "list"
    if (!isAbsence) throw new CloudFault(failure, key === "" ? undefined : key)
    await this.#requireBucket(call)
    throw new CloudFault({ ...failure, reason: "NotFound" }, key)
  }

  /** Fails if the bucket does not exist. */
  async #requireBucket(call: BucketCall): Promise<void> {
    if (performance.now() - this.#seenAtMs < this.#bucketSeenMs) return
    await this.#page({ prefix: this.#location.prefix, from: undefined, limit: 1, token: undefined }, call)
  }

  /** Returns the authorization headers. Requests to an emulator have none. */
  async #authorization(): Promise<Readonly<Record<string, string>>> {
    this.#authorize ??= this.#isAnonymous ? anonymous : await loadGoogleCredentials(this.#access)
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

/**
 * Waits for the promise. If the timeout expires or the caller aborts first, it rejects with the error that `refuse`
 * creates.
 */
const withTimeout = <A>(promise: Promise<A>, signal: AbortSignal, refuse: (why: string) => CloudFault): Promise<A> =>
  new Promise((resolve, reject) => {
    const { cloudRequestMs } = objectStoreLimits
    const end = (): void => {
      clearTimeout(timer)
      signal.removeEventListener("abort", abandon)
    }
    const giveUp = (why: string): void => {
      end()
      reject(refuse(why))
    }
    const abandon = (): void => giveUp("the caller cancelled the call")
    const timer = setTimeout(() => giveUp(`no response within ${cloudRequestMs} ms`), cloudRequestMs)
    signal.addEventListener("abort", abandon)
    promise.finally(end).then(resolve, reject)
  })
