/**
 * The agent's side of a bucket's threads (worker.ts). Puts and gets have separate pools of threads, so that neither
 * waits for the other.
 *
 * A pool starts with its first call, and grows while its threads cannot keep up. If a thread crashes, its gets fail and
 * the outcome of its puts is unknown. A later call starts a new thread after a pause. A thread that hangs still holds
 * its calls and their bodies, even after the callers have timed out. If all put threads hang, new puts are therefore
 * rejected, so that their bodies do not accumulate.
 *
 * Invariant: the pooled buffers of a call are retained until its thread has responded or exited, even if the caller
 * gives up earlier. A slow system call therefore never reads or writes memory that has been reused.
 */
import { bufferPool, isShared } from "#core/model/memory/buffer-pool.ts"
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import type { ByteRange, ObjectBytes } from "#core/ports/object-store.ts"
import type { WorkPriority } from "#core/ports/workers.ts"
import { type SupervisedThread, Supervisor } from "#backends/threads/supervisor.ts"
import { type DirectoryBucket } from "./bucket.ts"
import { type DirectoryCall } from "./call.ts"
import { DirectoryFault, unavailable } from "./error.ts"
import {
  type FromThread,
  type ThreadResponse,
  type ThreadOptions,
  type ThreadRequest,
  type DirectoryPut
} from "./messages.ts"

export interface BucketThreadsOptions {
  readonly bucket: DirectoryBucket
  readonly workerUrl: URL
  readonly work: "put" | "get"
  /** The default is "foreground". */
  readonly priority?: WorkPriority
  /** The maximum number of calls that the threads have received and not yet finished. */
  readonly callsMax: number
  readonly threadsMax: number
  /**
   * A thread is "behind" if its oldest pending call is this old. If all threads are behind, the pool starts another
   * thread.
   */
  readonly behindMs: number
}

interface DirectoryGet {
  readonly key: string
  readonly range?: ByteRange | undefined
  readonly into?: Buffer | undefined
}

/** A call that has been handed to a thread. */
interface PendingCall {
  readonly request: ThreadRequest
  readonly requestedAtMs: number
  readonly call: DirectoryCall<void> | DirectoryCall<ObjectBytes>
  readonly left: () => void
}

export class BucketThreads {
  readonly #options: BucketThreadsOptions
  readonly #threadOptions: ThreadOptions
  readonly #abandoned: Int32Array
  readonly #freeSlots: Array<number>
  readonly #slots = new Map<object, number>()
  readonly #threads: Array<BucketThread> = []
  readonly #supervisor: Supervisor
  #nextId = 0

