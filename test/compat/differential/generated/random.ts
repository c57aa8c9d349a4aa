/** A seeded random number generator. The same seed gives the same choices. */
export class Random {
  #state: number

  constructor(seed: number) {
    this.#state = seed >>> 0
  }

  /** Returns a number in [0, 1). The algorithm is mulberry32, which is small and the same on every platform. */
  next(): number {
    this.#state = (this.#state + 0x6d2b79f5) >>> 0
    let mixed = Math.imul(this.#state ^ (this.#state >>> 15), this.#state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }

  /** Both bounds are inclusive. */
  between(first: number, last: number): number {
    return first + Math.floor(this.next() * (last - first + 1))
  }

  chance(share: number): boolean {
    return this.next() < share
  }

  pick<T>(values: ReadonlyArray<T>): T {
    return values[this.between(0, values.length - 1)]!
  }

  /** Returns `usual` with probability `share`, and otherwise one of the `odd` values. */
  mostly<T>(usual: T, odd: ReadonlyArray<T>, share = 0.9): T {
    return this.chance(share) ? usual : this.pick(odd)
  }

  some<T>(values: ReadonlyArray<T>): ReadonlyArray<T> {
    return values.filter(() => this.chance(0.5))
  }

  /** Returns a random subset with at least one value. */
  any<T>(values: ReadonlyArray<T>): ReadonlyArray<T> {
    const chosen = this.some(values)
    return chosen.length > 0 ? chosen : [this.pick(values)]
  }
}
