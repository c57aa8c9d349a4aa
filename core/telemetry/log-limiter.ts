/**
 * Limits repeated log events to one per key in each interval of `pauseMs` [pure]. Each logged event reports how many
 * events were suppressed since the previous one. Only the `keysMax` most recently logged keys are remembered.
 */
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { truncate } from "#core/model/text/user-text.ts"

interface LogLimits {
  /** With Infinity, each key is logged only once, unless it is evicted because of `keysMax`. */
  readonly pauseMs: number
  readonly keysMax: number
}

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
