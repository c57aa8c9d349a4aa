/**
 * Computes the lag of a mirror partition, and how fast the mirror partition and its source grow [pure].
 *
 * A source reports only offsets. The lag in bytes is estimated from the size of the records that were copied last. The
 * lag in seconds is measured from when the agent first learned of the oldest missing record, because producers may set
 * any timestamp. Record timestamps are used only for the backlog that existed when the agent started copying, for which
 * no other time is known.
 */
import { mirrorLimits } from "../limits.ts"
import { type Lag } from "./mirror-report.ts"

interface Sample {
  readonly atMs: number
  readonly sourceEnd: number
  readonly offsets: number
  readonly bytes: number
}

export class PartitionLag {
  /** End offsets of the source that the mirror has not reached yet, oldest first. */
  #ends: Array<{ readonly offset: number; readonly atMs: number }> = []
  #sourceEnd = 0
  #backlogEnd = 0
  /** The older and the newer sample. Undefined before the source's first response. */
  #samples: readonly [Sample, Sample] | undefined
  #offsets = 0
  #bytes = 0
  #bytesPerOffset = 0
  #timestampMs = -1

  /** The source's end offset in its first response. */
  get backlogEnd(): number {
    return this.#backlogEnd
  }

  /** Returns how long the mirror has known of the oldest record that it has not copied. */
  waitedMs(nowMs: number): number {
    return nowMs - (this.#ends[0]?.atMs ?? nowMs)
  }

  sourceEnded(offset: number, nowMs: number): void {
    const isNew = offset > this.#sourceEnd
    this.#sourceEnd = offset
    if (this.#samples === undefined) {
      this.#backlogEnd = offset
      this.#samples = [this.#sample(nowMs), this.#sample(nowMs)]
    }
    if (!isNew) return
    // End offsets that are close in time are merged, so the list stays short however long the mirror is stalled.
    const [first, last] = [this.#ends[0], this.#ends.at(-1)]
    const isClose = last !== undefined && nowMs - last.atMs <= (nowMs - first!.atMs) * mirrorLimits.mirrorLagErrorPart
    this.#ends.push({ offset, atMs: isClose ? this.#ends.pop()!.atMs : nowMs })
  }

  /**
   * Works like `sourceEnded`, but never lowers the end offset, because a fetch response may already have reported a
   * higher one.
   */
  sourceReached(offset: number, nowMs: number): void {
    this.sourceEnded(Math.max(offset, this.#sourceEnd), nowMs)
  }

  copied(copy: { nextOffset: number; offsets: number; bytes: number; timestampMs: number }): void {
    this.#offsets += copy.offsets
    this.#bytes += copy.bytes
    this.#bytesPerOffset = copy.bytes / copy.offsets
    this.#timestampMs = copy.timestampMs
    this.#ends = this.#ends.filter(({ offset }) => offset > copy.nextOffset)
  }

  /** Moves the window over which the rates are measured forward, once every `mirrorRateWindowMs`. */
  tick(nowMs: number): void {
    const newer = this.#samples?.[1]
    if (newer === undefined || nowMs - newer.atMs < mirrorLimits.mirrorRateWindowMs) return
    this.#samples = [newer, this.#sample(nowMs)]
  }

  /** Returns the lag, or undefined before the source's first response. */
  at(nextOffset: number, nowMs: number): Lag | undefined {
    const older = this.#samples?.[0]
    if (older === undefined) return undefined
    const records = Math.max(0, this.#sourceEnd - nextOffset)
    const heardAtMs = this.#ends.find(({ offset }) => offset > nextOffset)?.atMs ?? nowMs
    const isBacklog = nextOffset < this.#backlogEnd && this.#timestampMs >= 0
    const sinceMs = isBacklog ? Math.min(heardAtMs, this.#timestampMs) : heardAtMs
    const [offsets, bytes] = [this.#offsets - older.offsets, this.#bytes - older.bytes]
    const perSecond = (count: number): number => Math.round((count * 10_000) / Math.max(1, nowMs - older.atMs)) / 10
    return {
      records,
      bytes: Math.round(records * (offsets > 0 ? bytes / offsets : this.#bytesPerOffset)),
      seconds: records === 0 ? 0 : Math.max(0, Math.round(nowMs - sinceMs)) / 1_000,
      recordsPerSecond: perSecond(offsets),
      bytesPerSecond: perSecond(bytes),
      sourceRecordsPerSecond: perSecond(Math.max(0, this.#sourceEnd - older.sourceEnd))
    }
  }

  #sample(atMs: number): Sample {
    return { atMs, sourceEnd: this.#sourceEnd, offsets: this.#offsets, bytes: this.#bytes }
  }
}

/** Returns the combined lag of several partitions. */
export const sumOfLags = (lags: ReadonlyArray<Lag>): Lag => {
  const sum = (field: keyof Lag): number => lags.reduce((total, lag) => total + lag[field], 0)
  return {
    records: sum("records"),
    bytes: sum("bytes"),
    seconds: lags.reduce((most, { seconds }) => Math.max(most, seconds), 0),
    recordsPerSecond: sum("recordsPerSecond"),
    bytesPerSecond: sum("bytesPerSecond"),
    sourceRecordsPerSecond: sum("sourceRecordsPerSecond")
  }
}

/** Returns the seconds until the mirror catches up, or undefined if it is not gaining on its source. */
export const secondsLeftOf = ({ records, recordsPerSecond, sourceRecordsPerSecond }: Lag): number | undefined => {
  if (records === 0) return 0
  const gain = recordsPerSecond - sourceRecordsPerSecond
  return gain > 0 ? Math.ceil(records / gain) : undefined
}
