/**
 * An object store in a container of Azure Blob Storage or of an emulator. A blob's name is the prefix followed by the
 * key.
 *
 * Put-if-absent is a Put Blob request with `If-None-Match: *`, which fails with 409 `BlobAlreadyExists` if the blob
 * exists. Without that header, Put Blob replaces the blob atomically. Azure verifies the MD5 of the body before it
 * creates the blob. For reads, the adapter checks only the length, and the segment's own checksums protect the
 * contents. Azure cannot return the last N bytes of a blob directly, so for a `last` range the adapter requests the
 * size first. Segments never change, so both requests see the same object.
 *
 * The account must not have a hierarchical namespace. With a hierarchical namespace, Azure stores directories and does
 * not list names in byte order. The adapter rejects a list that is out of order.
 */
import { type Scope, Effect } from "effect"
import {
  type ContainerClient,
  type ContainerListBlobsOptions,
  type ListBlobsFlatSegmentResponse
} from "@azure/storage-blob"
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
import { type AzureLocation } from "#core/ports/store-location.ts"
import { type AzureAccess, type AzureEnvironment, azureAccess } from "./credentials.ts"
import type { AzureToken } from "./token.ts"
import { type AzureErrorResponse, classifyAzureError } from "./error.ts"
import { checksumPolicy, describeTransfer, makeTransport, tokenPolicy, unreadBody } from "./transport.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import { resolveRange } from "#backends/object/bytes.ts"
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
import { HttpConnections, type HttpConnectionsOptions } from "#backends/object/http/connections.ts"
import { clockSkewOf, CloudFault, cloudFault, classifyHttpFault, HttpFault } from "#backends/object/http/fault.ts"
import { type ListRequest, type ObjectOperation, type PutMode } from "#backends/object/request-check.ts"
import { type StoreAccess } from "#backends/object/store-access.ts"

export interface AzureStoreOptions extends Omit<HttpConnectionsOptions, "endpoint" | "proxy"> {
  /** The bucket's name in the topology. */
  readonly bucket: string
  readonly location: AzureLocation
  /** The environment variables with credentials. Outside tests, this is `process.env`. */
  readonly environment: AzureEnvironment
  readonly access?: StoreAccess
}

/**
 * Opens the container and tests it with a list request. Fails with InvalidRequest if the location is malformed or its
 * account has no credentials. Any other failure (a missing container, a wrong key, no response) can be fixed while this
 * process runs.
 */
export const make = (options: AzureStoreOptions): Effect.Effect<ObjectStore, ObjectStoreError, Scope.Scope> =>
  Effect.suspend(() => {
    const { bucket, location, environment } = options
    const access = azureAccess(location, environment, options.access?.credentials)
    const problem = typeof access === "string" ? access : findPrefixProblem(location.prefix)
    if (typeof access === "string" || problem !== undefined) {
      return Effect.fail(definiteError("InvalidRequest", { operation: "list", bucket, key: "" }, problem ?? ""))
    }
    return openCloudStore(Effect.promise(() => openContainer(options, access)))
  })

/** The SDK is loaded only when a container is opened, because loading it costs time and memory. */
const openContainer = async (options: AzureStoreOptions, access: AzureAccess): Promise<AzureContainer> => {
  const { ContainerClient, newPipeline, StorageSharedKeyCredential, AnonymousCredential } =
    await import("@azure/storage-blob")
  const { credential, serviceUrl } = access
  const { account, container } = options.location
  const times = { ...options, proxy: options.access?.proxy }
  const connections = new HttpConnections({ ...times, endpoint: serviceUrl })
  const token =
    credential.kind === "identity" ? new (await import("./token.ts")).AzureToken(credential.identity, times) : undefined
  const pipeline = newPipeline(
    // A SAS token needs no credential object, because it is part of the URL.
    credential.kind === "key" ? new StorageSharedKeyCredential(account, credential.key) : new AnonymousCredential(),
    { retryOptions: { maxTries: 1 }, httpClient: makeTransport(connections), keepAliveOptions: { enable: true } }
  )
  pipeline.factories.push(checksumPolicy)
  if (token !== undefined) pipeline.factories.push(tokenPolicy(token))
  const url = `${serviceUrl.origin}${serviceUrl.pathname === "/" ? "" : serviceUrl.pathname}/${container}`
  const client = new ContainerClient(credential.kind === "sas" ? `${url}?${credential.token}` : url, pipeline)
  return new AzureContainer(options, { client, connections, credential: credential.kind, token })
}

