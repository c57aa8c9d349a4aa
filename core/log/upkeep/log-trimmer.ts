/**
 * Deletes the oldest rows of the log, after checkpoints have made them redundant.
 *
 * Invariant: trimming spares the rows after the older checkpoint (checkpointer.ts) and the newest
 * `logLimits.logRowsKept` rows, unless they have expired (inline-row-expiry.ts). It also spares the entries of all
 * segments whose ids are in the log state, because those entries hold the results for retried commits.
 */
import { Effect } from "effect"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { logEvent } from "#core/telemetry/log-events.ts"

interface LogTrimmerParts {
  readonly shard: number
  readonly store: Pick<MetadataStore["Service"], "trim" | "noteShard">
  readonly state: () => MutableLogState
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
    const { seq, segments } = this.parts.state()
    const neededSeq = segments.oldestSeq() ?? seq
    this.dueSeq = Math.min(checkpointSeq, neededSeq - 1, Math.max(seq - this.parts.options.keepRows, this.expiredSeq))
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
    while ((yield* store.trim({ shard, through })) >= portLimits.logRowsPerTrim);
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
