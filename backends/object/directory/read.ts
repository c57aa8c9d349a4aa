/**
 * The head and list operations of a directory bucket.
 *
 * Invariant: an object is reported as missing only if the bucket itself exists. Otherwise, "no such file" from an
 * unmounted volume would be mistaken for a lost object. The bucket's marker is therefore checked whenever a file is
 * missing.
 */
import { readdir } from "node:fs/promises"
import { type ObjectHead } from "#core/ports/object-store.ts"
import { findKeyProblem, type ListRequest } from "#backends/object/request-check.ts"
import { type DirectoryBucket, requireBucket } from "./bucket.ts"
import { type DirectoryCall, stat } from "./call.ts"
import { DirectoryFault, isAbsence, unlessAbsent } from "./error.ts"

export const headFile = async (
  bucket: DirectoryBucket,
  key: string,
  call: DirectoryCall<ObjectHead>
): Promise<void> => {
  try {
    const status = await stat(`${bucket.directory}/${key}`)
    if (!status.isFile()) throw new DirectoryFault("NotFound", `${key} is not an object`)
    call.succeed({ key, objectBytes: status.size })
  } catch (error) {
    const cause = await settleAbsence(bucket, error)
    call.fail({ key, changing: false, cause })
  }
}

export const listFiles = async (
  bucket: DirectoryBucket,
  request: ListRequest,
  call: DirectoryCall<ReadonlyArray<ObjectHead>>
): Promise<void> => {
  try {
    const result = await walk(bucket, request, call)
    // An unmounted volume would look like an empty bucket.
    await requireBucket(bucket)
    call.succeed(result)
  } catch (cause) {
    call.fail({ key: request.prefix, changing: false, cause })
  }
}

const settleAbsence = async (bucket: DirectoryBucket, error: unknown): Promise<unknown> => {
  if (!isAbsence(error)) return error
  try {
    await requireBucket(bucket)
    return new DirectoryFault("NotFound", String(error))
  } catch (bucketError) {
    return bucketError
  }
}

/**
 * Walks the tree depth first, in key order. Directory names are sorted with a trailing "/", as they appear in keys.
 * Directories that cannot contain a matching key are not read.
 */
const walk = async (
  bucket: DirectoryBucket,
  request: ListRequest,
  call: DirectoryCall<ReadonlyArray<ObjectHead>>
): Promise<ReadonlyArray<ObjectHead>> => {
  const found: Array<ObjectHead> = []
  /** A stack of the paths that are still to be visited. A path that ends with "/" is a directory. */
  const left: Array<string> = [request.prefix.slice(0, request.prefix.lastIndexOf("/") + 1)]
  while (left.length > 0 && found.length < request.limit) {
    if (call.isAbandoned())
      throw new DirectoryFault("Unavailable", "the call was cancelled before the list was complete")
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
  return found
}

/** Returns the sorted names in a directory that may lead to matching keys. The names of subdirectories end with "/". */
const listNames = async (
  bucket: DirectoryBucket,
  directory: string,
  request: ListRequest
): Promise<ReadonlyArray<string>> => {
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
