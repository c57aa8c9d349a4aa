/**
 * Reads an object from a directory bucket with blocking calls: open, fstat, read and close. It runs on one of the
 * bucket's own threads (worker.ts), because dispatching each call to libuv's threads costs several times as much CPU as
 * the call itself.
 *
 * Invariant: an object is reported as missing only if the bucket itself exists (`requireBucketBlocking`).
 */
import { constants } from "node:fs"
import { limits } from "#core/model/limits.ts"
import { type DirectoryBucket, requireBucketBlocking } from "./bucket.ts"
import { blockingCalls } from "./call.ts"
import { DirectoryFault, isAbsence, invalidRequest } from "./error.ts"
import type { GetRequest } from "./messages.ts"
import { resolveRange } from "#backends/object/bytes.ts"

const { open, fstat, read, close } = blockingCalls

interface FileBytes {
  /** The requested range in a buffer of its own, or only its length if it was read into `into`. */
  readonly bytes: ArrayBuffer | number
  readonly objectBytes: number
}

/** Throws errors that error.ts can classify. */
export const getFile = (bucket: DirectoryBucket, { key, range, into }: GetRequest): FileBytes => {
  const descriptor = openObject(bucket, key)
  try {
    const status = fstat(descriptor)
    if (!status.isFile()) throw new DirectoryFault("NotFound", `${key} is not an object`)
    const part = resolveRange(range, status.size)
    if (part === undefined) {
      throw new DirectoryFault("RangeNotSatisfiable", `the object has ${status.size} bytes`)
    }
    if (part.length > limits.objectBytesMax) {
      throw invalidRequest(`one get returns at most ${limits.objectBytesMax} bytes: request a range`)
    }
    const fits = into !== undefined && part.length <= into.length
    // A new buffer does not come from Node's pool, because it is transferred as a whole.
    const target = fits ? into : Buffer.allocUnsafeSlow(part.length)
    readAll(descriptor, part, target)
    return { bytes: fits ? part.length : (target.buffer as ArrayBuffer), objectBytes: status.size }
  } finally {
    close(descriptor)
  }
}

/** Reads the part into the start of `target`. `readOnce` is a parameter so that tests can simulate short reads. */
export const readAll = (
  descriptor: number,
  part: { readonly offset: number; readonly length: number },
  target: Uint8Array,
  readOnce: ReadOnce = read
): void => {
  let at = 0
  while (at < part.length) {
    const bytesRead = readOnce(descriptor, target, at, part.length - at, part.offset + at)
    if (bytesRead === 0) {
      throw new DirectoryFault("Corrupt", `the file ended ${part.length - at} bytes before its reported size`)
    }
    at += bytesRead
  }
}

export type ReadOnce = (descriptor: number, into: Uint8Array, at: number, length: number, position: number) => number

const openObject = (bucket: DirectoryBucket, key: string): number => {
  try {
    return open(`${bucket.directory}/${key}`, constants.O_RDONLY, 0)
  } catch (error) {
    if (!isAbsence(error)) throw error
    requireBucketBlocking(bucket)
    throw new DirectoryFault("NotFound", String(error))
  }
}