interface AzureConnection {
  readonly client: ContainerClient
  readonly connections: HttpConnections
  readonly credential: AzureErrorResponse["credential"]
  readonly token: AzureToken | undefined
}

class AzureContainer implements CloudBucket {
  readonly bucket: string
  readonly #location: AzureLocation
  readonly #azure: AzureConnection
  readonly #encryptionScope: string | undefined

  constructor({ bucket, location, access }: AzureStoreOptions, azure: AzureConnection) {
    this.bucket = bucket
    this.#location = location
    this.#azure = azure
    this.#encryptionScope = access?.encryptionKey
  }

  close(): void {
    this.#azure.token?.close()
    this.#azure.connections.close()
  }

  get place(): string {
    const { account, container, prefix, endpoint } = this.#location
    return placeText(`az://${account}/${container}/${prefix}`, endpoint)
  }

  async put(key: string, chunks: ObjectBody, mode: PutMode, call: BucketCall): Promise<void> {
    const md5 = await computeDigest("md5", chunks, call)
    const blob = this.#azure.client.getBlockBlobClient(this.#name(key))
    await this.#callSdk("put", key, () =>
      blob.upload(unreadBody, bytesOf(chunks), {
        abortSignal: describeTransfer({ call, upload: { chunks, md5 } }),
        ...(this.#encryptionScope === undefined ? {} : { encryptionScope: this.#encryptionScope }),
        ...(mode === "if-absent" ? { conditions: { ifNoneMatch: "*" } } : {})
      })
    )
  }

