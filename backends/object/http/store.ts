/**
 * Adapts a cloud bucket to the `ObjectStore` interface. It validates requests, turns calls into effects, and lists one
 * key when the bucket is opened.
 */
import { Effect, type Scope } from "effect"
import {
  type ByteRange,
  type KeptOfDeleted,
  type ObjectBody,
  type ObjectBytes,
  type ObjectHead,
  type ObjectStore,
  ObjectStoreError,
  PROBE_KEY
} from "#core/ports/object-store.ts"
import { failureText } from "#backends/object/failure-text.ts"
import {
  checkingRequests,
  type ListRequest,
  type ObjectOperation,
  type PutMode
} from "#backends/object/request-check.ts"
import { type BucketCall, runCall } from "./call.ts"
import { CloudFault } from "./fault.ts"

/** The methods of a cloud bucket are called only with valid requests. They reject with CloudFault. */
export interface CloudBucket {
  /** The bucket's name in the topology. */
  readonly bucket: string
  /** The bucket's location, as shown in messages. */
  readonly place: string
  readonly put: (key: string, chunks: ObjectBody, mode: PutMode, call: BucketCall) => Promise<void>
  readonly get: (
    key: string,
    range: ByteRange | undefined,
    into: Buffer | undefined,
    call: BucketCall
  ) => Promise<ObjectBytes>
  readonly head: (key: string, call: BucketCall) => Promise<ObjectHead>
  readonly list: (request: ListRequest, call: BucketCall) => Promise<ReadonlyArray<ObjectHead>>
  readonly deleteMany: (keys: ReadonlyArray<string>, call: BucketCall) => Promise<void>
  readonly keptOfDeleted: (prefix: string, call: BucketCall) => Promise<KeptOfDeleted | undefined>
  /** Closes the connections and aborts the calls on them. */
  readonly close: () => void
}

/**
 * Returns the store once a list request to the bucket has succeeded. The wait can be interrupted. A failed attempt
 * leaves no finalizer in the scope, because an agent may retry many times in the same scope.
 */
export const openCloudStore = (
  open: Effect.Effect<CloudBucket>
): Effect.Effect<ObjectStore, ObjectStoreError, Scope.Scope> => {
  const close = (cloud: CloudBucket) => Effect.sync(() => cloud.close())
  const listed = Effect.tap(open, (cloud) =>
    makeStore(cloud)
      .list({ prefix: PROBE_KEY, limit: 1 })
      .pipe(Effect.onError(() => close(cloud)))
  )
  return Effect.map(Effect.acquireRelease(listed, close, { interruptible: true }), makeStore)
}

const makeStore = (cloud: CloudBucket): ObjectStore => {
  /** A rejection with anything other than a `CloudFault` is a defect. */
  const run = <A>(
    operation: ObjectOperation,
    key: string,
    work: (call: BucketCall) => Promise<A>,
    buffers: ReadonlyArray<Uint8Array> = []
  ): Effect.Effect<A, ObjectStoreError> =>
    runCall(buffers, work, (failed) =>
      failed instanceof CloudFault ? Effect.fail(toError(cloud, operation, key, failed)) : Effect.die(failed)
    )
  const put = (key: string, chunks: ObjectBody, mode: PutMode) =>
    run("put", key, (call) => cloud.put(key, chunks, mode, call), chunks)
  return checkingRequests({
    bucket: cloud.bucket,
    interruptFrees: true,
    put: (key, chunks) => put(key, chunks, "if-absent"),
    replace: (key, chunks) => put(key, chunks, "replacing"),
    get: (key, range, into) => run("get", key, (call) => cloud.get(key, range, into, call), into && [into]),
    head: (key) => run("head", key, (call) => cloud.head(key, call)),
    list: (request) => run("list", request.prefix, (call) => cloud.list(request, call)),
    deleteMany: (keys) => run("delete", keys[0] ?? "", (call) => cloud.deleteMany(keys, call)),
    keptOfDeleted: (prefix) => run("list", prefix, (call) => cloud.keptOfDeleted(prefix, call))
  })
}

/**
 * The `cause` of an error is always Meridian's own text and never an SDK error, because SDK errors contain requests
 * with signatures and tokens.
 */
const toError = (
  { bucket, place }: CloudBucket,
  operation: ObjectOperation,
  key: string,
  { failure, key: failedKey }: CloudFault
): ObjectStoreError => {
  const changes = operation === "put" || operation === "delete"
  return new ObjectStoreError({
    reason: failure.reason,
    outcome: changes ? failure.outcome : "definite",
    operation,
    bucket,
    key: failedKey ?? key,
    cause: new Error(failureText({ during: operation, place, what: failure.text, fix: failure.fix }))
  })
}
