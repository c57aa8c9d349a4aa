/**
 * A decorator that records a span for each call to an object store. It does not change the results.
 *
 * Only a call for keys with `rootPrefix` can start a trace, because agents poll some of the other keys.
 */
import { type Effect } from "effect"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { noTracing, type SpanSpec, type Tracing } from "#core/telemetry/tracing.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"

type Attributes = SpanSpec["attributes"]

export const traced = (inner: ObjectStore, tracing: Tracing, rootPrefix: string): ObjectStore => {
  if (tracing === noTracing) return inner
  const { bucket } = inner
  const span = <A, E>(operation: string, key: string | undefined, call: Effect.Effect<A, E>, more?: Attributes) =>
    tracing.span(
      {
        name: `${operation} ${bucket}`,
        kind: "client",
        isRoot: key?.startsWith(rootPrefix) === true,
        attributes: () => ({ "meridian.bucket": bucket, ...more?.() })
      },
      call
    )
  const written = (key: string, chunks: ReadonlyArray<Uint8Array>) => () => ({
    "meridian.key": key,
    "meridian.bytes": bytesOf(chunks)
  })
  return {
    bucket,
    get interruptFrees() {
      return inner.interruptFrees
    },
    put: (key, chunks) => span("put", key, inner.put(key, chunks), written(key, chunks)),
    replace: (key, chunks) => span("replace", key, inner.replace(key, chunks), written(key, chunks)),
    get: (key, range, into) => span("get", key, inner.get(key, range, into), () => ({ "meridian.key": key })),
    head: (key) => span("head", key, inner.head(key), () => ({ "meridian.key": key })),
    list: (options) => span("list", options.prefix, inner.list(options)),
    deleteMany: (keys) => span("delete", keys[0], inner.deleteMany(keys))
  }
}
