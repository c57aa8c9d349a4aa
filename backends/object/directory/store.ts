/**
 * An object store in a directory, with one directory per bucket and one file per object.
 *
 * Puts and gets run on the bucket's own threads (threads.ts). All other calls run on libuv's threads. Their number is
 * limited for each bucket, so that one hanging directory cannot block all of libuv's threads. A call can be interrupted
 * immediately: the current system call continues, and the remaining steps are skipped. An interrupted put may still
 * take effect if it had already started to link the file to its final name.
 */
import { type Scope, Effect } from "effect"
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import {
  definiteError,
  type ObjectStore,
  ObjectStoreError,
  type StoreCall,
  type ObjectHead
} from "#core/ports/object-store.ts"
import { WorkPriority } from "#core/ports/workers.ts"
import { type DirectoryBucket, type BucketOptions, openBucket, requireBucket } from "./bucket.ts"
import { type CallFailure, type DirectoryCall, rmdir, stat, unlink } from "./call.ts"
import { DirectoryFault, fixOf, isAbsence, outcomeOf, reasonOf, unlessAbsent, unavailable } from "./error.ts"
import { BUCKET_MARKER } from "./layout.ts"
import { BucketThreads, type BucketThreadsOptions } from "./threads.ts"
import {
  checkingRequests,
  type ObjectOperation,
  findKeyProblem,
  type ListRequest
} from "#backends/object/request-check.ts"
import { Budget } from "#core/model/budget.ts"
import { readdir } from "node:fs/promises"

/** Opens the bucket in the directory. `opening` controls whether the bucket may be created. */
export const make = ({
  workerUrl = new URL("./worker.ts", import.meta.url),
  ...options
}: DirectoryStoreOptions): Effect.Effect<ObjectStore, ObjectStoreError, Scope.Scope> =>
  // The bucket's threads start only with the first call, so an interrupted opening leaves nothing to release.
  Effect.tryPromise({
    try: () => openBucket(options),
    catch: (cause) =>
      toObjectStoreError({ operation: "head", bucket: options.bucket, key: BUCKET_MARKER, changing: false, cause })
  }).pipe(Effect.flatMap((bucket) => makeStore(bucket, workerUrl)))

interface DirectoryStoreOptions extends BucketOptions {
  /** The script that the bucket's threads run. The bundled program passes the URL of its bundled copy. */
  readonly workerUrl?: URL
}

const makeStore = Effect.fnUntraced(function* (bucket: DirectoryBucket, workerUrl: URL) {
  const makeLane = (options: Omit<BucketThreadsOptions, "bucket" | "workerUrl">): Required<Lane> => ({
    limiter: new Budget(options.callsMax),
    threads: new BucketThreads({ ...options, bucket, workerUrl })
  })
  const makePutLane = (priority: WorkPriority, threadsMax: number) =>
    makeLane({ work: "put", priority, callsMax: objectStoreLimits.directoryPutsRunning, threadsMax, behindMs: 0 })
  // Without a lane of its own, a producer's put would wait for the large objects of a merge or a repair.
  const puts = {
    foreground: makePutLane("foreground", bucket.fsync ? objectStoreLimits.directoryPutThreadsSyncing : 1),
    background: makePutLane("background", 1)
  }
  const gets = makeLane({
    work: "get",
    callsMax: objectStoreLimits.directoryGetsRunning,
    threadsMax: objectStoreLimits.directoryGetThreads,
    behindMs: objectStoreLimits.directoryGetsBehindMs
  })
  const others = { limiter: new Budget(directoryCallsRunning(process.env["UV_THREADPOOL_SIZE"])) }
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      bucket.isClosed = true
      for (const { threads } of [puts.foreground, puts.background, gets]) threads.close()
    })
  )
  const read = <A>(operation: ObjectOperation, key: string, work: (isAbandoned: () => boolean) => Promise<A>) =>
    runLimited<A>({ bucket, lane: others, operation, key }, (call) =>
      work(call.isAbandoned).then(call.succeed, (cause: unknown) => call.fail({ key, changing: false, cause }))
    )
  return checkingRequests({
    bucket: bucket.bucket,
    write: (key, chunks, mode) =>
      Effect.withFiber((fiber) => {
        const lane = puts[fiber.getRef(WorkPriority)]
        return runLimited<void>({ bucket, lane, operation: "put", key }, (call) =>
          lane.threads.put({ key, chunks, mode }, call)
        )
      }),
    get: (key, range, into) =>
      runLimited({ bucket, lane: gets, operation: "get", key }, (call) => gets.threads.get({ key, range, into }, call)),
    head: (key) => read("head", key, () => headFile(bucket, key)),
    list: (request) => read("list", request.prefix, (isAbandoned) => listFiles(bucket, request, isAbandoned)),
    deleteMany: (keys) =>
      runLimited({ bucket, lane: others, operation: "delete", key: keys[0] ?? "" }, (call) =>
        deleteFiles(bucket, keys, call)
      )
  })
})

