/**
 * The in-memory object store, for tests, the simulation, and agents that do not need to keep data.
 *
 * Invariant: this store enforces the contract of `ObjectStore` as strictly as the durable adapters do, so that code
 * that works with this store also works with those adapters. It copies bodies in and out, and it rejects a key that is
 * a directory of other keys. Each operation is one synchronous step without a promise or a clock, so a simulation stays
 * deterministic.
 */
import { Effect } from "effect"
import { definiteError, type ObjectHead, type ObjectStore, type ObjectStoreReason } from "#core/ports/object-store.ts"
import { directoriesOf } from "./key-directories.ts"
import { checkingRequests, type ListRequest, type PutMode } from "./request-check.ts"
import { copyChunks, copyInto } from "#core/model/memory/copy-bytes.ts"
import { resolveRange, targetOf } from "./bytes.ts"

export const make = ({ bucket }: { readonly bucket: string }): ObjectStore => {
  const objects = new Map<string, Buffer>()
  /** The number of keys under each directory. */
  const directories = new Map<string, number>()

  const fail = (operation: "put" | "get" | "head", key: string, reason: ObjectStoreReason, why = `${reason}: ${key}`) =>
    Effect.fail(definiteError(reason, { operation, bucket, key }, why))

  const put = (key: string, chunks: ReadonlyArray<Uint8Array>, mode: PutMode) =>
    Effect.suspend(() => {
      const problem = findDirectoryProblem(key, objects, directories)
      if (problem !== undefined) return fail("put", key, "InvalidRequest", problem)
      const isThere = objects.has(key)
      if (isThere && mode === "if-absent") return fail("put", key, "AlreadyExists")
      objects.set(key, copyChunks(chunks))
      if (isThere) return Effect.void
      for (const directory of directoriesOf(key)) directories.set(directory, (directories.get(directory) ?? 0) + 1)
      return Effect.void
    })

  return checkingRequests({
    bucket,
    put: (key, chunks) => put(key, chunks, "if-absent"),
    replace: (key, chunks) => put(key, chunks, "replacing"),
    get: (key, range, into) =>
      Effect.suspend(() => {
        const body = objects.get(key)
        if (body === undefined) return fail("get", key, "NotFound")
        const part = resolveRange(range, body.length)
        if (part === undefined) return fail("get", key, "RangeNotSatisfiable")
        const bytes = targetOf(into, part.length)
        copyInto(bytes, 0, body.subarray(part.offset, part.offset + part.length))
        return Effect.succeed({ bytes, objectBytes: body.length })
      }),
    head: (key) =>
      Effect.suspend(() => {
        const body = objects.get(key)
        return body === undefined ? fail("head", key, "NotFound") : Effect.succeed({ key, objectBytes: body.length })
      }),
    list: (request) => Effect.sync(() => listObjects(objects, request)),
    deleteMany: (keys) =>
      Effect.sync(() => {
        for (const key of keys) {
          if (!objects.delete(key)) continue
          for (const directory of directoriesOf(key)) leaveDirectory(directories, directory)
        }
      })
  })
}

const listObjects = (
  objects: ReadonlyMap<string, Buffer>,
  { prefix, after, limit }: ListRequest
): ReadonlyArray<ObjectHead> => {
  const keys = [...objects.keys()].filter((key) => key.startsWith(prefix) && (after === undefined || key > after))
  // Keys are ASCII, so string order is the same as byte order.
  keys.sort()
  return keys.slice(0, limit).map((key) => ({ key, objectBytes: objects.get(key)!.length }))
}

const leaveDirectory = (directories: Map<string, number>, directory: string): void => {
  const left = directories.get(directory)! - 1
  if (left === 0) directories.delete(directory)
  else directories.set(directory, left)
}

const findDirectoryProblem = (
  key: string,
  objects: ReadonlyMap<string, Buffer>,
  directories: ReadonlyMap<string, number>
): string | undefined => {
  if (directories.has(key)) return `key "${key}" is a directory of other keys`
  const object = directoriesOf(key).find((directory) => objects.has(directory))
  return object === undefined ? undefined : `"${object}" is an object: it cannot be a directory of other keys`
}
