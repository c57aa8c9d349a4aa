/** Connects an effect of the `ObjectStore` interface with the promise-based code of the S3, Google and Azure adapters. */
import { Effect } from "effect"
import { bufferPool, isShared } from "#core/model/memory/buffer-pool.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import type { ObjectStoreError } from "#core/ports/object-store.ts"
import { WorkPriority } from "#core/ports/workers.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import type { ThreadPool } from "#backends/threads/thread-pool.ts"
import { Threads } from "#backends/threads/threads.ts"

/** What a call inherits from the calling fiber. A call without `threads` does all its work on the main thread. */
export interface BucketCall {
  /** The signal is aborted when the fiber is interrupted. */
  readonly signal: AbortSignal
  readonly threads?: ThreadPool | undefined
  readonly priority?: WorkPriority
}

/**
 * Runs the work as an effect, and retains the buffers until the effect has ended. An interrupted caller does not wait
 * for the work, so work that uses the buffers across an `await` must hold its own references.
 */
export const runCall = <A>(
  buffers: ReadonlyArray<Uint8Array>,
  work: (call: BucketCall) => Promise<A>,
  onRejection: (error: unknown) => Effect.Effect<never, ObjectStoreError>
): Effect.Effect<A, ObjectStoreError> =>
  Effect.withFiber((fiber) =>
    Effect.callback<A, ObjectStoreError>((resume) => {
      const controller = new AbortController()
      const release = bufferPool.hold(buffers)
      const end = (result: Effect.Effect<A, ObjectStoreError>): void => {
        release()
        resume(result)
      }
      work({ signal: controller.signal, threads: fiber.getRef(Threads), priority: fiber.getRef(WorkPriority) }).then(
        (result) => end(Effect.succeed(result)),
        (error: unknown) => end(onRejection(error))
      )
      return Effect.sync(() => {
        controller.abort()
        release()
      })
    })
  )

/** Returns whether the pooled buffers are large enough for a worker thread, and are the bulk of the given buffers. */
export const isWorthAThread = (buffers: ReadonlyArray<Uint8Array>): boolean => {
  const pooledBytes = bytesOf(buffers.filter(isShared))
  return (
    pooledBytes >= objectStoreLimits.threadBytesMin &&
    bytesOf(buffers) - pooledBytes < objectStoreLimits.threadCopyBytesMax
  )
}
