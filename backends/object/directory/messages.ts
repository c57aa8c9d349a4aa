/**
 * The messages between the agent's thread and a bucket's threads. They are plain data. Buffers in shared memory are
 * passed by reference, and other buffers are transferred. Both sides send batches, because waking the other thread
 * costs more than reading a whole cached file.
 */
import type { ByteRange, ObjectStoreReason } from "#core/ports/object-store.ts"
import type { WorkPriority } from "#core/ports/workers.ts"
import type { DirectoryBucket } from "./bucket.ts"
import type { PutMode } from "#backends/object/request-check.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"

/** The thread's `workerData`. */
export interface ThreadOptions {
  readonly bucket: Pick<DirectoryBucket, "bucket" | "directory" | "fsync" | "owner">
  /**
   * One flag for each call in progress, which is 1 if the caller has given up. An extra flag at the end is 1 if the
   * store was closed.
   */
  readonly abandoned: SharedArrayBuffer
  readonly priority: WorkPriority
}

export interface DirectoryPut {
  readonly key: string
  /** The agent does not change the body until the thread has responded. */
  readonly chunks: ReadonlyArray<Uint8Array>
  readonly mode: PutMode
}

export interface PutRequest extends DirectoryPut {
  readonly kind: "put"
  readonly id: number
  /** The call's index in `abandoned`. */
  readonly slot: number
}

export interface GetRequest {
  readonly kind: "get"
  readonly id: number
  readonly slot: number
  readonly key: string
  readonly range: ByteRange | undefined
  /** A buffer in shared memory. The thread reads into it if the bytes fit. */
  readonly into: Uint8Array | undefined
}

export type ThreadRequest = PutRequest | GetRequest

/** Each call gets one response, when the thread has finished with the call and its buffers. */
export type ThreadResponse =
  | { readonly kind: "put"; readonly id: number }
  | {
      readonly kind: "got"
      readonly id: number
      /** The bytes that were read, or only their number if they are in `into`. */
      readonly bytes: ArrayBuffer | number
      readonly objectBytes: number
    }
  | {
      readonly kind: "failed"
      readonly id: number
      readonly changing: boolean
      readonly reason: ObjectStoreReason
      readonly message: string
    }

/** The first message is empty, and reports that the thread has loaded its script. */
export type FromThread = ReadonlyArray<ThreadResponse>

/**
 * Each message may wake the agent, so a thread holds responses back while it has more work. It limits both the number
 * of held responses and their delay. The thread checks these limits before it starts each call. So if a call hangs, the
 * only responses that are stuck behind it are those that became ready just before it started.
 */
export class ResponseBatcher {
  readonly #send: (responses: FromThread, transferred: ReadonlyArray<ArrayBuffer>) => void
  #responses: Array<ThreadResponse> = []
  #transferred: Array<ArrayBuffer> = []
  #heldSinceMs = 0

  constructor(send: (responses: FromThread, transferred: ReadonlyArray<ArrayBuffer>) => void) {
    this.#send = send
  }

  add(response: ThreadResponse, nowMs: number): void {
    if (this.#responses.length === 0) this.#heldSinceMs = nowMs
    this.#responses.push(response)
    if (response.kind === "got" && typeof response.bytes !== "number") this.#transferred.push(response.bytes)
  }

  /** Must be called before anything that may block. */
  sendIfDue(nowMs: number): void {
    const isDue =
      this.#responses.length >= objectStoreLimits.directoryResponsesHeld ||
      nowMs - this.#heldSinceMs >= objectStoreLimits.directoryResponsesHeldMs
    if (isDue) this.send()
  }

  send(): void {
    if (this.#responses.length === 0) return
    const responses = this.#responses
    const transferred = this.#transferred
    this.#responses = []
    this.#transferred = []
    this.#send(responses, transferred)
  }
}
