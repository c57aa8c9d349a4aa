/**
 * A decorator that counts the requests to an object store. It does not change their results.
 *
 * The counters are plain numbers that are read when metrics are collected. An interrupted call counts as neither a
 * success nor an error, because its outcome is unknown.
 */
import { Effect, Exit } from "effect"
import {
  type ObjectStore,
  type ObjectStoreCounters,
  type ObjectStoreError,
  ObjectStoreReason,
  type OperationCounters
} from "#core/ports/object-store.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"

interface InstrumentedObjectStore {
  readonly store: ObjectStore
  readonly counters: ObjectStoreCounters
}

/**
 * Returns the number of failed or interrupted calls, by reason. A missing key is a normal result and is not counted.
 */
export const failuresOf = ({ errors, interrupted }: OperationCounters): Readonly<Record<string, number>> => {
  const { NotFound: _, ...failures } = errors
  return { ...failures, Interrupted: interrupted }
}

export const make = (inner: ObjectStore): InstrumentedObjectStore => {
  const counters: ObjectStoreCounters = {
    bucket: inner.bucket,
    put: emptyCounters(),
    get: emptyCounters(),
    head: emptyCounters(),
    list: emptyCounters(),
    delete: emptyCounters()
  }
  const store: ObjectStore = {
    bucket: inner.bucket,
    get interruptFrees() {
      return inner.interruptFrees
    },
    put: (key, chunks) => counted(counters.put, inner.put(key, chunks), () => bytesOf(chunks)),
    // A replace is counted as a put, because it has the same price.
    replace: (key, chunks) => counted(counters.put, inner.replace(key, chunks), () => bytesOf(chunks)),
    get: (key, range, into) => counted(counters.get, inner.get(key, range, into), ({ bytes }) => bytes.length),
    head: (key) => counted(counters.head, inner.head(key), () => 0),
    list: (options) => counted(counters.list, inner.list(options), () => 0),
    deleteMany: (keys) => counted(counters.delete, inner.deleteMany(keys), () => 0)
  }
  return { store, counters }
}

const counted = <A>(
  into: OperationCounters,
  call: Effect.Effect<A, ObjectStoreError>,
  bytesIn: (result: A) => number
): Effect.Effect<A, ObjectStoreError> =>
  Effect.suspend(() => {
    into.requests++
    return Effect.onExit(call, (exit) =>
      Effect.sync(() => {
        const error = Exit.findErrorOption(exit)
        if (Exit.isSuccess(exit)) into.bytes += bytesIn(exit.value)
        else if (error._tag === "Some") into.errors[error.value.reason]++
        else into.interrupted++
      })
    )
  })

const emptyCounters = (): OperationCounters => {
  const errors = Object.fromEntries(ObjectStoreReason.literals.map((reason) => [reason, 0]))
  return { requests: 0, interrupted: 0, errors: errors as OperationCounters["errors"], bytes: 0 }
}
