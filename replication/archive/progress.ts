/**
 * Tracks on every agent how far the archive is behind the log, and lets callers wait for it.
 *
 * The sequencer records the archive's end in the table `progress`. The other agents read that row only while they have
 * applied later entries.
 */
import { type Clock, Effect } from "effect"
import { type AppliedEntry, type LogState } from "#core/log/state/log-state.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { archiveLimits } from "./limits.ts"
import { archivedNoteOf } from "./notes.ts"
import { isChange, isFrequentChange } from "./pace.ts"

interface ProgressParts {
  readonly store: Pick<MetadataStore["Service"], "progress">
  readonly state: LogState
  readonly clock: Clock.Clock
}

interface Applied {
  readonly seq: number
  readonly atMs: number
}

/** The times of entries are remembered with this precision. */
const PRECISION_MS = 100

export class ArchiveProgress {
  readonly #parts: ProgressParts
  #archived = { timeline: 0, seq: 0 }
  /** Some of the entries that are not known to be archived. Each stands for the entries before the next one too. */
  #unarchived: Array<Applied>
  /** The newest change, and the time since which changes have been waiting without any progress. */
  #change: Applied = { seq: 0, atMs: 0 }
  /** The newest entry that a request may have to wait for, and the newest one that a request has given up on. */
  #awaitedSeq = 0
  #lateSeq = 0
  /** The newest entry that was noted, and the newest one that may have ended a transaction. */
  #notedSeq: number
  #endSeq: number
  /** The value of `settledSeq` before that end. */
  #earlierSettledSeq = 0

  constructor(parts: ProgressParts) {
    this.#parts = parts
    this.#notedSeq = this.#endSeq = parts.state.seq
    this.#unarchived = [{ seq: 0, atMs: this.#nowMs() }]
  }

  get archivedSeq(): number {
    return this.#archived.timeline === this.#parts.state.archive.timeline ? this.#archived.seq : 0
  }

  /** Returns a seq such that the archive has the end of every transaction that has ended up to that entry. */
  get settledSeq(): number {
    if (this.#parts.state.archive.key === undefined) return this.#parts.state.seq
    return this.#lacks(this.#endSeq) ? Math.max(this.#earlierSettledSeq, this.archivedSeq) : this.#notedSeq
  }

  /** Returns the age of the oldest entry that is not known to be archived, counted from this agent's start at most. */
  get lagMs(): number {
    return this.#lacks(this.#parts.state.seq) ? this.#nowMs() - (this.#unarchived[0]?.atMs ?? this.#nowMs()) : 0
  }

  /** Whether a change has been reported as done although it is not archived. */
  get hasLateChange(): boolean {
    if (this.#lacks(this.#lateSeq)) return true
    return this.#lacks(this.#change.seq) && this.#nowMs() - this.#change.atMs >= archiveLimits.changeWaitMs
  }

  noteApplied(applied: AppliedEntry): void {
    const entry = { seq: applied.seq, atMs: this.#nowMs() }
    const isDistinct = entry.atMs - (this.#unarchived.at(-1)?.atMs ?? -Infinity) >= PRECISION_MS
    if (isDistinct && this.#unarchived.length < archiveLimits.entryTimesMax) this.#unarchived.push(entry)
    if (isChange(applied)) this.#change = this.#lacks(this.#change.seq) ? { ...this.#change, seq: entry.seq } : entry
    if (isChange(applied) || isFrequentChange(applied)) this.#awaitedSeq = entry.seq
    const hasSkipped = applied.isFromCheckpoint === true || entry.seq > this.#notedSeq + 1
    if (hasSkipped || applied.effects.some(({ kind }) => kind === "transaction-ended")) {
      if (!this.#lacks(this.#endSeq)) this.#earlierSettledSeq = this.#notedSeq
      this.#endSeq = entry.seq
    }
    this.#notedSeq = entry.seq
  }

  noteArchived(timeline: number, seq: number): void {
    if (timeline !== this.#parts.state.archive.timeline || seq <= this.archivedSeq) return
    this.#archived = { timeline, seq }
    this.#change = { ...this.#change, atMs: this.#nowMs() }
    const first = this.#unarchived.findLastIndex((entry) => entry.seq <= seq + 1)
    this.#unarchived = seq >= this.#parts.state.seq ? [] : this.#unarchived.slice(Math.max(0, first))
  }

  /** Reads the sequencer's note if the archive is behind. */
  readonly refresh: Effect.Effect<void, MetadataError> = Effect.suspend(() => {
    const { store, state } = this.#parts
    const { timeline, key } = state.archive
    if (key === undefined || !this.#lacks(state.seq)) return Effect.void
    return Effect.map(store.progress(archivedNoteOf(timeline)), (seq) => this.noteArchived(timeline, seq))
  })

  /** While the buckets are down, only the first change waits. */
  readonly forChanges: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const seq = this.#awaitedSeq
    if (!this.hasLateChange) yield* this.#waitFor(seq, archiveLimits.changeWaitMs, archiveLimits.changePollMs)
    if (this.#lacks(seq)) this.#lateSeq = Math.max(this.#lateSeq, seq)
  })

  readonly forEntries: Effect.Effect<boolean> = Effect.suspend(() => {
    const { seq, archive } = this.#parts.state
    if (archive.key === undefined) return Effect.succeed(true)
    return this.#waitFor(seq, archiveLimits.deletionWaitMs, archiveLimits.deletionPollMs)
  })

  #waitFor(seq: number, waitMs: number, pollMs: number): Effect.Effect<boolean> {
    if (!this.#lacks(seq)) return Effect.succeed(true)
    const poll = Effect.repeat(Effect.delay(Effect.ignore(this.refresh), pollMs), { while: () => this.#lacks(seq) })
    return Effect.map(Effect.timeoutOption(poll, waitMs), () => !this.#lacks(seq))
  }

  #lacks(seq: number): boolean {
    return seq > this.archivedSeq
  }

  #nowMs(): number {
    return monotonicMsOf(this.#parts.clock)
  }
}
