/**
 * The messages between the agent's thread and the database thread. They are plain data, and large buffers are
 * transferred instead of copied.
 */
import type { Operation } from "#backends/metadata/store-calls.ts"

/** The thread's `workerData`. */
export interface SqliteOptions {
  readonly file: string
  /**
   * Whether commits are synced to disk. If this is false, a crash of the machine may lose the last commits. A crash of
   * the process loses nothing, with or without `fsync`.
   */
  readonly fsync: boolean
  /** The identity of the file that an earlier thread had open. The thread refuses to open any other file. */
  readonly expected?: FileIdentity | undefined
}

/** Identifies the file that a path referred to at one point in time. */
export interface FileIdentity {
  readonly device: bigint
  readonly inode: bigint
}

export interface Request {
  readonly id: number
  readonly operation: Operation
  readonly args: ReadonlyArray<unknown>
}

/** A MetadataError without its operation, as plain data. */
export interface Failure {
  readonly reason: "Unavailable" | "StorageFull" | "Misconfigured" | "Corrupt"
  readonly outcome: "definite" | "indefinite"
  readonly message: string
  /** Set if the file was removed or replaced while it was open. Every later call fails in the same way. */
  readonly isFileLost?: true
}

export type Response =
  | { readonly id: number; readonly value: unknown }
  | { readonly id: number; readonly failure: Failure }

/** A message to the database thread: the requests from one tick of the agent's event loop, or the command to close. */
export type ToWorker = ReadonlyArray<Request> | "close"

/**
 * A message from the database thread. The first message reports whether the database was opened, and later messages
 * carry responses.
 */
export type FromWorker =
  | { readonly opened: true; readonly identity?: FileIdentity; readonly warnings?: ReadonlyArray<string> }
  | { readonly failed: Failure }
  | ReadonlyArray<Response>
