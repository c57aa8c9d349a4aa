/**
 * An object store in a bucket of S3, of a compatible store (MinIO, Ceph, …), or of S3 Express One Zone.
 *
 * - `put` sends `If-None-Match: *` and the CRC-32C of the body, which the store verifies first. `replace` has no
 *   condition.
 * - The SDK builds and signs the requests, but never touches an object's bytes (request-handler.ts).
 * - A call is aborted, and its connection closed, if it is interrupted or exceeds the timeout for its size
 *   (objectStoreLimits.storeCallMs). The store may still execute it.
 * - The number of connections limits the running calls. The queue of waiting calls has a limit too.
 * - This adapter never retries.
 */
import {
  DeleteObjectsCommand,
  PutObjectCommand,
  type PutObjectCommandInput,
  type S3ClientConfig,
  GetObjectCommand,
  type GetObjectCommandOutput
} from "@aws-sdk/client-s3"
import { Effect, type Scope } from "effect"
import { MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import {
  type ObjectBody,
  type ObjectStore,
  ObjectStoreError,
  PROBE_KEY,
  type ByteRange,
  type ObjectBytes,
  type ObjectHead
} from "#core/ports/object-store.ts"
import { type S3ExpressLocation, type S3Location } from "#core/ports/store-location.ts"
import { bytesOf, copyChunks } from "#core/model/memory/copy-bytes.ts"
import { type BucketCall, runCall } from "#backends/object/http/call.ts"
import { computeDigest } from "#backends/object/http/digest.ts"
import { checkingRequests, type ObjectOperation, type PutMode } from "#backends/object/request-check.ts"
import { connect, failureOf, type S3Connection, S3Fault } from "./client.ts"
import { type S3Failure, s3Message, classifyS3Failure } from "./error.ts"
import { DirectoryBucketLists } from "./express-list.ts"
import { listOrdered } from "./list.ts"
import { Upload, type Download, type SendOptions } from "./request-handler.ts"
import { PLAIN_ACCESS, type StoreAccess } from "#backends/object/store-access.ts"
import { Budget } from "#core/model/budget.ts"
import { rangeHeader, resolveRange, lengthOf } from "#backends/object/bytes.ts"

interface S3Options {
  /** The bucket's name in the topology, for errors and metrics. */
  readonly name: string
  readonly location: S3BucketLocation
  /** Credentials that replace the SDK's default chain in tests. */
  readonly credentials?: NonNullable<S3ClientConfig["credentials"]>
  readonly access?: StoreAccess
}

export type S3BucketLocation = S3Location | S3ExpressLocation

/**
 * Opens the bucket and tests it by reading a key, which does not have to exist. If the read fails, the error has the
 * reason and a suggested fix.
 */
export const make = (options: S3Options): Effect.Effect<ObjectStore, ObjectStoreError, Scope.Scope> =>
  // Opening is interruptible, because a bucket may not respond. A failed attempt leaves no finalizer in the scope.
  Effect.map(Effect.acquireRelease(openAndProbe(options), closeBucket, { interruptible: true }), makeStore)

const openAndProbe = (options: S3Options): Effect.Effect<S3Bucket, ObjectStoreError> =>
  Effect.suspend(() => {
    const bucket = openBucket(options)
    return makeStore(bucket)
      .head(PROBE_KEY)
      .pipe(
        Effect.catch((error) => (error.reason === "NotFound" ? Effect.void : Effect.fail(error))),
        Effect.as(bucket),
        Effect.onError(() => closeBucket(bucket))
      )
  })

const closeBucket = (bucket: S3Bucket): Effect.Effect<void> =>
  Effect.sync(() => {
    bucket.isClosed = true
    bucket.client.destroy()
  })

/** The default region for S3-compatible stores that are reached through a custom endpoint. */
const REGION_OF_ENDPOINTS = "us-east-1"

interface S3Bucket extends S3Connection {
  readonly name: string
  readonly encryptionKey: string | undefined
  readonly location: S3BucketLocation
  readonly region: string | undefined
  readonly limiter: Budget
  isClosed: boolean
  /**
   * Whether the bucket has versioning. The adapter learns this from the responses to puts, because querying the setting
   * would need another permission.
   */
  isVersioned: boolean
}

const openBucket = ({ name, location, credentials, access = PLAIN_ACCESS }: S3Options): S3Bucket => {
  const isExpress = location.kind === "s3-express"
  const { endpoint } = location
  const ofEnvironment = process.env["AWS_REGION"] ?? process.env["AWS_DEFAULT_REGION"]
  const region = location.region ?? (endpoint === undefined ? undefined : (ofEnvironment ?? REGION_OF_ENDPOINTS))
  const connection = connect({
    bucket: location.bucket,
    region,
    endpoint,
    // The AWS endpoint of a directory bucket does not need path-style URLs. A custom endpoint needs them, because it
    // has no separate host name for each bucket.
    pathStyle: isExpress ? endpoint !== undefined : location.pathStyle,
    dualStack: location.dualStack === true,
    isExpress,
    credentials,
    access
  })
  const { encryptionKey } = access
  const limiter = new Budget(limits.storeSocketsMax)
  return { ...connection, name, location, region, encryptionKey, limiter, isClosed: false, isVersioned: false }
}

const makeStore = (bucket: S3Bucket): ObjectStore => {
  const { client, location } = bucket
  const at = { client, bucket: location.bucket, prefix: location.prefix }
  const directories = location.kind === "s3-express" ? new DirectoryBucketLists(at) : undefined
  const listMs = directories === undefined ? objectStoreLimits.storeCallMs : objectStoreLimits.expressListMs
  return checkingRequests({
    bucket: bucket.name,
    interruptFrees: true,
    write: (key, chunks, mode) =>
      runLimited(bucket, { operation: "put", key, bytes: bytesOf(chunks), buffers: chunks }, (call) =>
        putObject(bucket, { key, chunks, mode }, call)
      ),
    get: (key, range, into) => {
      // The size of a whole object is not known in advance, but no object that is read whole is larger than a segment.
      const bytes = range === undefined ? limits.segmentBytesMax : lengthOf(range)
      return runLimited(bucket, { operation: "get", key, bytes, buffers: into && [into] }, (call) =>
        getObject(bucket, [key, range, into], call)
      )
    },
    head: (key) => runLimited(bucket, { operation: "head", key, bytes: 0 }, (call) => headObject(bucket, key, call)),
    list: (request) =>
      runLimited(bucket, { operation: "list", key: request.prefix, bytes: 0, baseTimeoutMs: listMs }, ({ signal }) =>
        directories === undefined ? listOrdered(at, request, signal) : directories.list(request, signal)
      ),
    deleteMany: (keys) =>
      keys.length === 0
        ? Effect.void
        : runLimited(bucket, { operation: "delete", key: keys[0]!, bytes: 0 }, ({ signal }) =>
            deleteObjects(bucket, keys, signal)
          ),
    keptOfDeleted: () => Effect.sync(() => (bucket.isVersioned ? { as: "old versions", days: undefined } : undefined))
  })
}

interface CallSummary {
  readonly operation: ObjectOperation
  readonly key: string
  /** The maximum number of bytes in the request or the response. */
  readonly bytes: number
  /** The buffers that the call reads or writes. */
  readonly buffers?: ReadonlyArray<Uint8Array> | undefined
  /**
   * The base timeout, which is longer for calls that send several requests. The default is
   * objectStoreLimits.storeCallMs.
   */
  readonly baseTimeoutMs?: number
}

/** Runs the work when a slot is free. The work is aborted if it times out or the caller gives up. */
const runLimited = <A>(
  bucket: S3Bucket,
  call: CallSummary,
  work: (call: BucketCall) => Promise<A>
): Effect.Effect<A, ObjectStoreError> => {
  const timeoutMs =
    (call.baseTimeoutMs ?? objectStoreLimits.storeCallMs) +
    Math.ceil(Math.min(call.bytes, limits.objectBytesMax) / MiB) * limits.storeCallMsPerMiB
  const fail = (error: unknown) => Effect.suspend(() => Effect.fail(toError(bucket, call, error)))
  return runCall(call.buffers ?? [], (running) => withSlot(bucket, running, work), fail).pipe(
    Effect.timeoutOrElse({
      duration: timeoutMs,
      orElse: () => fail(new S3Fault("TimedOut", `no response within ${timeoutMs} ms`))
    })
  )
}

const withSlot = async <A>(bucket: S3Bucket, call: BucketCall, work: (call: BucketCall) => Promise<A>): Promise<A> => {
  const { limiter } = bucket
  if (limiter.waiting >= objectStoreLimits.storeCallsWaiting) {
    throw new S3Fault("TooManyCalls", "too many calls are waiting for the bucket")
  }
  // If the call is aborted while it waits, nothing awaits this promise any more, so the promise need not settle.
  if (!limiter.tryReserve(1)) {
    await new Promise<void>((resolve) => call.signal.addEventListener("abort", limiter.reserve(1, resolve)))
  }
  try {
    if (bucket.isClosed) throw new S3Fault("StoreClosed", "the store was closed")
    return await work(call)
  } finally {
    limiter.release(1)
  }
}

const putObject = async (
  bucket: S3Bucket,
  { key, chunks, mode }: { readonly key: string; readonly chunks: ObjectBody; readonly mode: PutMode },
  call: BucketCall
): Promise<void> => {
  const { client, location } = bucket
  const crc32c = await computeDigest("crc32c", chunks, call)
  const response = await client.send(
    new PutObjectCommand({
      Bucket: location.bucket,
      Key: location.prefix + key,
      Body: new Upload(chunks, call) as unknown as Uint8Array,
      ContentLength: bytesOf(chunks),
      ChecksumCRC32C: crc32c,
      ...encryptionOf(bucket),
      ...(mode === "if-absent" ? { IfNoneMatch: "*" } : {})
    }),
    { abortSignal: call.signal }
  )
  // The version id is "null" if versioning has been suspended.
  bucket.isVersioned = response.VersionId !== undefined && response.VersionId !== "null"
  const kept = response.ChecksumCRC32C
  if (kept !== undefined && kept !== crc32c) {
    throw new S3Fault("ChecksumMismatch", `the sent data has CRC-32C ${crc32c}, but the store reports ${kept}`)
  }
}

/**
 * BucketKeyEnabled saves a KMS request for each object. It is sent only to AWS, because other stores do not support it.
 */
const encryptionOf = ({ encryptionKey, location }: S3Bucket): Partial<PutObjectCommandInput> =>
  encryptionKey === undefined
    ? {}
    : {
        ServerSideEncryption: "aws:kms",
        SSEKMSKeyId: encryptionKey,
        ...(location.endpoint === undefined ? { BucketKeyEnabled: true } : {})
      }

/**
 * Deletes the keys in one request. If some keys fail, the error names the first key that failed. The keys that did not
 * fail have been deleted.
 */
const deleteObjects = async (bucket: S3Bucket, keys: ReadonlyArray<string>, signal: AbortSignal): Promise<void> => {
  const { client, location } = bucket
  const response = await client.send(
    new DeleteObjectsCommand({
      Bucket: location.bucket,
      Delete: { Quiet: true, Objects: [...new Set(keys)].map((key) => ({ Key: location.prefix + key })) },
      ChecksumAlgorithm: "CRC32C"
    }),
    { abortSignal: signal }
  )
  const failed = response.Errors?.find(({ Code }) => Code !== "NoSuchKey")
  if (failed !== undefined) {
    const { Code = "InternalError", Message = "", Key = "" } = failed
    const message = `${Message} (${response.Errors!.length} of ${keys.length} keys)`
    throw new S3Fault(Code, message, Key.slice(location.prefix.length))
  }
}

/** The codes that show that a session has expired. The next call creates a new one. */
const SESSION_ENDED: ReadonlySet<string> = new Set(["ExpiredToken", "InvalidToken", "InvalidAccessKeyId"])

const toError = (bucket: S3Bucket, call: CallSummary, error: unknown): ObjectStoreError => {
  const failure = failureOf(error)
  const { operation } = call
  const { location, region, session } = bucket
  const { prefix, endpoint, kind } = location
  const place = { operation, bucket: location.bucket, prefix, region, endpoint, isExpress: kind === "s3-express" }
  const failedKey = error instanceof S3Fault ? error.key : undefined
  const shared = { operation, bucket: bucket.name, key: failedKey ?? call.key }
  if (session !== undefined && isSessionOver(failure)) {
    session.drop()
    const message = s3Message(failure, place, "none: the next call creates a new session")
    return new ObjectStoreError({ ...shared, reason: "Unavailable", outcome: "definite", cause: new Error(message) })
  }
  const { reason, outcome, fix } = classifyS3Failure(failure, place)
  const cause = new Error(s3Message(failure, place, fix))
  // If one key has failed, the call's other keys may have been deleted.
  return new ObjectStoreError({ ...shared, reason, outcome: failedKey === undefined ? outcome : "indefinite", cause })
}

const isSessionOver = ({ phase, code }: S3Failure): boolean => phase === "request" && SESSION_ENDED.has(code)

/**
 * Reads a whole object or a range.
 *
 * Every response is verified. The range and size that the store reports must match the request, and the number of bytes
 * must match both. A whole object must also match the CRC-32C that the store keeps with it. A connection that closes in
 * the middle of a body is a network error, not corruption.
 */
const getObject = async (
  { client, location }: S3Bucket,
  [key, range, into]: Parameters<ObjectStore["get"]>,
  call: BucketCall
): Promise<ObjectBytes> => {
  const options: SendOptions = { abortSignal: call.signal, download: { call, into } }
  const input = { Bucket: location.bucket, Key: location.prefix + key, ...(range && { Range: rangeHeader(range) }) }
  const response = await client.send(new GetObjectCommand(input), options)
  const { bytes } = response.Body as unknown as Download
  const named = CONTENT_RANGE.exec(response.ContentRange ?? "")
  if (named === null || range === undefined) return await verifyWhole(response, bytes, range, call)
  const [first, last, objectBytes] = [Number(named[1]), Number(named[2]), Number(named[3])]
  const part = resolveRange(range, objectBytes)
  if (part === undefined || first !== part.offset || last !== part.offset + part.length - 1) {
    throw new S3Fault("Truncated", `the store returned "${response.ContentRange}" for the range ${rangeHeader(range)}`)
  }
  if (bytes.length !== part.length) {
    throw new S3Fault("Truncated", `the store sent ${bytes.length} bytes instead of ${part.length}`)
  }
  return { bytes, objectBytes }
}

/**
 * Returns the size of the object in bytes.
 *
 * The size is read with a GET of one byte, not with HEAD. An object must be reported as missing only if its bucket
 * exists. A response to HEAD has no body, so a missing key, a missing bucket, a wrong region and a wrong secret would
 * all look the same. The GET has the same price as a HEAD and needs the same permission.
 */
const headObject = async (bucket: S3Bucket, key: string, call: BucketCall): Promise<ObjectHead> => {
  try {
    return { key, objectBytes: (await getObject(bucket, [key, { offset: 0, length: 1 }], call)).objectBytes }
  } catch (error) {
    const { code, status, phase } = failureOf(error)
    // Only an empty object has no first byte.
    if (phase === "request" && (code === "InvalidRange" || status === 416)) return { key, objectBytes: 0 }
    throw error
  }
}

const CONTENT_RANGE = /^bytes (\d+)-(\d+)\/(\d+)$/

/**
 * Verifies a response that contains the whole object. A store may also send such a response to a range request, if it does
 * not support ranges or if the range covers the whole object.
 */
const verifyWhole = async (
  response: GetObjectCommandOutput,
  bytes: Buffer,
  range: ByteRange | undefined,
  call: BucketCall
): Promise<ObjectBytes> => {
  const objectBytes = response.ContentLength
  if (objectBytes === undefined) throw new S3Fault("Truncated", "the store did not report the object's size")
  const part = resolveRange(range, objectBytes)
  if (part === undefined) throw new S3Fault("InvalidRange", `the object has ${objectBytes} bytes`)
  await verifyChecksum(response, bytes, call)
  if (part.length === objectBytes) return { bytes, objectBytes }
  return { bytes: copyChunks([bytes.subarray(part.offset, part.offset + part.length)]), objectBytes }
}

/**
 * Verifies the object's CRC-32C. A multipart object is skipped, because it has only a checksum of its parts' checksums.
 */
const verifyChecksum = async (response: GetObjectCommandOutput, bytes: Buffer, call: BucketCall): Promise<void> => {
  const kept = response.ChecksumCRC32C
  if (kept === undefined || response.ChecksumType === "COMPOSITE" || kept.includes("-")) return
  const found = await computeDigest("crc32c", [bytes], call)
  if (found !== kept)
    throw new S3Fault("ChecksumMismatch", `the received data has CRC-32C ${found}, but the store has ${kept}`)
}