  async get(
    key: string,
    range: ByteRange | undefined,
    into: Buffer | undefined,
    call: BucketCall
  ): Promise<ObjectBytes> {
    let requested = range
    if (range !== undefined && "last" in range) {
      requested = resolveRange(range, (await this.head(key, call, "get")).objectBytes)
      if (requested === undefined) throw cloudFault("RangeNotSatisfiable", "the object is empty")
    }
    const { offset, length } =
      requested === undefined || "last" in requested ? { offset: 0, length: undefined } : requested
    // If the end of the range is not a safe integer, it is beyond the end of any object and is omitted.
    const count = length !== undefined && Number.isSafeInteger(offset + length) ? length : undefined
    const { bytes, contentRange } = await this.#callSdk("get", key, async () => {
      const blob = this.#azure.client.getBlobClient(this.#name(key))
      const abortSignal = describeTransfer({ call, into })
      const response = await blob.download(offset, count, { abortSignal, maxRetryRequests: 0 })
      return { bytes: await readStream(response.readableStreamBody), contentRange: response.contentRange }
    })
    return contentRange === undefined ? wholeOf(bytes, requested) : partOf(bytes, contentRange, requested)
  }

  async head(key: string, { signal }: BucketCall, operation: ObjectOperation = "head"): Promise<ObjectHead> {
    const blob = this.#azure.client.getBlobClient(this.#name(key))
    const { contentLength } = await this.#callSdk(operation, key, () => blob.getProperties({ abortSignal: signal }))
    if (contentLength === undefined) throw cloudFault("Unavailable", "the response has no length")
    return { key, objectBytes: contentLength }
  }

  list(request: ListRequest, { signal }: BucketCall): Promise<ReadonlyArray<ObjectHead>> {
    const { prefix, after } = request
    const options = {
      prefix: this.#name(prefix),
      abortSignal: signal,
      ...(after === undefined ? {} : { startFrom: this.#name(successorOf(after)) })
    }
    return listPages(request, async (token, maxPageSize) => {
      const page = await this.#listPage(options, maxPageSize, token)
      const heads = page.segment.blobItems.map((blob) => ({
        key: blob.name.slice(this.#location.prefix.length),
        objectBytes: blob.properties.contentLength ?? Number.NaN
      }))
      return { heads, token: page.continuationToken === "" ? undefined : page.continuationToken }
    })
  }

  async deleteMany(keys: ReadonlyArray<string>, { signal }: BucketCall): Promise<void> {
    await deleteEach(keys, async (key) => {
      await this.#callSdk("delete", key, () =>
        this.#azure.client.getBlobClient(this.#name(key)).delete({ abortSignal: signal, deleteSnapshots: "include" })
      )
    })
  }

  async keptOfDeleted(prefix: string, { signal }: BucketCall): Promise<KeptOfDeleted | undefined> {
    const options = { prefix: this.#name(prefix), abortSignal: signal, includeDeleted: true, includeVersions: true }
    const blob = (await this.#listPage(options, 1)).segment.blobItems[0]
    if (blob === undefined) return undefined
    return blob.deleted === true
      ? { as: "soft-deleted objects", days: blob.properties.remainingRetentionDays }
      : { as: "old versions", days: undefined }
  }

  /** Requests XML. The SDK's default is Apache Arrow, which needs a large library. */
  async #listPage(
    options: ContainerListBlobsOptions,
    maxPageSize: number,
    token?: string
  ): Promise<ListBlobsFlatSegmentResponse> {
    const pages = this.#azure.client
      .listBlobsFlat({ ...options, responseFormat: "Xml" })
      .byPage({ maxPageSize, ...(token === undefined ? {} : { continuationToken: token }) })
    const page = await this.#callSdk("list", "", () => pages.next())
    // The SDK parses any text, such as a proxy's HTML page, as an empty list.
    if (page.done === true || page.value.containerName === undefined) {
      throw cloudFault("Unavailable", "the response is not a list of blobs")
    }
    return page.value
  }

  #name(key: string): string {
    return `${this.#location.prefix}${key}`
  }

  /**
   * Runs an SDK call and converts its errors to CloudFault. An error that comes from neither the SDK nor the transport
   * is a bug, and is rethrown.
   */
  async #callSdk<A>(operation: ObjectOperation, key: string, call: () => Promise<A>): Promise<A> {
    try {
      return await call()
    } catch (error) {
      const failedKey = key === "" ? undefined : key
      if (error instanceof CloudFault) throw error
      if (error instanceof HttpFault) throw new CloudFault(classifyHttpFault(error), failedKey)
      const refused = refusalOf(error)
      if (refused === undefined) throw error
      if (refused.status === 401) this.#azure.token?.drop()
      const { account, container } = this.#location
      const refusal = { operation, account, container, credential: this.#azure.credential, ...refused }
      throw new CloudFault(classifyAzureError(refusal), failedKey)
    }
  }
}

/**
 * Extracts the details from the SDK's RestError, or from the RangeError that the SDK throws for an incomplete response.
 */
const refusalOf = (error: unknown): Pick<AzureErrorResponse, "status" | "code" | "clockSkewMs"> | undefined => {
  if (error instanceof RangeError) return { status: 0, code: "IncompleteResponse", clockSkewMs: undefined }
  if (!(error instanceof Error) || error.name !== "RestError") return undefined
  const { statusCode, code, response } = error as Error & {
    readonly statusCode?: number
    readonly code?: string
    readonly response?: { readonly headers: { readonly get: (name: string) => string | undefined } }
  }
  return {
    status: statusCode ?? 0,
    code: response?.headers.get("x-ms-error-code") ?? code ?? "",
    clockSkewMs: clockSkewOf(response?.headers.get("date"), Date.now())
  }
}

/**
 * Reads the stream into one buffer. The transport delivers the whole response as one piece, so normally nothing is
 * copied.
 */
const readStream = async (stream: NodeJS.ReadableStream | undefined): Promise<Buffer> => {
  const pieces: Array<Buffer> = []
  for await (const piece of stream ?? []) pieces.push(piece as Buffer)
  return pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces)
}
