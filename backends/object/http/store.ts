/**
 * The part that the Google and Azure adapters share. It adapts a cloud bucket to the `ObjectStore` interface: it validates
 * requests, turns calls into effects, and lists one key when the bucket is opened. It also builds lists and bulk deletes
 * from single requests, and checks that a response contains the range that was requested.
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
  PROBE_KEY,
  definiteError
} from "#core/ports/object-store.ts"
import { failureText } from "#backends/object/failure-text.ts"
import { checkingRequests, findKeyProblem, type ObjectOperation, type PutMode } from "#backends/object/request-check.ts"
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import { resolveRange } from "#backends/object/bytes.ts"
import { type BucketCall, runCall } from "./call.ts"
import { CloudFault, cloudFault } from "./fault.ts"

export interface PageQuery {
  readonly prefix: string
  /** The key at which the list starts, inclusive. */
  readonly from: string | undefined
  readonly limit: number
  readonly token: string | undefined
}

export interface ListPage {
  readonly heads: ReadonlyArray<ObjectHead>
  readonly token: string | undefined
}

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
  readonly listPage: (query: PageQuery, call: BucketCall) => Promise<ListPage>
  /** It may reject with `NotFound`. */
  readonly delete: (key: string, call: BucketCall) => Promise<unknown>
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

/** The failure to open a bucket whose location or credentials are malformed. */
export const refuseToOpen = (bucket: string, problem: string): Effect.Effect<never, ObjectStoreError> =>
  Effect.fail(definiteError("InvalidRequest", { operation: "list", bucket, key: "" }, problem))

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
  return checkingRequests({
    bucket: cloud.bucket,
    interruptFrees: true,
    write: (key, chunks, mode) => run("put", key, (call) => cloud.put(key, chunks, mode, call), chunks),
    get: (key, range, into) => run("get", key, (call) => cloud.get(key, range, into, call), into && [into]),
    head: (key) => run("head", key, (call) => cloud.head(key, call)),
    list: (request) => {
      const { prefix, after } = request
      const from = after === undefined ? undefined : successorOf(after)
      return run("list", prefix, (call) =>
        listPages(request, (token, limit) => cloud.listPage({ prefix, from, limit, token }, call))
      )
    },
    deleteMany: (keys) => run("delete", keys[0] ?? "", (call) => deleteEach(keys, (key) => cloud.delete(key, call))),
    keptOfDeleted: (prefix) => run("list", prefix, (call) => cloud.keptOfDeleted(prefix, call))
  })
}

/**
 * The `cause` of an error is always Meridian's own text and never an SDK error, because SDK errors contain requests
 * with signatures and tokens.
 */
const toError = ({ bucket, place }: CloudBucket, operation: ObjectOperation, key: string, fault: CloudFault) => {
  const { reason, text, fix } = fault.failure
  const outcome = operation === "put" || operation === "delete" ? fault.failure.outcome : "definite"
  const cause = new Error(failureText({ during: operation, place, what: text, fix }))
  return new ObjectStoreError({ reason, outcome, operation, bucket, key: fault.key ?? key, cause })
}

/**
 * Deletes all keys, with limited concurrency. After the first failure, no new deletes start, and that failure is thrown
 * when the running deletes have ended. Its outcome is `definite` only if it is certain that no key was deleted.
 */
const deleteEach = async (keys: ReadonlyArray<string>, deleteOne: (key: string) => Promise<unknown>): Promise<void> => {
  let next = 0
  let changing = false
  let failure: unknown
  const worker = async (): Promise<void> => {
    while (next < keys.length && failure === undefined) {
      try {
        await deleteOne(keys[next++]!)
        changing = true
      } catch (error) {
        if (error instanceof CloudFault && error.failure.reason === "NotFound") continue
        changing ||= error instanceof CloudFault && error.failure.outcome === "indefinite"
        failure ??= error
      }
    }
  }
  await Promise.all(Array.from({ length: Math.min(limits.cloudDeletesRunning, keys.length) }, worker))
  if (failure === undefined) return
  if (!changing || !(failure instanceof CloudFault)) throw failure
  throw new CloudFault({ ...failure.failure, outcome: "indefinite" }, failure.key)
}

/** Returns a message if a bucket's key prefix is invalid. */
export const findPrefixProblem = (prefix: string): string | undefined => {
  if (prefix === "") return undefined
  const problem = prefix.endsWith("/") ? findKeyProblem(prefix.slice(0, -1)) : 'it must end in "/"'
  return problem === undefined ? undefined : `prefix "${prefix}": ${problem}`
}

