/**
 * Decides whether an agent writes a batch of an inline topic inline, or to a segment [pure].
 *
 * Every inline byte goes to every agent and lengthens the INSERT that all commits wait for, so an agent has a budget of
 * bytes and batches per second. When the load exceeds the budget, or the sequencer declines a commit, inline writes
 * pause. They resume after a period in which the load of the inline topics was at most half of the budget.
 *
 * A partition that changes lanes must first wait for its unresolved batches (lanes.ts), so changes must be rare:
 * - The period doubles if inline writes pause again soon after they have resumed.
 * - After a batch that is too large, the small batches of the same partition go to segments for a while too.
 */
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { produceLimits } from "./limits.ts"

export interface InlineRates {
  readonly inlineBytesPerSecond: number
  readonly inlineBatchesPerSecond: number
}

export type PauseReason = "budget" | "declined"

/** The load of the inline topics since `sinceMs`. */
interface Period {
  readonly sinceMs: number
  bytes: number
  batches: number
}

export class InlineBudget {
  readonly #bytes: TokenBucket
  readonly #batches: TokenBucket
  readonly #onChange: (pausedFor: PauseReason | undefined) => void
  /** The partitions that recently had a large batch, each with the time of that batch. */
  readonly #large = new BoundedMap<string, number>(produceLimits.largeBatchPartitionsRemembered)
  /** Set while inline writes are paused. */
  #period: Period | undefined
  #pausesInARow = 0
  #periodMs = 0
  #resumedAtMs = Number.NEGATIVE_INFINITY

  /** `onChange` is called when inline writes pause, and without a reason when they resume. */
  constructor(rates: InlineRates, onChange: (pausedFor: PauseReason | undefined) => void) {
    const { inlineBytesPerSecond, inlineBatchesPerSecond } = rates
    this.#bytes = new TokenBucket(
      inlineBytesPerSecond,
      Math.max(inlineBytesPerSecond, produceLimits.inlineBatchBytesMax)
    )
    this.#batches = new TokenBucket(inlineBatchesPerSecond)
    this.#onChange = onChange
  }

  /** Counts the batch, and returns whether it may be written inline. */
  admit(batch: SegmentBatch, nowMs: number): boolean {
    if (this.#hasLargeBatches(batch, nowMs)) return false
    const bytes = batch.batch.length
    this.#resumeIfQuiet(nowMs)
    if (this.#period === undefined && this.#take(bytes, nowMs)) return true
    const period = this.#period ?? this.#pause("budget", nowMs)
    period.bytes += bytes
    period.batches += 1
    return false
  }

  /** Pauses inline writes, because the sequencer has declined a commit. */
  noteDeclined(nowMs: number): void {
    if (this.#period === undefined) this.#pause("declined", nowMs)
  }

  #take(bytes: number, nowMs: number): boolean {
    if (this.#bytes.available(nowMs) < bytes || this.#batches.available(nowMs) < 1) return false
    this.#bytes.take(bytes, nowMs)
    this.#batches.take(1, nowMs)
    return true
  }

  #pause(reason: PauseReason, nowMs: number): Period {
    const { inlinePauseMs, inlinePauseMaxMs } = produceLimits
    const isRepeated = nowMs - this.#resumedAtMs < inlinePauseMaxMs
    this.#pausesInARow = isRepeated ? this.#pausesInARow + 1 : 1
    this.#periodMs = pauseAfter(this.#pausesInARow, { firstMs: inlinePauseMs, maxMs: inlinePauseMaxMs })
    this.#onChange(reason)
    return (this.#period = { sinceMs: nowMs, bytes: 0, batches: 0 })
  }

  #resumeIfQuiet(nowMs: number): void {
    if (this.#period === undefined || nowMs - this.#period.sinceMs < this.#periodMs) return
    const { sinceMs, bytes, batches } = this.#period
    const halfOf = ({ perSecond }: TokenBucket): number => (perSecond * (nowMs - sinceMs)) / 2_000
    if (bytes > halfOf(this.#bytes) || batches > halfOf(this.#batches)) {
      this.#period = { sinceMs: nowMs, bytes: 0, batches: 0 }
      return
    }
    this.#period = undefined
    this.#resumedAtMs = nowMs
    this.#onChange(undefined)
  }

  #hasLargeBatches(batch: SegmentBatch, nowMs: number): boolean {
    const isLarge = batch.batch.length > produceLimits.inlineBatchBytesMax
    if (!isLarge && this.#large.size === 0) return false
    const key = partitionKeyOf(batch)
    if (isLarge) this.#large.set(key, nowMs)
    else if (nowMs - (this.#large.get(key) ?? nowMs) >= produceLimits.inlinePauseMs) this.#large.delete(key)
    return this.#large.has(key)
  }
}
