/**
 * Remembers the segments that were committed within the orphan horizon (the last `limits.orphanHorizonMs`), so that a
 * retried commit gets its original result [pure]. Inline commits are remembered here too, as if they were segments.
 *
 * Invariants:
 * - A segment is committed at most once, however late and however often its command arrives. Its id is forgotten only
 *   when it can no longer be committed: a segment that was created at or before `forgottenMs`, and is not remembered,
 *   is permanently too late. `forgottenMs` never decreases.
 * - Segments are forgotten by the times in entries and by a size limit, so every agent forgets the same segments at the
 *   same entry. They are forgotten in order of creation time, so a writer whose clock is ahead cannot push other
 *   segments out early.
 * - The original result is decoded from the log entry. Each agent keeps the bytes of some recent entries, and the
 *   sequencer reads older entries from the database (`entriesNeeded` in decide.ts).
 */
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "../limits.ts"
import { type Uuid } from "#core/model/uuid.ts"

export interface RememberedSegment {
  readonly segmentId: Uuid
  /** The seq of the entry that committed the segment. */
  readonly seq: number
  /** The index of the effect in that entry. */
  readonly effectIndex: number
  readonly createdAtMs: number
}

/** Segments are grouped, and forgotten, by the second in which they were created. */
const SLICE_MS = 1_000

export class RememberedSegments {
  /**
   * A segment that was created at or before this time can no longer be committed, unless its id is in `byId`. This time
   * never decreases.
   */
  forgottenMs = -1
  private readonly byId = new Map<Uuid, RememberedSegment>()
  /** The segments for each second of creation time, in commit order. */
  private readonly slices = new Map<number, Array<RememberedSegment>>()
  /** The keys of `slices`, in ascending order. */
  private readonly seconds: Array<number> = []
  /** The bytes of some recent entries by seq, oldest first. */
  private readonly entries = new Map<number, Uint8Array>()
  private entryBytes = 0

  get size(): number {
    return this.byId.size
  }

  has(segmentId: Uuid): boolean {
    return this.byId.has(segmentId)
  }

  /** Returns the seq of the entry that committed the segment, if the segment is remembered. */
  seqOf(segmentId: Uuid): number | undefined {
    return this.byId.get(segmentId)?.seq
  }

  /** Returns the seq of the segment's entry if that must be read from the database, or undefined otherwise. */
  entryNeeded(segmentId: Uuid): number | undefined {
    const found = this.byId.get(segmentId)
    return found === undefined || this.entries.has(found.seq) ? undefined : found.seq
  }

  get(segmentId: Uuid): RememberedSegment | undefined {
    return this.byId.get(segmentId)
  }

  /** Returns the bytes of an entry, if they are still in memory. */
  entryAt(seq: number): Uint8Array | undefined {
    return this.entries.get(seq)
  }

  /** Forgets the segments that are older than `limits.orphanHorizonMs`. `logTimeMs` must never decrease. */
  advance(logTimeMs: number): void {
    const horizonMs = logTimeMs - limits.orphanHorizonMs - 1
    this.forgottenMs = Math.max(this.forgottenMs, horizonMs)
    while (this.seconds.length > 0 && lastMsOf(this.seconds[0]!) <= horizonMs) this.forgetOldest()
  }

  /** Remembers a segment. `entry` contains the effect at `effectIndex`, and must not be modified. */
  add(
    effect: Pick<RememberedSegment, "segmentId" | "createdAtMs">,
    at: { readonly seq: number; readonly effectIndex: number; readonly entry: Uint8Array }
  ): void {
    const { segmentId, createdAtMs } = effect
    // The segment is already too late to be committed, so there is no need to remember it.
    if (createdAtMs <= this.forgottenMs) return
    this.remember({ segmentId, seq: at.seq, effectIndex: at.effectIndex, createdAtMs })
    while (this.byId.size > logLimits.segmentsRemembered) this.forgetOldest()
    this.keepEntry(at.seq, at.entry)
  }

  /** Returns the highest value to which the size limit can raise `forgottenMs` while this many segments are added. */
  forgottenMsAfter(addedCount: number): number {
    let excess = this.byId.size + addedCount - logLimits.segmentsRemembered
    if (excess <= 0) return this.forgottenMs
    for (const second of this.seconds) {
      excess -= this.slices.get(second)!.length
      if (excess <= 0) return Math.max(this.forgottenMs, lastMsOf(second))
    }
    return Infinity
  }

  /** Returns the number of segments that were created in or after the second of this time. */
  countSince(timeMs: number): number {
    let count = 0
    for (let at = this.seconds.length - 1; at >= 0 && lastMsOf(this.seconds[at]!) >= timeMs; at -= 1) {
      count += this.slices.get(this.seconds[at]!)!.length
    }
    return count
  }

  /** Returns the seq of the oldest entry that may be needed to return the original result of a retried commit. */
  oldestSeq(): number | undefined {
    let oldest: number | undefined
    for (const { seq } of this.byId.values()) if (oldest === undefined || seq < oldest) oldest = seq
    return oldest
  }

  /** Returns the segments in the order in which they will be forgotten: by second of creation, then by commit order. */
  inOrder(): ReadonlyArray<RememberedSegment> {
    return this.seconds.flatMap((second) => this.slices.get(second)!)
  }

  /** Replaces the segments from a checkpoint. The cached entries are kept. */
  replaceWith(remembered: Iterable<RememberedSegment>, forgottenMs: number): void {
    assert(forgottenMs >= this.forgottenMs, "forgottenMs must not decrease")
    this.byId.clear()
    this.slices.clear()
    this.seconds.length = 0
    this.forgottenMs = forgottenMs
    for (const each of remembered) this.remember(each)
  }

  private remember(segment: RememberedSegment): void {
    this.byId.set(segment.segmentId, segment)
    const second = Math.floor(segment.createdAtMs / SLICE_MS)
    const slice = this.slices.get(second)
    if (slice !== undefined) {
      slice.push(segment)
      return
    }
    this.slices.set(second, [segment])
    let at = this.seconds.length
    while (at > 0 && this.seconds[at - 1]! > second) at -= 1
    this.seconds.splice(at, 0, second)
  }

  private forgetOldest(): void {
    const second = this.seconds.shift()!
    for (const { segmentId } of this.slices.get(second)!) this.byId.delete(segmentId)
    this.slices.delete(second)
    this.forgottenMs = Math.max(this.forgottenMs, lastMsOf(second))
  }

  private keepEntry(seq: number, entry: Uint8Array): void {
    if (this.entries.has(seq)) return
    this.entries.set(seq, entry)
    this.entryBytes += entry.length
    for (const [oldest, bytes] of this.entries) {
      if (this.entryBytes <= logLimits.entriesRememberedBytes) return
      this.entries.delete(oldest)
      this.entryBytes -= bytes.length
    }
  }
}

const lastMsOf = (second: number): number => (second + 1) * SLICE_MS - 1
