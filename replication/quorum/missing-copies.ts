/**
 * Records missing copies in the metadata store, so that repair can find them.
 *
 * Reporting a copy is synchronous and never fails. Reports wait in a bounded queue while the database is unavailable.
 * Reports that do not fit are counted and dropped. That loses no data: the `ackedBuckets` of the log entry show where
 * the segment certainly is, and a scrub finds the missing copies.
 */
import { Effect, Queue, Schedule, type Scope } from "effect"
import { limits } from "#core/model/limits.ts"
import { MetadataStore, type MissingCopy } from "#core/ports/metadata-store.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type QuorumCounters } from "./bucket-state.ts"
import { quorumLimits } from "./limits.ts"

export type ReportMissing = (copy: MissingCopy) => void

export const makeMissingCopies = Effect.fnUntraced(function* (
  counters: QuorumCounters
): Effect.fn.Return<ReportMissing, never, MetadataStore | Scope.Scope> {
  const store = yield* MetadataStore
  const queue = yield* Queue.dropping<MissingCopy>(limits.missingCopiesQueue)
  let isDropLogged = false
  const work = Effect.gen(function* () {
    const copies = yield* Queue.takeBetween(queue, 1, limits.missingCopiesPerBatch)
    yield* recordBatch(store, copies)
    counters.missingQueued -= copies.length
    if (counters.missingDropped === 0 || isDropLogged) return
    isDropLogged = true
    yield* logEvent("repair.queue_overflowed", { dropped: counters.missingDropped })
  })
  yield* startBackgroundTask({ work, pauseMs: 0 })
  return (copy) => {
    const bucket = counters.buckets[copy.bucket]
    if (bucket !== undefined) bucket.missingCopies++
    if (Queue.offerUnsafe(queue, copy)) counters.missingQueued++
    else counters.missingDropped++
  }
})

/**
 * Retries until the batch is recorded, unless the database is corrupt. Even permission and password errors are retried,
 * because an operator may fix them at any time, and no other agent knows about these copies.
 */
const recordBatch = (store: MetadataStore["Service"], copies: ReadonlyArray<MissingCopy>): Effect.Effect<void> => {
  const pauses = Schedule.min([Schedule.exponential("200 millis"), Schedule.spaced(quorumLimits.missingCopiesRetryMs)])
  return store.recordMissingCopies(copies).pipe(
    Effect.retry({ while: ({ reason }) => reason !== "Corrupt", schedule: Schedule.jittered(pauses) }),
    Effect.catch(({ message }) => logEvent("repair.recording_failed", { copies: copies.length, why: message }))
  )
}