/**
 * Returns the smallest possible key after `name`. It is for stores that can start a list only at a name, not after it.
 * "-" is the smallest character that keys can contain (request-check.ts), so no key lies between `name` and the result.
 * A zero byte would also work, but XML does not allow it.
 */
const successorOf = (name: string): string => `${name}-`

/**
 * Reads pages of a list until it has enough keys. A page may be short, or even empty, although more keys follow. Names
 * that are not valid keys, such as other programs' objects and the folder markers of web consoles, are skipped. The
 * call fails if keys are out of order, because callers would then miss some keys. If the call reaches the page limit,
 * it fails instead of returning an incomplete list.
 */
export const listPages = async (
  request: { readonly after?: string; readonly limit: number },
  read: (token: string | undefined, pageMax: number) => Promise<ListPage>
): Promise<ReadonlyArray<ObjectHead>> => {
  const { after, limit } = request
  const heads: Array<ObjectHead> = []
  let token: string | undefined
  let last = after
  for (let pages = 0; pages < objectStoreLimits.cloudListPagesMax; pages++) {
    // If the first page was not enough, there may be many names that are not keys, so later pages have the maximum
    // size.
    const page = await read(token, pages === 0 ? limit : portLimits.listKeysMax)
    for (const head of page.heads) {
      if (findKeyProblem(head.key) !== undefined) continue
      if (heads.length === limit) return heads
      if (last !== undefined && head.key <= last) throw outOfOrder(last, head.key)
      if (!Number.isSafeInteger(head.objectBytes))
        throw cloudFault("Unavailable", `the list has no size for ${head.key}`)
      heads.push(head)
      last = head.key
    }
    token = page.token
    if (token === undefined || heads.length === limit) return heads
  }
  const text = `list: ${objectStoreLimits.cloudListPagesMax} pages held ${heads.length} of ${limit} keys, and more keys follow`
  throw cloudFault("Unavailable", text, {
    fix: "if other programs keep objects in this bucket, give Meridian its own prefix in the bucket's URL, or its own bucket"
  })
}

const outOfOrder = (last: string, key: string): CloudFault =>
  cloudFault("Corrupt", `the store lists ${key} after ${last}, not in byte order`, {
    fix: "use an account without hierarchical namespace"
  })

const PAST_END = "the range starts at or after the end"

/** Parses `Content-Range: bytes 5-9/10`. Returns undefined if the header is missing or malformed. */
const parseContentRange = (text: string | undefined) => {
  const [, offset, last, total] = /^bytes (\d{1,15})-(\d{1,15})\/(\d{1,15})$/.exec(text ?? "") ?? []
  if (offset === undefined || last === undefined || total === undefined) return undefined
  const range = { offset: Number(offset), end: Number(last) + 1, objectBytes: Number(total) }
  return range.offset < range.end && range.end <= range.objectBytes ? range : undefined
}

/** Handles a response with status 206. Throws CloudFault if it does not match the range. */
export const partOf = (body: Buffer, contentRange: string | undefined, range: ByteRange | undefined): ObjectBytes => {
  const total = /\/(\d{1,15})$/.exec(contentRange ?? "")?.[1]
  // For a range beyond the end, Azurite returns an empty part, such as `bytes 10-9/10`.
  if (body.length === 0 && total !== undefined && resolveRange(range, Number(total)) === undefined) {
    throw cloudFault("RangeNotSatisfiable", PAST_END)
  }
  const part = parseContentRange(contentRange)
  const requested = part === undefined || range === undefined ? undefined : resolveRange(range, part.objectBytes)
  if (part === undefined || requested?.offset !== part.offset || requested.offset + requested.length !== part.end) {
    throw cloudFault("Corrupt", `the response is for a different range (${contentRange ?? "no Content-Range"})`)
  }
  if (body.length !== requested.length)
    throw cloudFault("Corrupt", `the response has ${body.length} of ${requested.length} bytes`)
  return { bytes: body, objectBytes: part.objectBytes }
}

/**
 * Handles a response with status 200, which contains the whole object. Stores may also return 200 for a range request,
 * for example if the object is empty.
 */
export const wholeOf = (body: Buffer, range: ByteRange | undefined): ObjectBytes => {
  const part = resolveRange(range, body.length)
  if (part === undefined) throw cloudFault("RangeNotSatisfiable", PAST_END)
  if (part.length === body.length) return { bytes: body, objectBytes: body.length }
  return { bytes: copyChunks([body.subarray(part.offset, part.offset + part.length)]), objectBytes: body.length }
}
