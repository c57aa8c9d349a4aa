/**
 * The messages between the agent's thread and a bucket's threads. They are plain data. Buffers in shared memory are
 * passed by reference, and other buffers are transferred. Both sides send batches, because waking the other thread
 * costs more than reading a whole cached file.
 */
import type { ByteRange, ObjectStoreReason } from "#core/ports/object-store.ts"
import type { WorkPriority } from "#core/ports/workers.ts"
import type { DirectoryBucket } from "./bucket.ts"
import type { PutMode } from "#backends/object/request-check.ts"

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

export interface PutRequest {
  readonly kind: "put"
  readonly id: number
  /** The call's index in `abandoned`. */
  readonly slot: number
  readonly key: string
  /** The agent does not change the body until the thread has responded. */
  readonly chunks: ReadonlyArray<Uint8Array>
  readonly mode: PutMode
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

export type ToThread = ReadonlyArray<PutRequest | GetRequest>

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

export type FromThread = ReadonlyArray<ThreadResponse>
