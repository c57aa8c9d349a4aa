/** Keeps repeated events and persistent failures from flooding the log [pure]. */
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { telemetryLimits } from "./limits.ts"

interface LogLimits {
  /** With Infinity, each key is logged only once, unless it is evicted because of `keysMax`. */
  readonly pauseMs: number
  readonly keysMax: number
}

/**
 * Limits repeated log events to one per key in each interval of `pauseMs`. Each logged event reports how many events
 * were suppressed since the previous one. Only the `keysMax` most recently logged keys are remembered.
 */
export class LogLimiter {
  readonly #pauseMs: number
  readonly #keys: BoundedMap<string, { readonly atMs: number; skipped: number }>

  constructor({ pauseMs, keysMax }: LogLimits) {
    this.#pauseMs = pauseMs
    this.#keys = new BoundedMap(keysMax)
  }

  /** Returns a field to add to the event, or undefined if the event must be suppressed. `nowMs` is monotonic time. */
  admit(wholeKey: string, nowMs: number): { readonly othersSinceLast: number } | undefined {
    const key = truncate(wholeKey)
    const last = this.#keys.get(key)
    if (last !== undefined && nowMs - last.atMs < this.#pauseMs) {
      last.skipped++
      return undefined
    }
    this.#keys.set(key, { atMs: nowMs, skipped: 0 })
    return { othersSinceLast: last?.skipped ?? 0 }
  }
}

/**
 * Decides when to log a persistent failure. A failure is logged once when it has lasted
 * `telemetryLimits.failureLogMs`, and once more when it ends.
 */
export class PersistentFailure {
  private sinceMs: number | undefined
  private isLogged = false

  /**
   * Records a failed attempt. If the failure must be logged now, returns how long it has lasted, and otherwise
   * undefined.
   */
  failed(nowMs: number): number | undefined {
    this.sinceMs ??= nowMs
    const lastedMs = nowMs - this.sinceMs
    if (this.isLogged || lastedMs < telemetryLimits.failureLogMs) return undefined
    this.isLogged = true
    return lastedMs
  }

  /** Records a successful attempt. If the failure was logged, returns how long it lasted, and otherwise undefined. */
  ended(nowMs: number): number | undefined {
    const lastedMs = this.isLogged && this.sinceMs !== undefined ? nowMs - this.sinceMs : undefined
    this.sinceMs = undefined
    this.isLogged = false
    return lastedMs
  }
}
