/**
 * Decides when a checkpoint is due, has it written (checkpoint-writer.ts), and deletes the checkpoints that are no
 * longer needed.
 *
 * An agent that starts must apply all entries after the newest checkpoint. A checkpoint is therefore due after a number
 * of entries, or after a number of runs or inline bytes if the entries are large.
 *
 * Invariants:
 * - The database keeps the two newest valid checkpoints. The log may be trimmed only up to the older one, so that
 *   agents can still start if either checkpoint is lost.
 * - A log row follows the write of the older checkpoint. A database failover therefore cannot lose both checkpoints
 *   unless it also loses a row, which agents detect.
 * - Incomplete checkpoints of other agents are deleted, so they do not accumulate.
 */
import { Effect, Result } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { readCheckpoint } from "#core/log/tail/load-checkpoint.ts"
import { rowsAheadAt } from "#core/log/tail/row-chain.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type CheckpointInfo, type DeleteCheckpoints, type MetadataError } from "#core/ports/metadata-store.ts"
import { CheckpointWriter } from "./checkpoint-writer.ts"
import { type Delegation } from "./delegation.ts"
import { type UpkeepParts } from "./window.ts"

interface CheckpointerParts extends UpkeepParts {
  readonly delegation: Delegation | undefined
  readonly noteTime?: Effect.Effect<unknown, CommitLogError>
  /** Returns the number of runs that this agent has moved to index pages. */
  readonly flushedRuns: () => number
  /** Receives the seq of the older of two valid checkpoints. */
  readonly allowTrim: (seq: number) => void
  readonly options: { readonly checkpointEntries: number }
}

type Step<A> = Effect.Effect<A, MetadataError | CommitLogError>

export class Checkpointer {
  private readonly parts: CheckpointerParts
  private readonly writer: CheckpointWriter
  /** The seq of the newest valid checkpoint. It is 0 if there is none, and undefined until it is known. */
  private newestSeq: number | undefined
  /** The start of the last attempt, so that an invalid checkpoint is not followed by another one immediately. */
  private attempt = { seq: 0, flushedRuns: 0, inlineBytes: 0 }
  /** The seqs of the checkpoints that have been read back successfully. */
  private readonly validSeqs = new Set<number>()
  /** The rows up to this seq may have been sent before the last checkpoint was complete. */
  private sentSeq = 0
  /** True if old and incomplete checkpoints have been deleted. */
  private isTidy = false

  constructor(parts: CheckpointerParts) {
    this.parts = parts
    this.writer = new CheckpointWriter(parts)
  }

  /** Must be called when this agent stops being the sequencer, because other sequencers then write checkpoints. */
  reset(): void {
    this.writer.abandon()
    this.newestSeq = undefined
    this.attempt = { ...this.progress(), seq: 0 }
    this.isTidy = false
  }

  readonly checkpointIfDue: Step<void> = Effect.gen({ self: this }, function* () {
    if (this.parts.state().indexedAtSeq === 0) return
    const written = yield* Effect.result(Effect.when(this.write, this.isDue))
    if (Result.isFailure(written) || !this.isTidy) yield* this.tidy
    if (Result.isFailure(written)) return yield* written.failure
  })

  /** Writes a checkpoint even if none is due. Returns whether it is valid. */
  readonly checkpointNow: Step<boolean> = Effect.suspend(() => Effect.tap(this.write, this.tidy))

  private progress(): Checkpointer["attempt"] {
    const { seq, unpacked } = this.parts.state()
    return { seq, flushedRuns: this.parts.flushedRuns(), inlineBytes: unpacked.appliedBytes }
  }

  private readonly isDue: Effect.Effect<boolean, MetadataError> = Effect.gen({ self: this }, function* () {
    if (this.writer.unfinishedSeq !== undefined) return true
    const { state, flushedRuns, options } = this.parts
    const newestSeq = (this.newestSeq ??= yield* this.findNewestValidSeq)
    if (state().unpacked.appliedBytes - this.attempt.inlineBytes >= logLimits.checkpointInlineBytes) return true
    if (state().indexedAtSeq <= newestSeq) return false
    if (flushedRuns() - this.attempt.flushedRuns >= logLimits.checkpointRuns) return true
    return state().seq - Math.max(newestSeq, this.attempt.seq) >= options.checkpointEntries
  })

  private readonly write: Step<boolean> = Effect.gen({ self: this }, function* () {
    const { state, delegation, noteTime } = this.parts
    const isNew = this.writer.unfinishedSeq === undefined
    if (isNew && noteTime !== undefined && state().seq <= this.sentSeq) yield* noteTime
    if (isNew) this.attempt = this.progress()
    const isDelegated = isNew && delegation !== undefined && state().residentRuns >= logLimits.delegatedRunsMin
    const seq = yield* isDelegated ? delegation.perform({ kind: "checkpoint" }, this.writer.write) : this.writer.write
    // This agent may have started its own checkpoint while it was waiting for a slow agent.
    this.writer.abandon()
    this.isTidy = false
    if (seq === 0) return false
    this.sentSeq = state().seq + rowsAheadAt(state())
    this.validSeqs.add(seq)
    this.newestSeq = seq
    return true
  })

  private readonly findNewestValidSeq = Effect.gen({ self: this }, function* () {
    for (const info of yield* this.parts.store.checkpoints(this.parts.shard)) {
      if (yield* this.isValid(info)) return info.seq
    }
    return 0
  })

  private readonly isValid = Effect.fnUntraced(function* (this: Checkpointer, info: CheckpointInfo) {
    if (this.validSeqs.has(info.seq)) return true
    const read = yield* readCheckpoint(this.parts.store, this.parts.shard, info)
    if (typeof read === "string") return false
    this.validSeqs.add(info.seq)
    return true
  })

  /**
   * Deletes all but the two newest valid checkpoints, and allows trimming up to the older of the two.
   *
   * It also deletes incomplete checkpoints, except the one that this agent is writing. Any other agent that is writing
   * one has been deposed or replaced, and notices the deletion when it reads its checkpoint back. A checkpoint that is
   * ahead of this agent's log state is not deleted, because it belongs to a newer sequencer.
   */
  private readonly tidy: Effect.Effect<void, MetadataError> = Effect.gen({ self: this }, function* () {
    const { shard, store, state, allowTrim } = this.parts
    this.isTidy = false
    const before = state().seq + 1
    const valid: Array<number> = []
    for (const info of yield* store.checkpoints(shard)) {
      if (valid.length < 2 && (yield* this.isValid(info))) valid.push(info.seq)
    }
    const [newest, older] = valid
    // Another agent has written a newer checkpoint, so the checkpoint that this agent is writing is not needed.
    if (newest !== undefined && newest > (this.writer.unfinishedSeq ?? Infinity)) {
      this.writer.abandon()
      this.newestSeq = newest
    }
    const except = this.writer.unfinishedSeq
    yield* this.deleteChunks({ shard, before, which: "incomplete", ...(except === undefined ? {} : { except }) })
    if (older !== undefined) {
      yield* this.deleteChunks({ shard, before: older, which: "all" })
      for (const seq of this.validSeqs) if (seq < older) this.validSeqs.delete(seq)
      allowTrim(older)
    }
    this.isTidy = true
  })

  private readonly deleteChunks = Effect.fnUntraced(function* (this: Checkpointer, options: DeleteCheckpoints) {
    const most = portLimits.checkpointChunksPerDelete
    for (let deleted: number = most; deleted >= most;) deleted = yield* this.parts.store.deleteCheckpoints(options)
  })
}