/**
 * Returns the number of concurrent calls that one bucket may run on libuv's threads. It is a third of
 * UV_THREADPOOL_SIZE (4 by default), up to a fixed limit, so that one of three buckets still works if the other two
 * hang.
 */
export const directoryCallsRunning = (threadsSetting: string | undefined): number => {
  const threads = Number(threadsSetting ?? 4)
  if (!Number.isInteger(threads)) return 1
  return Math.max(1, Math.min(limits.directoryCallsRunning, Math.floor(threads / 3)))
}

/** The slots for one kind of call, and the threads that run those calls, unless libuv's threads do. */
interface Lane {
  /**
   * Limits the number of calls in progress. A directory that hangs, such as a dead network mount, blocks each thread
   * that touches it. To keep it from blocking all of libuv's threads, a call keeps its slot until its last system call
   * has returned, even if the caller gives up.
   */
  readonly limiter: Budget
  readonly threads?: BucketThreads
}

interface CallPlace extends Omit<StoreCall, "bucket"> {
  readonly bucket: DirectoryBucket
  readonly lane: Lane
}

/**
 * Runs the work when the limiter has a free slot. The slot is released when the work ends, which may be long after the
 * caller gave up.
 */
const runLimited = <A>(
  place: CallPlace,
  work: (call: DirectoryCall<A>) => Promise<void>
): Effect.Effect<A, ObjectStoreError> =>
  Effect.callback<A, ObjectStoreError>((resume) => {
    const { bucket, operation } = place
    const { limiter, threads } = place.lane
    let isGivenUp = false
    const call: DirectoryCall<A> = {
      isAbandoned: () => isGivenUp || bucket.isClosed,
      succeed: (result) => resume(Effect.succeed(result)),
      fail: (failure) => resume(Effect.fail(toObjectStoreError({ operation, bucket: bucket.bucket, ...failure })))
    }
    const begin = () => {
      if (bucket.isClosed) {
        resume(Effect.fail(refusal(place, "the store was closed")))
        return limiter.release(1)
      }
      void work(call)
        .catch((defect: unknown) => resume(Effect.die(defect)))
        .finally(() => limiter.release(1))
    }
    if (limiter.waiting >= objectStoreLimits.storeCallsWaiting)
      return resume(Effect.fail(refusal(place, "too many calls are waiting for the bucket")))
    const leaveQueue = limiter.reserve(1, begin)
    return Effect.sync(() => {
      isGivenUp = true
      leaveQueue()
      threads?.giveUp(call)
    })
  })

const refusal = ({ bucket, operation, key }: CallPlace, why: string): ObjectStoreError =>
  definiteError("Unavailable", { operation, bucket: bucket.bucket, key }, `${bucket.directory}: ${why}`)

export const toObjectStoreError = ({ changing, cause, ...call }: StoreCall & CallFailure): ObjectStoreError => {
  const [reason, fix] = [reasonOf(cause), fixOf(cause)]
  const explained = fix === undefined ? cause : new Error(fix, { cause })
  return new ObjectStoreError({ ...call, cause: explained, reason, outcome: outcomeOf(reason, changing) })
}

/**
 * Deletes the keys one at a time, and stops at the first error. Deletions are not synced to disk. If a file reappears
 * after a crash of the machine, it is an orphan that nothing refers to, and it is deleted again later.
 */
const deleteFiles = async (bucket: DirectoryBucket, keys: ReadonlyArray<string>, call: DirectoryCall<void>) => {
  let changing = false
  const directories = new Set<string>()
  for (const key of keys) {
    try {
      if (call.isAbandoned()) throw unavailable("the call was cancelled before all keys were deleted")
      await deleteFile(bucket, key, () => (changing = true))
      directories.add(key.slice(0, Math.max(0, key.lastIndexOf("/"))))
    } catch (cause) {
      return call.fail({ key, changing, cause })
    }
  }
  // The cleanup does not affect the result of the call.
  for (const directory of directories) await removeEmpty(bucket, directory).catch(() => {})
  call.succeed()
}