  constructor(options: BucketThreadsOptions) {
    const { bucket, directory, fsync, owner } = options.bucket
    const restartMs = objectStoreLimits.directoryThreadRestartMs
    this.#options = options
    this.#supervisor = new Supervisor({ firstMs: restartMs, maxMs: restartMs })
    this.#abandoned = new Int32Array(new SharedArrayBuffer(4 * (options.callsMax + 1)))
    this.#freeSlots = Array.from({ length: options.callsMax }, (_, slot) => slot)
    this.#threadOptions = {
      bucket: { bucket, directory, fsync, owner },
      abandoned: this.#abandoned.buffer as SharedArrayBuffer,
      priority: options.priority ?? "foreground"
    }
  }

  /**
   * Resolves when the thread has finished with the call, which may be long after the call completed or was abandoned.
   */
  put({ key, chunks, mode }: DirectoryPut, call: DirectoryCall<void>): Promise<void> {
    return this.#run(key, call, (id, slot) => ({ kind: "put", id, slot, key, chunks: lendChunks(chunks), mode }))
  }

  /** Resolves when the thread has finished with the call. */
  get({ key, range, into }: DirectoryGet, call: DirectoryCall<ObjectBytes>): Promise<void> {
    return this.#run(key, call, (id, slot) => {
      const shared = into !== undefined && isShared(into) ? into : undefined
      if (shared !== undefined) bufferPool.retain(shared)
      return { kind: "get", id, slot, key, range, into: shared }
    })
  }

  /**
   * Marks the call as abandoned. An abandoned put must not make its object visible if it has not done so yet. An
   * abandoned get may be skipped.
   */
  giveUp(call: object): void {
    const slot = this.#slots.get(call)
    if (slot !== undefined) Atomics.store(this.#abandoned, slot, 1)
  }

  /**
   * After this call, no more objects become visible. Idle threads exit, but a thread that hangs may keep running
   * (running-threads.ts).
   */
  close(): void {
    Atomics.store(this.#abandoned, this.#abandoned.length - 1, 1)
    for (const thread of this.#threads) thread.end()
  }

  /** `prepare` returns a request that has one reference to each of its buffers. */
  #run(key: string, call: PendingCall["call"], prepare: (id: number, slot: number) => ThreadRequest): Promise<void> {
    return new Promise((left) => {
      const thread = this.#freeSlots.length === 0 ? undefined : this.#pickThread()
      if (thread === undefined) {
        const why = this.#threads.length === 0 ? "thread has exited" : "threads are blocked"
        call.fail({ key, changing: false, cause: unavailable(`the bucket's ${this.#options.work} ${why}`) })
        return left()
      }
      // The slot is taken afterwards, because `prepare` throws if the caller has released a buffer too early.
      const request = prepare(this.#nextId++, this.#freeSlots.at(-1)!)
      const slot = this.#freeSlots.pop()!
      Atomics.store(this.#abandoned, slot, 0)
      this.#slots.set(call, slot)
      const leave = (): void => {
        this.#slots.delete(call)
        this.#freeSlots.push(slot)
        for (const buffer of buffersOf(request)) bufferPool.release(buffer)
        left()
      }
      return thread.run({ request, requestedAtMs: performance.now(), call, left: leave })
    })
  }

  /**
   * Returns the least busy thread, preferring threads that are not behind (see `behindMs`). Returns undefined if there
   * is no thread, or if the call is a put and all threads hang.
   */
  #pickThread(): BucketThread | undefined {
    const { behindMs, threadsMax, work } = this.#options
    const nowMs = performance.now()
    let best: BucketThread | undefined
    let isBestBehind = true
    for (const thread of this.#threads) {
      if (work === "put" && thread.isBehind(nowMs - limits.putStuckMs)) continue
      const isBehind = thread.isBehind(nowMs - behindMs)
      const isBetter = isBehind === isBestBehind ? thread.pendingCount < (best?.pendingCount ?? Infinity) : isBestBehind
      if (!isBetter) continue
      best = thread
      isBestBehind = isBehind
    }
    const mayStart = this.#threads.length < threadsMax && !this.#supervisor.isPaused
    return isBestBehind && mayStart ? (this.#start() ?? best) : best
  }

  #start(): BucketThread | undefined {
    try {
      const onExit = (): void => void this.#threads.splice(this.#threads.indexOf(thread), 1)
      const thread = new BucketThread(this.#supervisor, this.#options, this.#threadOptions, onExit)
      this.#threads.push(thread)
      return thread
    } catch {
      // The system is out of threads or memory. The existing threads keep working.
      return undefined
    }
  }
}

class BucketThread {
  readonly #thread: SupervisedThread<ThreadRequest>
  readonly #pending = new Map<number, PendingCall>()
  #loadedAtMs = Infinity
  #isEnding = false

  constructor(
    supervisor: Supervisor,
    { work, workerUrl }: BucketThreadsOptions,
    workerData: ThreadOptions,
    onExit: () => void
  ) {
    const title = `${work} thread of bucket ${workerData.bucket.bucket} (${workerData.bucket.directory})`
    this.#thread = supervisor.start(
      { url: workerUrl, title, name: `meridian-${work}`, workerData, resourceLimits: HEAP_LIMITS },
      {
        onMessage: (responses: FromThread) => this.#receive(responses),
        onExit: (loss) => {
          onExit()
          this.#failAll(unavailable(`the bucket's ${work} thread failed: ${loss ?? "the store was closed"}`))
        }
      }
    )
    this.#thread.worker.once("message", () => (this.#loadedAtMs = performance.now()))
  }

  get pendingCount(): number {
    return this.#pending.size
  }

  /**
   * Returns whether a call that the thread could have started by `sinceMs` is still pending. Returns false while the
   * thread is starting or loading its script.
   */
  isBehind(sinceMs: number): boolean {
    if (this.#loadedAtMs > sinceMs) return false
    for (const { requestedAtMs } of this.#pending.values()) return requestedAtMs <= sinceMs
    return false
  }

  run(pending: PendingCall): void {
    const { request } = pending
    this.#pending.set(request.id, pending)
    // The only ordinary buffers in a request are the copies that `lendChunks` has made.
    const copies = buffersOf(request).filter((buffer) => !isShared(buffer))
    const transfer = copies.map(({ buffer }) => buffer as ArrayBuffer)
    this.#thread.outbox.add(request, transfer)
  }

  end(): void {
    this.#isEnding = true
    this.#endIfIdle()
  }

  /**
   * Handles a batch of responses. The slots of finished calls are released before the callers get their results,
   * because a caller may send its next call immediately.
   */
  #receive(responses: FromThread): void {
    const calls = responses.map(({ id }) => {
      const call = this.#pending.get(id)
      this.#pending.delete(id)
      call?.left()
      return call
    })
    for (const [index, call] of calls.entries()) if (call !== undefined) completeCall(call, responses[index]!)
    this.#endIfIdle()
  }

  #endIfIdle(): void {
    if (this.#isEnding && this.#pending.size === 0) this.#thread.stop()
  }

  #failAll(cause: DirectoryFault): void {
    for (const { request, call, left } of this.#pending.values()) {
      call.fail({ key: request.key, changing: request.kind === "put", cause })
      left()
    }
    this.#pending.clear()
  }
}

/**
 * The heap limits of a thread. A thread normally needs only about 5 MiB of heap, but the limit is set higher. The bytes
 * that a thread reads are outside its heap, yet the heap limit determines how many of those bytes trigger a garbage
 * collection. With a limit of 16 MiB, a garbage collection would run after every two reads of 4 MiB.
 */
const HEAP_LIMITS = { maxOldGenerationSizeMb: 64, maxYoungGenerationSizeMb: 4 }

/**
 * Returns the body in a form that can be passed to a thread, with one reference to each chunk. Chunks in shared memory
 * are not copied. Adjacent ordinary chunks are joined in one buffer, which is pooled unless they are small.
 */
const lendChunks = (chunks: ReadonlyArray<Uint8Array>): ReadonlyArray<Uint8Array> => {
  const lent: Array<Uint8Array> = []
  const ordinary: Array<Uint8Array> = []
  const joinOrdinary = (): void => {
    if (ordinary.length > 0) lent.push(copyChunks(ordinary.splice(0), (bytes) => bufferPool.allocate(bytes)))
  }
  for (const chunk of chunks) {
    if (isShared(chunk)) {
      bufferPool.retain(chunk)
      joinOrdinary()
      lent.push(chunk)
    } else if (chunk.length > 0) ordinary.push(chunk)
  }
  joinOrdinary()
  return lent
}

const buffersOf = (request: ThreadRequest): ReadonlyArray<Uint8Array> => {
  if (request.kind === "put") return request.chunks
  return request.into === undefined ? [] : [request.into]
}

const completeCall = ({ request, call }: PendingCall, response: ThreadResponse): void => {
  if (response.kind === "failed") {
    const { changing, reason, message } = response
    call.fail({ key: request.key, changing, cause: new DirectoryFault(reason, message) })
  } else if (response.kind === "put") (call as DirectoryCall<void>).succeed()
  else {
    const { bytes: read, objectBytes } = response
    const bytes = typeof read === "number" ? (buffersOf(request)[0] as Buffer).subarray(0, read) : Buffer.from(read)
    ;(call as DirectoryCall<ObjectBytes>).succeed({ bytes, objectBytes })
  }
}
