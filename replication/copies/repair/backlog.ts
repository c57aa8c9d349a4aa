/**
 * Tracks the copies that one agent has to repair in one bucket [pure]: how many there are, how old they are, and when
 * to log the start and the end of the backlog. Each such copy is a row in the table `missing_copies`. A slow bucket
 * misses a segment every now and then. Those copies count as one backlog, which ends when no row has been seen for
 * `repairLimits.repairQuietMs`.
 */
import { type MissingCopy } from "#core/ports/metadata-store.ts"
import { parseSegmentKey } from "#core/segment/segment-key.ts"
import { repairLimits } from "../limits.ts"

interface BacklogDone {
  readonly copied: number
  readonly found: number
  readonly bytes: number
  readonly tookMs: number
}

export class Backlog {
  /**
   * The number of rows in the last complete scan, minus those repaired since. During the first scan, it is the number
   * seen so far.
   */
  rows = 0
  oldestMs: number | undefined = undefined
  #seen = 0
  #forgotten = 0
  #oldestSeenMs: number | undefined = undefined
  #begunAtMs: number | undefined = undefined
  #seenAtMs = 0
  #done = { copied: 0, found: 0, bytes: 0 }

  startScan(): void {
    this.#seen = 0
    this.#forgotten = 0
    this.#oldestSeenMs = undefined
  }

  /**
   * Records one page of rows, and returns true if they start a new backlog. Damaged copies do not start a backlog,
   * because they are logged separately.
   */
  saw(rows: ReadonlyArray<MissingCopy>, nowMs: number): boolean {
    if (rows.length === 0) return false
    this.#seen += rows.length
    this.rows = Math.max(this.rows, this.#seen - this.#forgotten)
    this.#seenAtMs = nowMs
    for (const { objectKey } of rows) {
      const createdAtMs = parseSegmentKey(objectKey)?.createdAtMs ?? Infinity
      if (createdAtMs < (this.#oldestSeenMs ?? Infinity)) this.#oldestSeenMs = createdAtMs
      if (createdAtMs < (this.oldestMs ?? Infinity)) this.oldestMs = createdAtMs
    }
    if (this.#begunAtMs !== undefined || rows.every(({ isDamaged }) => isDamaged)) return false
    this.#begunAtMs = nowMs
    this.#done = { copied: 0, found: 0, bytes: 0 }
    return true
  }

  /** `copiedBytes` is undefined if the copy already existed. */
  repaired(copiedBytes: number | undefined): void {
    this.#done[copiedBytes === undefined ? "found" : "copied"]++
    this.#done.bytes += copiedBytes ?? 0
  }

  forgotten(rows: number): void {
    this.#forgotten += rows
    this.rows = Math.max(0, this.rows - rows)
  }

  finishScan(): void {
    this.rows = this.#seen - this.#forgotten
    // The oldest row of this scan may have just been repaired. The next scan finds the oldest remaining row.
    this.oldestMs = this.rows === 0 ? undefined : this.#oldestSeenMs
  }

  /** Must be called after a scan. If the backlog has ended, it returns a summary of the work, exactly once. */
  takeDone(nowMs: number): BacklogDone | undefined {
    const begunAtMs = this.#begunAtMs
    if (begunAtMs === undefined || this.rows > 0 || nowMs - this.#seenAtMs < repairLimits.repairQuietMs)
      return undefined
    this.#begunAtMs = undefined
    return { ...this.#done, tookMs: this.#seenAtMs - begunAtMs }
  }
}
