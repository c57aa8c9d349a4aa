/**
 * Removes the records of inline topics from the database, however few entries follow them. The records are in log rows,
 * and in the checkpoints that were written before their pack. Both normally stay for thousands of further entries.
 *
 * `logLimits.inlineRowsKeptMs` after this job has seen such a row, it does the following:
 *
 * 1. It appends an entry that advances the log's time. The log state then forgets the row's commits, so it no longer
 *    needs the row for the result of a retry.
 * 2. It writes a checkpoint, appends another entry, and writes a second checkpoint. All older checkpoints are deleted.
 * 3. The trimmer deletes the rows up to the one that the job saw.
 *
 * Invariant: this job only lifts the limit `logLimits.logRowsKept`. All other rules of trimming apply (log-trimmer.ts).
 * It stores no progress, so a new sequencer repeats the steps once.
 */
import { Effect } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type Checkpointer } from "./checkpointer.ts"
import { type LogTrimmer } from "./log-trimmer.ts"

interface InlineRowExpiryParts {
  readonly state: () => MutableLogState
  readonly noteTime: Effect.Effect<unknown, CommitLogError>
  readonly checkpointer: Checkpointer
  readonly trimmer: LogTrimmer
}

/** Returns the job's step. It must not run concurrently with the checkpointer's own step. */
export const makeInlineRowExpiry = (
  parts: InlineRowExpiryParts
): Effect.Effect<void, MetadataError | CommitLogError> => {
  let expiredSeq = 0
  let seen: { readonly seq: number; readonly atMs: number } | undefined
  return Effect.gen(function* () {
    const seq = parts.state().unpacked.lastRecordsSeq
    if (seq <= expiredSeq) return
    const nowMs = yield* monotonicMs
    seen ??= { seq, atMs: nowMs }
    if (nowMs - seen.atMs < logLimits.inlineRowsKeptMs) return
    if (yield* expireThrough(parts, seen.seq)) expiredSeq = seen.seq
    seen = undefined
  })
}

/** Returns false if the rows are still needed, or if a checkpoint is not valid. */
const expireThrough = Effect.fnUntraced(function* (parts: InlineRowExpiryParts, seq: number) {
  const { state, noteTime, checkpointer, trimmer } = parts
  if (state().unpacked.firstSeq <= seq || state().unpacked.deferred.size > 0) return false
  yield* noteTime
  if ((state().segments.oldestSeq() ?? Infinity) <= seq) return false
  trimmer.expire(seq)
  if (!(yield* checkpointer.checkpointNow)) return false
  yield* noteTime
  return yield* checkpointer.checkpointNow
})