const deleteFile = async (bucket: DirectoryBucket, key: string, onChanging: () => void): Promise<void> => {
  const path = `${bucket.directory}/${key}`
  try {
    await unlink(path)
    onChanging()
  } catch (error) {
    if (isAbsence(error)) return await requireBucket(bucket)
    // A directory is not an object, so there is nothing to delete for this key. Linux reports EISDIR, and macOS EPERM.
    const isRefused = reasonOf(error) !== "Unavailable"
    if (isRefused && (await stat(path).catch(() => undefined))?.isDirectory() === true) return
    if (!isRefused) onChanging()
    throw error
  }
}

/**
 * Removes the directory and its parents until rmdir fails on one that is not empty. A put recreates any directory that
 * it needs.
 */
const removeEmpty = async (bucket: DirectoryBucket, directory: string): Promise<void> => {
  for (let path = directory; path !== ""; path = path.slice(0, Math.max(0, path.lastIndexOf("/")))) {
    await rmdir(`${bucket.directory}/${path}`)
  }
}

/**
 * Invariant: `headFile` and `listFiles` report an object as missing only if the bucket itself exists. Otherwise, "no
 * such file" from an unmounted volume would be mistaken for a lost object. The bucket's marker is therefore checked
 * whenever a file is missing.
 */
const headFile = async (bucket: DirectoryBucket, key: string): Promise<ObjectHead> => {
  const status = await stat(`${bucket.directory}/${key}`).catch(async (error: unknown) => {
    if (!isAbsence(error)) throw error
    await requireBucket(bucket)
    throw new DirectoryFault("NotFound", String(error))
  })
  if (!status.isFile()) throw new DirectoryFault("NotFound", `${key} is not an object`)
  return { key, objectBytes: status.size }
}

/**
 * Walks the tree depth first, in key order. Directory names are sorted with a trailing "/", as they appear in keys.
 * Directories that cannot contain a matching key are not read.
 */
const listFiles = async (bucket: DirectoryBucket, request: ListRequest, isAbandoned: () => boolean) => {
  const found: Array<ObjectHead> = []
  /** A stack of the paths that are still to be visited. A path that ends with "/" is a directory. */
  const left: Array<string> = [request.prefix.slice(0, request.prefix.lastIndexOf("/") + 1)]
  while (left.length > 0 && found.length < request.limit) {
    if (isAbandoned()) throw unavailable("the call was cancelled before the list was complete")
    const next = left.pop()!
    if (next === "" || next.endsWith("/")) {
      const names = await listNames(bucket, next, request)
      for (let index = names.length - 1; index >= 0; index--) left.push(next + names[index]!)
      continue
    }
    if (findKeyProblem(next) !== undefined) continue
    // The file may have been deleted in the meantime.
    const status = await unlessAbsent(stat(`${bucket.directory}/${next}`))
    if (status !== undefined) found.push({ key: next, objectBytes: status.size })
  }
  // An unmounted volume would look like an empty bucket.
  await requireBucket(bucket)
  return found
}

/** Returns the sorted names in a directory that may lead to matching keys. The names of subdirectories end with "/". */
const listNames = async (bucket: DirectoryBucket, directory: string, request: ListRequest): Promise<Array<string>> => {
  if (directory !== "" && findKeyProblem(directory.slice(0, -1)) !== undefined) return []
  const names: Array<string> = []
  for (const entry of (await unlessAbsent(readdir(`${bucket.directory}/${directory}`, { withFileTypes: true }))) ??
    []) {
    const { name } = entry
    if (entry.isDirectory()) {
      if (mayHold(`${directory}${name}/`, request)) names.push(`${name}/`)
    } else if (entry.isFile() && isWanted(directory + name, request)) names.push(name)
  }
  return names.sort()
}

const isWanted = (key: string, { prefix, after }: ListRequest): boolean =>
  key.startsWith(prefix) && (after === undefined || key > after)

/** `directory` must end with "/". */
const mayHold = (directory: string, { prefix, after }: ListRequest): boolean => {
  if (!directory.startsWith(prefix) && !prefix.startsWith(directory)) return false
  return after === undefined || directory > after || after.startsWith(directory)
}
