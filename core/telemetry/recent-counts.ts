/**
 * Counters of the recent past that need no timer [pure]. They cover the current period and the one before it, so their
 * rates are averages over 30 to 60 seconds.
 */
import { telemetryLimits } from "./limits.ts"

export type Counting = "continues" | "ended"

/** Returns whether an event at this time may still affect the rates. */
export const isRecent = (atMs: number, nowMs: number): boolean => nowMs - atMs < 2 * telemetryLimits.recentPeriodMs

export class RecentCounts<Counts> {
  readonly #create: () => Counts
  readonly #createdAtMs: number
  #periodStartMs: number
  #current: Counts
  #previous: Counts | undefined

  constructor(create: () => Counts, nowMs: number) {
    this.#create = create
    this.#createdAtMs = this.#periodStartMs = nowMs
    this.#current = create()
  }

  /** Returns the counters of the current period, which the caller increments directly. */
  at(nowMs: number): Counts {
    const { recentPeriodMs } = telemetryLimits
    const periodsEnded = Math.floor((nowMs - this.#periodStartMs) / recentPeriodMs)
    if (periodsEnded > 0) {
      this.#previous = periodsEnded === 1 ? this.#current : undefined
      this.#current = this.#create()
      this.#periodStartMs += periodsEnded * recentPeriodMs
    }
    return this.#current
  }

  /**
   * Returns the counters, and the time that they cover. That time starts at their creation, unless `counting` has ended.
   * Many short-lived counters would otherwise add up to a rate that never existed.
   */
  read(nowMs: number, counting: Counting = "continues") {
    const periods = [this.at(nowMs), ...(this.#previous === undefined ? [] : [this.#previous])]
    const windowStartMs = this.#periodStartMs - telemetryLimits.recentPeriodMs
    const sinceMs = counting === "ended" ? windowStartMs : Math.max(windowStartMs, this.#createdAtMs)
    const seconds = Math.max(1, (nowMs - sinceMs) / 1_000)
    const rateOf = (countOf: (counts: Counts) => number): number =>
      periods.reduce((sum, counts) => sum + countOf(counts), 0) / seconds
    return { periods, seconds, rateOf }
  }
}
