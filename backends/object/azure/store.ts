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
import { type ContainerClient, type ContainerListBlobsOptions } from "@azure/storage-blob"
import { type ObjectStore, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type AzureLocation } from "#core/ports/store-location.ts"
import { type AzureAccess, type AzureEnvironment, azureAccess } from "./credentials.ts"
import { type AzureErrorResponse, classifyAzureError } from "./error.ts"
import { checksumPolicy, versionPolicy, describeTransfer, makeTransport, tokenPolicy, unreadBody } from "./transport.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import { resolveRange } from "#backends/object/bytes.ts"
import type { BucketCall } from "#backends/object/http/call.ts"
import { computeDigest } from "#backends/object/http/digest.ts"
import {
  type CloudBucket,
  findPrefixProblem,
  openCloudStore,
  partOf,
  wholeOf,
  refuseToOpen
} from "#backends/object/http/store.ts"
import { placeText } from "#backends/object/failure-text.ts"
import { HttpConnections, type HttpConnectionsOptions } from "#backends/object/http/connections.ts"
import { clockSkewOf, CloudFault, cloudFault, classifyHttpFault, HttpFault } from "#backends/object/http/fault.ts"
import { type ObjectOperation } from "#backends/object/request-check.ts"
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
    if (typeof access === "string") return refuseToOpen(bucket, access)
    const problem = findPrefixProblem(location.prefix)
    if (problem !== undefined) return refuseToOpen(bucket, problem)
    return openCloudStore(Effect.promise(() => openContainer(options, access)))
  })

/** The SDK is loaded only when a container is opened, because loading it costs time and memory. */
const openContainer = async (options: AzureStoreOptions, access: AzureAccess): Promise<CloudBucket> => {
  const { ContainerClient, newPipeline, StorageSharedKeyCredential, AnonymousCredential } =
    await import("@azure/storage-blob")
  const { credential, serviceUrl } = access
  const { account, container, prefix, endpoint } = options.location
  const times = { ...options, proxy: options.access?.proxy }
  const connections = new HttpConnections({ ...times, endpoint: serviceUrl })
  const token =
    credential.kind === "identity" ? new (await import("./token.ts")).AzureToken(credential.identity, times) : undefined
  const pipeline = newPipeline(
    // A SAS token needs no credential object, because it is part of the URL.
    credential.kind === "key" ? new StorageSharedKeyCredential(account, credential.key) : new AnonymousCredential(),
    { retryOptions: { maxTries: 1 }, httpClient: makeTransport(connections), keepAliveOptions: { enable: true } }
  )
  pipeline.factories.push(versionPolicy, checksumPolicy)
  if (token !== undefined) pipeline.factories.push(tokenPolicy(token))
  const url = `${serviceUrl.origin}${serviceUrl.pathname === "/" ? "" : serviceUrl.pathname}/${container}`
  const client = new ContainerClient(credential.kind === "sas" ? `${url}?${credential.token}` : url, pipeline)
  const callSdk: CallSdk = async (operation, key, call) => {
    try {
      return await call()
    } catch (error) {
      const failedKey = key === "" ? undefined : key
      if (error instanceof HttpFault) throw new CloudFault(classifyHttpFault(error), failedKey)
      const refused = refusalOf(error)
      if (refused === undefined) throw error
      if (refused.status === 401) token?.drop()
      const refusal = { operation, account, container, credential: credential.kind, ...refused }
      throw new CloudFault(classifyAzureError(refusal), failedKey)
    }
  }
  return {
    bucket: options.bucket,
    place: placeText(`az://${account}/${container}/${prefix}`, endpoint),
    ...blobCalls(options, client, callSdk),
    ...listCalls(prefix, client, callSdk),
    close: () => {
      token?.close()
      connections.close()
    }
  }
}

/**
 * Runs an SDK call and converts its errors to CloudFault. Any error that comes from neither the SDK nor the transport is
 * rethrown: it is either the CloudFault of a token request, or a bug.
 */
type CallSdk = <A>(operation: ObjectOperation, key: string, call: () => Promise<A>) => Promise<A>

