/** Reads a byte range of an object into a pooled buffer (core/model/memory/buffer-pool.ts). */
import { Effect, Exit } from "effect"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { extraGetMs, within } from "./timeouts.ts"

/**
 * Returns the bytes, which the caller must release. They are shorter than the range if the object ends first. If the
 * read fails, times out or is interrupted, there is nothing to release. A large range gets more time than `timeoutMs`.
 */
export const getPooled = (
  bucket: Pick<Bucket, "name" | "store">,
  key: string,
  { offset, length }: { readonly offset: number; readonly length: number },
  timeoutMs: number
): Effect.Effect<Buffer, ObjectStoreError> =>
  Effect.suspend(() => {
    const pooled = bufferPool.allocate(length)
    const get = Effect.map(bucket.store.get(key, { offset, length }, pooled), ({ bytes }) => bytes)
    return Effect.onExit(within(bucket, key, "get", timeoutMs + extraGetMs(length), get), (exit) => {
      const isUsed = Exit.isSuccess(exit) && exit.value.buffer === pooled.buffer
      if (!isUsed) bufferPool.release(pooled)
      return Effect.void
    })
  })
