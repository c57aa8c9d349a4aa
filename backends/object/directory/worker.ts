/**
 * The script that a directory bucket's threads run. It executes puts and gets one at a time, with blocking system
 * calls.
 *
 * A directory that hangs blocks only its own thread. A thread has no state except the bucket's location, so a new
 * thread can take over whenever it crashes. The thread must not load Effect, so types are imported with `import type`.
 */
import { parentPort, workerData } from "node:worker_threads"
import { lowerPriority } from "#backends/threads/background-priority.ts"
import { assert } from "#core/model/assert.ts"
import {
  type GetRequest,
  type PutRequest,
  ResponseBatcher,
  type ThreadOptions,
  type ThreadRequest
} from "./messages.ts"
import type { DirectoryBucket } from "./bucket.ts"
import { fixOf, reasonOf, unavailable } from "./error.ts"
import { getFile } from "./get.ts"
import { putFile } from "./put.ts"

assert(parentPort !== null, "this script must run in a worker thread")
const port = parentPort
const options = workerData as ThreadOptions
if (options.priority === "background") lowerPriority()
const abandoned = new Int32Array(options.abandoned)
const bucket: DirectoryBucket = { ...options.bucket, durableDirectories: new Set(), isClosed: false }
const responses = new ResponseBatcher((held, transferred) => port.postMessage(held, [...transferred]))
/**
 * The queued requests. The queue's length is limited, because the agent has a fixed number of call slots and sends only
 * one request for each slot.
 */
const requests: Array<ThreadRequest> = []
let isRunning = false

const isAbandoned = (slot: number): boolean =>
  Atomics.load(abandoned, slot) !== 0 || Atomics.load(abandoned, abandoned.length - 1) !== 0

const addFailure = (id: number, changing: boolean, cause: unknown): void =>
  responses.add(
    { kind: "failed", id, changing, reason: reasonOf(cause), message: fixOf(cause) ?? String(cause) },
    performance.now()
  )

const get = (request: GetRequest): void => {
  const { id, slot } = request
  try {
    if (isAbandoned(slot)) throw unavailable("the call was cancelled before the object was opened")
    const { bytes, objectBytes } = getFile(bucket, request)
    responses.add({ kind: "got", id, bytes, objectBytes }, performance.now())
  } catch (error) {
    addFailure(id, false, error)
  }
}

/** The response is not held back, because a quorum write is waiting for it. */
const put = async (request: PutRequest): Promise<void> => {
  const { id, slot } = request
  await putFile(bucket, request, {
    isAbandoned: () => isAbandoned(slot),
    succeed: () => responses.add({ kind: "put", id }, performance.now()),
    fail: ({ changing, cause }) => addFailure(id, changing, cause)
  })
  responses.send()
}

const run = async (): Promise<void> => {
  for (let request = requests.shift(); request !== undefined; request = requests.shift()) {
    responses.sendIfDue(performance.now())
    if (request.kind === "get") get(request)
    else await put(request)
  }
  responses.send()
  isRunning = false
}

port.on("message", (more: ReadonlyArray<ThreadRequest>) => {
  requests.push(...more)
  if (isRunning) return
  isRunning = true
  void run()
})
port.postMessage([])