const blobCalls = ({ location: { prefix }, access }: AzureStoreOptions, client: ContainerClient, callSdk: CallSdk) => {
  const readSize = async (operation: ObjectOperation, key: string, { signal }: BucketCall): Promise<number> => {
    const blob = client.getBlobClient(prefix + key)
    const { contentLength } = await callSdk(operation, key, () => blob.getProperties({ abortSignal: signal }))
    if (contentLength === undefined) throw cloudFault("Unavailable", "the response has no length")
    return contentLength
  }
  return {
    put: async (key, chunks, mode, call) => {
      const md5 = await computeDigest("md5", chunks, call)
      const blob = client.getBlockBlobClient(prefix + key)
      await callSdk("put", key, () =>
        blob.upload(unreadBody, bytesOf(chunks), {
          abortSignal: describeTransfer({ call, upload: { chunks, md5 } }),
          ...(access?.encryptionKey === undefined ? {} : { encryptionScope: access.encryptionKey }),
          ...(mode === "if-absent" ? { conditions: { ifNoneMatch: "*" } } : {})
        })
      )
    },
    get: async (key, range, into, call) => {
      const requested = range && "last" in range ? resolveRange(range, await readSize("get", key, call)) : range
      if (range !== undefined && requested === undefined) throw cloudFault("RangeNotSatisfiable", "the object is empty")
      const { offset, length } = requested ?? { offset: 0, length: undefined }
      // If the end of the range is not a safe integer, it is beyond the end of any object and is omitted.
      const count = length !== undefined && Number.isSafeInteger(offset + length) ? length : undefined
      const { bytes, contentRange } = await callSdk("get", key, async () => {
        const abortSignal = describeTransfer({ call, into })
        const response = await client
          .getBlobClient(prefix + key)
          .download(offset, count, { abortSignal, maxRetryRequests: 0 })
        return { bytes: await readStream(response.readableStreamBody), contentRange: response.contentRange }
      })
      return contentRange === undefined ? wholeOf(bytes, requested) : partOf(bytes, contentRange, requested)
    },
    head: async (key, call) => ({ key, objectBytes: await readSize("head", key, call) }),
    delete: (key, { signal }) =>
      callSdk("delete", key, () =>
        client.getBlobClient(prefix + key).delete({ abortSignal: signal, deleteSnapshots: "include" })
      )
  } satisfies Partial<CloudBucket>
}

const listCalls = (root: string, client: ContainerClient, callSdk: CallSdk) => {
  /** Requests XML. The SDK's default is Apache Arrow, which needs a large library. */
  const readPage = async (options: ContainerListBlobsOptions, maxPageSize: number, token?: string) => {
    const pages = client
      .listBlobsFlat({ ...options, responseFormat: "Xml" })
      .byPage({ maxPageSize, ...(token === undefined ? {} : { continuationToken: token }) })
    const page = await callSdk("list", "", () => pages.next())
    // The SDK parses any text, such as a proxy's HTML page, as an empty list.
    if (page.done === true || page.value.containerName === undefined) {
      throw cloudFault("Unavailable", "the response is not a list of blobs")
    }
    return page.value
  }
  return {
    listPage: async ({ prefix, from, limit, token }, { signal }) => {
      const start = from === undefined ? {} : { startFrom: root + from }
      const page = await readPage({ prefix: root + prefix, abortSignal: signal, ...start }, limit, token)
      const heads = page.segment.blobItems.map((blob) => ({
        key: blob.name.slice(root.length),
        objectBytes: blob.properties.contentLength ?? Number.NaN
      }))
      return { heads, token: page.continuationToken === "" ? undefined : page.continuationToken }
    },
    keptOfDeleted: async (prefix, { signal }) => {
      const options = { prefix: root + prefix, abortSignal: signal, includeDeleted: true, includeVersions: true }
      const blob = (await readPage(options, 1)).segment.blobItems[0]
      if (blob === undefined) return undefined
      return blob.deleted === true
        ? { as: "soft-deleted objects", days: blob.properties.remainingRetentionDays }
        : { as: "old versions", days: undefined }
    }
  } satisfies Partial<CloudBucket>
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
