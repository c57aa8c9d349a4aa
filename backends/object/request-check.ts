/**
 * Validates requests before an object store acts on them. Every adapter is wrapped in `checkingRequests`.
 *
 * Each check returns a message that names the field and its valid values, and the message becomes the `cause` of an
 * InvalidRequest error. Keys are checked strictly because a directory bucket uses them as paths. A valid key cannot
 * refer to a file outside the bucket.
 */
import { Effect } from "effect"
import {
  type ByteRange,
  definiteError,
  type ObjectStore,
  type ObjectStoreError,
  type ObjectBody
} from "#core/ports/object-store.ts"
import { limits } from "#core/model/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import { BUCKET_MARKER, TEMPORARY_DIRECTORY } from "./directory/layout.ts"

export type ObjectOperation = ObjectStoreError["operation"]

/**
 * What a put does if the object exists. `ObjectStore.put` uses `if-absent`, and `ObjectStore.replace` uses `replacing`.
 */
export type PutMode = "if-absent" | "replacing"

const KEY_PART_PATTERN = /^[A-Za-z0-9._=-]{1,255}$/
const PREFIX_PATTERN = /^[A-Za-z0-9._=/-]*$/

export type ListRequest = Parameters<ObjectStore["list"]>[0]

/** An adapter implements `put` and `replace` with one function. */
interface ObjectAdapter extends Omit<ObjectStore, "put" | "replace"> {
  readonly write: (key: string, chunks: ObjectBody, mode: PutMode) => Effect.Effect<void, ObjectStoreError>
}

export const checkingRequests = ({ write, ...store }: ObjectAdapter): ObjectStore => {
  const { bucket } = store
  const refusal = (operation: ObjectOperation, key: string, problem: string | undefined) =>
    problem === undefined
      ? undefined
      : Effect.fail(definiteError("InvalidRequest", { operation, bucket, key }, problem))
  const writer = (mode: PutMode) => (key: string, chunks: ObjectBody) =>
    Effect.suspend(() => refusal("put", key, findPutProblem(key, chunks)) ?? write(key, chunks, mode))
  return {
    ...store,
    put: writer("if-absent"),
    replace: writer("replacing"),
    get: (key, range, into) =>
      Effect.suspend(() => refusal("get", key, findGetProblem(key, range)) ?? store.get(key, range, into)),
    head: (key) => Effect.suspend(() => refusal("head", key, findKeyProblem(key)) ?? store.head(key)),
    list: (request) =>
      Effect.suspend(() => refusal("list", request.prefix, findListProblem(request)) ?? store.list(request)),
    deleteMany: (keys) =>
      Effect.suspend(() => refusal("delete", keys[0] ?? "", findDeleteProblem(keys)) ?? store.deleteMany(keys))
  }
}

/** Returns a message if the key is malformed, and undefined if it is valid. */
export const findKeyProblem = (key: string): string | undefined => {
  if (key.length === 0 || key.length > limits.objectKeyBytesMax) {
    return `key must have 1 to ${limits.objectKeyBytesMax} bytes, has ${key.length}`
  }
  const parts = key.split("/")
  for (const part of parts) {
    if (!KEY_PART_PATTERN.test(part))
      return `each part of the key must match ${KEY_PART_PATTERN.source}, "${part}" does not`
    if (part === "." || part === "..") return `no part of the key may be "${part}"`
  }
  if (parts[0] === TEMPORARY_DIRECTORY || parts[0] === BUCKET_MARKER) return `key must not begin with "${parts[0]}"`
  return undefined
}

const findPutProblem = (key: string, chunks: ReadonlyArray<Uint8Array>): string | undefined => {
  const bytes = bytesOf(chunks)
  const problem = findKeyProblem(key)
  if (problem !== undefined || bytes <= limits.objectBytesMax) return problem
  return `body must have at most ${limits.objectBytesMax} bytes, has ${bytes}`
}

const findGetProblem = (key: string, range: ByteRange | undefined): string | undefined =>
  findKeyProblem(key) ?? (range === undefined ? undefined : findRangeProblem(range))

const findListProblem = ({ prefix, after, limit }: ListRequest): string | undefined => {
  if (prefix.length > limits.objectKeyBytesMax || !PREFIX_PATTERN.test(prefix)) {
    return `prefix must be the beginning of a key, "${prefix}" is not`
  }
  if (after !== undefined && (after.length > limits.objectKeyBytesMax || !PREFIX_PATTERN.test(after))) {
    return `after must have a key's characters and length, "${after}" does not`
  }
  if (!Number.isInteger(limit) || limit < 1 || limit > portLimits.listKeysMax) {
    return `limit must be 1 to ${portLimits.listKeysMax}, is ${limit}`
  }
  return undefined
}

const findDeleteProblem = (keys: ReadonlyArray<string>): string | undefined => {
  if (keys.length > portLimits.deleteKeysMax)
    return `at most ${portLimits.deleteKeysMax} keys at once, got ${keys.length}`
  return keys.map(findKeyProblem).find((problem) => problem !== undefined)
}

const findRangeProblem = (range: ByteRange): string | undefined => {
  if ("last" in range) {
    return isCount(range.last, 1) ? undefined : `range.last must be a whole number >= 1, is ${range.last}`
  }
  if (!isCount(range.offset, 0)) return `range.offset must be a whole number >= 0, is ${range.offset}`
  if (!isCount(range.length, 1)) return `range.length must be a whole number >= 1, is ${range.length}`
  return undefined
}

const isCount = (value: number, min: number): boolean => Number.isSafeInteger(value) && value >= min
