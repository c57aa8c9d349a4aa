/**
 * A token bucket [pure]. It starts full and refills at a constant rate, up to its capacity.
 *
 * A caller may take more tokens than the bucket has. The bucket is then in debt, and the caller waits until the debt is paid off. So
 * an amount above the capacity can pass, and a later caller never overtakes an earlier one.
 *
 * Every `nowMs` is monotonic. Waits are rounded up to whole milliseconds, the resolution of timers.
 */

/** A shortfall of fewer tokens than this is treated as a rounding error. */
const ROUNDING_ERROR = 1e-9

export class TokenBucket {
  /** The refill rate. A changed rate also applies to the time that has passed since the last call. */
  perSecond: number
  readonly #capacity: number
  #tokens: number
  #atMs: number | undefined

  constructor(perSecond: number, capacity = perSecond) {
    this.perSecond = perSecond
    this.#capacity = capacity
    this.#tokens = capacity
  }

  /** Returns the number of tokens, which is negative if the bucket is in debt. */
  available(nowMs: number): number {
    const elapsedMs = Math.max(0, nowMs - (this.#atMs ?? nowMs))
    this.#atMs = nowMs
    this.#tokens = Math.min(this.#capacity, this.#tokens + (elapsedMs * this.perSecond) / 1_000)
    return this.#tokens
  }

  /** Returns how long it takes until the bucket has `amount` tokens. */
  waitMs(amount: number, nowMs: number): number {
    const missing = amount - this.available(nowMs)
    return missing <= ROUNDING_ERROR ? 0 : Math.ceil((missing * 1_000) / this.perSecond)
  }

  /** Takes the tokens, and returns how long the caller must wait before it uses them. */
  take(amount: number, nowMs: number): number {
    const waitMs = this.waitMs(amount, nowMs)
    this.#tokens -= amount
    return waitMs
  }

  /** Takes at most the available tokens, for work that cannot wait and must not delay later work by a debt. */
  takeAvailable(amount: number, nowMs: number): void {
    this.take(Math.min(amount, this.available(nowMs)), nowMs)
  }
}
