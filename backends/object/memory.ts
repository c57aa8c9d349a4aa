/**
 * The in-memory object store, for tests, the simulation, and agents that do not need to keep data.
 *
 * Invariant: this store enforces the contract of `ObjectStore` as strictly as the durable adapters do, so that code
 * that works with this store also works with those adapters. It copies bodies in and out, and it rejects a key that is
 * a directory of other keys. Each operation is one synchronous step without a promise or a clock, so a simulation stays
 * deterministic.
 */
import { Effect } from "effect"
import { definiteError, type ObjectStore, type ObjectStoreReason } from "#core/ports/object-store.ts"
import { directoriesOf } from "./key-directories.ts"
import { checkingRequests } from "./request-check.ts"
import { copyChunks, copyInto } from "#core/model/memory/copy-bytes.ts"
import { resolveRange, targetOf } from "./bytes.ts"

export const make = ({ bucket }: { readonly bucket: string }): ObjectStore => {
  const objects = new Map<string, Buffer>()
  /** The number of keys under each directory. */
  const directories = new Map<string, number>()

  const fail = (operation: "put" | "get" | "head", key: string, reason: ObjectStoreReason, why = `${reason}: ${key}`) =>
    Effect.fail(definiteError(reason, { operation, bucket, key }, why))

  const findDirectoryProblem = (key: string): string | undefined => {
    if (directories.has(key)) return `key "${key}" is a directory of other keys`
    const object = directoriesOf(key).find((directory) => objects.has(directory))
    return object === undefined ? undefined : `"${object}" is an object: it cannot be a directory of other keys`
  }

  return checkingRequests({
    bucket,
    write: (key, chunks, mode) =>
      Effect.suspend(() => {
        const problem = findDirectoryProblem(key)
        if (problem !== undefined) return fail("put", key, "InvalidRequest", problem)
        const isThere = objects.has(key)
        if (isThere && mode === "if-absent") return fail("put", key, "AlreadyExists")
        objects.set(key, copyChunks(chunks))
        if (isThere) return Effect.void
        for (const directory of directoriesOf(key)) directories.set(directory, (directories.get(directory) ?? 0) + 1)
        return Effect.void
      }),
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
    list: ({ prefix, after, limit }) =>
      Effect.sync(() => {
        const keys = [...objects.keys()].filter((key) => key.startsWith(prefix) && (after === undefined || key > after))
        // Keys are ASCII, so string order is the same as byte order.
        keys.sort()
        return keys.slice(0, limit).map((key) => ({ key, objectBytes: objects.get(key)!.length }))
      }),
    deleteMany: (keys) =>
      Effect.sync(() => {
        for (const key of keys) {
          if (!objects.delete(key)) continue
          for (const directory of directoriesOf(key)) leaveDirectory(directories, directory)
        }
      })
  })
}

const leaveDirectory = (directories: Map<string, number>, directory: string): void => {
  const left = directories.get(directory)! - 1
  if (left === 0) directories.delete(directory)
  else directories.set(directory, left)
}
