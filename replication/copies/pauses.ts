/**
 * Tracks which names, such as bucket names, are paused after failures [pure]. Each consecutive failure lengthens the
 * pause.
 */
import { type Backoff, pauseAfter } from "#core/model/backoff.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { limits } from "#core/model/limits.ts"

/** If there are more than `namesMax` names, the oldest one is forgotten. */
export class Pauses {
  readonly #backoff: Backoff
  readonly #byName: BoundedMap<string, { readonly untilMs: number; readonly failures: number }>

  constructor(backoff: Backoff, namesMax: number) {
    this.#backoff = backoff
    this.#byName = new BoundedMap(namesMax)
  }

  isPaused(name: string, nowMs: number): boolean {
    return (this.#byName.get(name)?.untilMs ?? 0) > nowMs
  }

  /**
   * Records a failure, and returns the number of consecutive failures. A failure during a pause is ignored, so
   * concurrent attempts that all fail count as one failure.
   */
  failed(name: string, nowMs: number): number {
    const before = this.#byName.get(name)
    if (before !== undefined && before.untilMs > nowMs) return before.failures
    const failures = (before?.failures ?? 0) + 1
    this.#byName.set(name, { failures, untilMs: nowMs + pauseAfter(failures, this.#backoff) })
    return failures
  }

  ended(name: string): void {
    this.#byName.delete(name)
  }
}

/** Returns the backoff of segments that could not be copied. */
export const makeRowPauses = (segmentsMax: number): Pauses =>
  new Pauses({ firstMs: limits.repairRowPauseMs, maxMs: limits.repairRowPauseMaxMs }, segmentsMax)
