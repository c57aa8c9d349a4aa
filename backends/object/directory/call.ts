/**
 * The system calls of a directory bucket, and the types that represent one call to the bucket.
 *
 * On the agent's main thread, all system calls are asynchronous and run on libuv's threads, because a directory that
 * hangs must not block the event loop. The bucket's own threads use blocking calls.
 */
import * as fs from "node:fs"
import { promisify } from "node:util"

export const stat = promisify(fs.stat)
export const unlink = promisify(fs.unlink)
export const rmdir = promisify(fs.rmdir)

/** The system calls that puts and gets use on the bucket's own threads (worker.ts). */
export const blockingCalls = {
  open: fs.openSync,
  read: fs.readSync,
  writev: fs.writevSync,
  fdatasync: fs.fdatasyncSync,
  link: fs.linkSync,
  rename: fs.renameSync,
  fstat: fs.fstatSync,
  stat: fs.statSync,
  close: fs.closeSync,
  unlink: fs.unlinkSync
}

/** Describes why a call failed. store.ts converts it to an `ObjectStoreError`. */
export interface CallFailure {
  readonly key: string
  /** True if the call had already issued a system call that may change what readers see (see error.ts). */
  readonly changing: boolean
  readonly cause: unknown
}

/**
 * A call in progress. The call completes once, as early as the contract of `ObjectStore` allows, and any cleanup
 * happens afterwards.
 */
export interface DirectoryCall<A> {
  /**
   * Returns true if the caller has given up or the store was closed. The call must then make no more visible changes.
   */
  readonly isAbandoned: () => boolean
  readonly succeed: (result: A) => void
  readonly fail: (failure: CallFailure) => void
}
