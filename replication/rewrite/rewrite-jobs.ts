/** What merging and compaction need to give work to worker threads (core/ports/workers.ts). */
import { Effect, type Scope, Semaphore } from "effect"
import { bufferPool, POOLED_BYTES_MIN } from "#core/model/memory/buffer-pool.ts"
import { type WorkerLost } from "#core/ports/workers.ts"
import { RewriteFailed } from "./rewrite-kind.ts"

/**
 * Allocates a pooled buffer for jobs to write to, until the scope closes. Even a tiny target is pooled, because a job
 * with one ordinary target runs on the main thread.
 */
export const allocateTarget = (bytes: number): Effect.Effect<Buffer, never, Scope.Scope> =>
  Effect.acquireRelease(
    Effect.sync(() => bufferPool.allocate(Math.max(bytes, POOLED_BYTES_MIN)).subarray(0, bytes)),
    (target) => Effect.sync(() => bufferPool.release(target))
  )

/** The loss of a thread is not the plan's fault, so the plan is retried. The retry allocates new targets. */
export const failureOfLoss = ({ message }: WorkerLost): RewriteFailed =>
  new RewriteFailed({ reason: "unavailable", message })

/**
 * Returns an effect that lets one fiber continue in each turn of the event loop. Concurrent fibers run it before work
 * that may occupy the main thread, so that a client waits for only one of them.
 */
export const makeTurns = (): Effect.Effect<void> => Semaphore.makeUnsafe(1).withPermit(Effect.yieldNow)
