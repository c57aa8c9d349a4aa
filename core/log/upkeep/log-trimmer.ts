/**
 * Deletes the oldest rows of the log, after checkpoints have made them redundant.
 *
 * Invariant: trimming spares the rows after the older checkpoint (checkpointer.ts) and the newest
 * `logLimits.logRowsKept` rows, unless they have expired (`makeInlineRowExpiry`). It also spares the entries of all
 * segments whose ids are in the log state, because those entries hold the results for retried commits, and the
 * newest rows that let readers tell trimmed rows from a hole (tail/row-chain.ts).
 */
import { Effect } from "effect"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { UNTRIMMED_ROWS } from "#core/log/tail/row-chain.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type Checkpointer } from "./checkpointer.ts"
import { type UpkeepParts } from "./window.ts"

/**
 * The pause after each call, as a share of its duration. A call lasts until a standby has its WAL, so a slow link or
 * database slows the trims down, and the appends that waited behind one call complete before the next.
 */
const PAUSE_SHARE = 0.25

interface LogTrimmerParts extends UpkeepParts {
  readonly options: { readonly keepRows: number; readonly homeRegion: string }
}

export class LogTrimmer {
  private readonly parts: LogTrimmerParts
  /** The rows up to `dueSeq` may be deleted, and the rows up to `trimmedSeq` have been deleted. */
  private dueSeq = 0
  private trimmedSeq = 0
  private expiredSeq = 0

  constructor(parts: LogTrimmerParts) {
    this.parts = parts
  }

  /** Schedules the deletion of the rows up to a checkpoint, except those that are still needed. */
  allow(checkpointSeq: number): void {
    const state = this.parts.state()
    const { seq, segments } = state
    const neededSeq = segments.oldestSeq() ?? seq
    const unwantedSeq = Math.max(seq - this.parts.options.keepRows, this.expiredSeq)
    this.dueSeq = Math.min(checkpointSeq, neededSeq - 1, unwantedSeq, seq - UNTRIMMED_ROWS)
  }

  /** From the next checkpoint on, the rows up to this seq are not kept for lagging agents. */
  expire(seq: number): void {
    this.expiredSeq = seq
  }

  readonly trimIfDue: Effect.Effect<void, MetadataError> = Effect.gen({ self: this }, function* () {
    const { shard, store } = this.parts
    const through = this.dueSeq
    if (through <= this.trimmedSeq) return
    yield* this.noteTrim(through)
    for (;;) {
      const startedAtMs = yield* monotonicMs
      if ((yield* store.trim({ shard, through })) === 0) break
      yield* Effect.sleep(PAUSE_SHARE * ((yield* monotonicMs) - startedAtMs))
    }
    this.trimmedSeq = through
    yield* logEvent("log.trimmed", { shard, through })
  })

  /** Records the trim in the `shards` table before anything is deleted. */
  private noteTrim(trimmedSeq: number): Effect.Effect<void, MetadataError> {
    const { shard, store, state, options } = this.parts
    const { epoch, holder } = state()
    if (holder === undefined) return Effect.void
    const note = { shard, epoch, holder: holder.name, holderRegion: holder.region }
    return store.noteShard({ ...note, homeRegion: options.homeRegion, trimmedSeq })
  }
}

interface InlineRowExpiryParts {
  readonly state: () => MutableLogState
  readonly noteTime: Effect.Effect<unknown, CommitLogError>
  readonly checkpointer: Checkpointer
  readonly trimmer: LogTrimmer
}

/**
 * Removes the records of inline topics from the database, however few entries follow them. The records are in log rows,
 * and in the checkpoints that were written before their pack. Both normally stay for thousands of further entries.
 *
 * `logLimits.inlineRowsKeptMs` after this job has seen such a row, it does the following:
 *
 * 1. It appends an entry that advances the log's time. The log state then forgets the row's commits, so it no longer
 *    needs the row for the result of a retry. It appends more such entries while the row is too new to be trimmed.
 * 2. It writes a checkpoint, appends another entry, and writes a second checkpoint. All older checkpoints are deleted.
 * 3. The trimmer deletes the rows up to the one that the job saw.
 *
 * Invariant: this job only lifts the limit `logLimits.logRowsKept`. All other rules of trimming apply.
 * It stores no progress, so a new sequencer repeats the steps once.
 *
 * Returns the job's step. It must not run concurrently with the checkpointer's own step.
 */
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
  while (state().seq < seq + UNTRIMMED_ROWS) yield* noteTime
  trimmer.expire(seq)
  if (!(yield* checkpointer.checkpointNow)) return false
  yield* noteTime
  return yield* checkpointer.checkpointNow
})
