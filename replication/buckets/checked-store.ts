/**
 * An object store that decides for each call whether to allow or refuse it. It guards buckets that are not open yet,
 * or that have the wrong identity. A refused call has no effect.
 */
import { Effect } from "effect"
import { definiteError, type ObjectStore, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type OrProblem } from "#core/model/problem.ts"

type Operation = ObjectStoreError["operation"]

/** `storeFor` returns the store that handles the call, or the reason for refusing it. */
export const checkedStore = (
  bucket: string,
  interruptFrees: () => boolean | undefined,
  storeFor: (operation: Operation) => OrProblem<ObjectStore>
): ObjectStore => {
  const call = <A>(
    operation: Operation,
    key: string,
    run: (store: ObjectStore) => Effect.Effect<A, ObjectStoreError>
  ): Effect.Effect<A, ObjectStoreError> =>
    Effect.suspend(() => {
      const store = storeFor(operation)
      if (typeof store !== "string") return run(store)
      return Effect.fail(definiteError("Unavailable", { operation, bucket, key }, store))
    })
  return {
    bucket,
    get interruptFrees() {
      return interruptFrees()
    },
    put: (key, chunks) => call("put", key, (store) => store.put(key, chunks)),
    replace: (key, chunks) => call("put", key, (store) => store.replace(key, chunks)),
    get: (key, range, into) => call("get", key, (store) => store.get(key, range, into)),
    head: (key) => call("head", key, (store) => store.head(key)),
    list: (options) => call("list", options.prefix, (store) => store.list(options)),
    deleteMany: (keys) => call("delete", keys[0] ?? "", (store) => store.deleteMany(keys))
  }
}
