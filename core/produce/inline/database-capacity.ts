/**
 * Estimates which fraction of the configured ceiling the database can take, from the latency of inline commits [pure].
 *
 * A single slow commit proves nothing. If even the fastest commit of a period is well above the baseline, commits are
 * queueing, and the fraction shrinks by a tenth. At all other times it grows back linearly.
 *
 * The baseline is the lowest recent latency. It includes the distance to the sequencer, so each epoch has its own.
 */
import { produceLimits } from "../limits.ts"

const SHRINK_FACTOR = 0.9
const FRACTION_MIN = 1 / 16

export class DatabaseCapacity {
  #fraction = 1
  /** The end of the last slow period, from which the fraction grows. */
  #shrunkAtMs = 0
  #epoch: number | undefined
  /** The lowest latency of the current period, and of the current and the previous span of the baseline. */
  #period = { sinceMs: 0, lowestMs: Infinity }
  #baseline = { sinceMs: 0, lowestMs: Infinity, earlierMs: Infinity }

  fraction(nowMs: number): number {
    const healthyMs = Math.max(0, nowMs - this.#shrunkAtMs - produceLimits.capacityPeriodMs)
    return Math.min(1, this.#fraction + healthyMs / produceLimits.capacityRecoveryMs)
  }

  noteCommit({ latencyMs, epoch }: { readonly latencyMs: number; readonly epoch: number }, nowMs: number): void {
    if (epoch !== this.#epoch) {
      this.#epoch = epoch
      this.#period = { sinceMs: nowMs, lowestMs: Infinity }
      this.#baseline = { sinceMs: nowMs, lowestMs: Infinity, earlierMs: Infinity }
    } else if (nowMs - this.#baseline.sinceMs >= produceLimits.capacityBaselineMs) {
      this.#baseline = { sinceMs: nowMs, lowestMs: Infinity, earlierMs: this.#baseline.lowestMs }
    }
    this.#baseline.lowestMs = Math.min(this.#baseline.lowestMs, latencyMs)
    this.#period.lowestMs = Math.min(this.#period.lowestMs, latencyMs)
    if (nowMs - this.#period.sinceMs >= produceLimits.capacityPeriodMs) this.#endPeriod(nowMs)
  }

  #endPeriod(nowMs: number): void {
    const baselineMs = Math.min(this.#baseline.lowestMs, this.#baseline.earlierMs)
    if (this.#period.lowestMs > 1.5 * baselineMs + produceLimits.capacitySlackMs) {
      this.#fraction = Math.max(FRACTION_MIN, SHRINK_FACTOR * this.fraction(nowMs))
      this.#shrunkAtMs = nowMs
    }
    this.#period = { sinceMs: nowMs, lowestMs: Infinity }
  }
}
