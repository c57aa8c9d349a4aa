/**
 * A moving average of a rate [pure]. The weight of an amount falls to 1/e within the horizon, so a meter that starts at
 * zero shows 63 % of a steady rate after that time. Every `nowMs` is monotonic.
 */
export class RateMeter {
  readonly #horizonMs: number
  #perSecond = 0
  #atMs = Number.NEGATIVE_INFINITY

  constructor(horizonMs: number) {
    this.#horizonMs = horizonMs
  }

  perSecond(nowMs: number): number {
    if (nowMs > this.#atMs) {
      this.#perSecond *= Math.exp((this.#atMs - nowMs) / this.#horizonMs)
      this.#atMs = nowMs
    }
    return this.#perSecond
  }

  add(amount: number, nowMs: number): void {
    this.#perSecond = this.perSecond(nowMs) + (amount * 1_000) / this.#horizonMs
  }
}
