/**
 * A decorator that gives an object store the timing of a regional bucket in a cloud. The time of a request does not
 * depend on its size. Every transfer starts with a call on the main thread, so the delays also apply to the transfers
 * that an adapter runs on other threads.
 */
import { Effect } from "effect"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { asRemoteCall } from "./remote-call.ts"

/** The time of a PUT within the bucket's region. */
export const EMULATED_PUT_MS = 100
/** The time of a GET within the bucket's region. Heads, lists and deletes take as long. */
export const EMULATED_GET_MS = 30

/** `oneWayMs` is the one-way delay to the bucket's region. */
export const delayedBucket = (inner: ObjectStore, oneWayMs: number): ObjectStore => {
  /** The store retains `buffers` only from the moment at which the delayed call starts. */
  const delayed = <A, E>(
    serverMs: number,
    call: Effect.Effect<A, E>,
    buffers: ReadonlyArray<Uint8Array> = []
  ): Effect.Effect<A, E> =>
    Effect.acquireUseRelease(
      Effect.sync(() => bufferPool.hold(buffers)),
      () => asRemoteCall(call, { oneWayMs, serverMs }),
      (release) => Effect.sync(release)
    )
  return {
    bucket: inner.bucket,
    get interruptFrees() {
      return inner.interruptFrees
    },
    put: (key, chunks) => delayed(EMULATED_PUT_MS, inner.put(key, chunks), chunks),
    replace: (key, chunks) => delayed(EMULATED_PUT_MS, inner.replace(key, chunks), chunks),
    get: (key, range, into) => delayed(EMULATED_GET_MS, inner.get(key, range, into), into === undefined ? [] : [into]),
    head: (key) => delayed(EMULATED_GET_MS, inner.head(key)),
    list: (options) => delayed(EMULATED_GET_MS, inner.list(options)),
    deleteMany: (keys) => delayed(EMULATED_GET_MS, inner.deleteMany(keys))
  }
}
