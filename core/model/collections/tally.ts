/** Keeps a count for each key [pure]. A key whose count is 0 takes no memory. */
export class Tally<Key> {
  readonly #counts = new Map<Key, number>()

  of(key: Key): number {
    return this.#counts.get(key) ?? 0
  }

  /** `count` may be negative. */
  add(key: Key, count: number): void {
    const sum = this.of(key) + count
    if (sum === 0) this.#counts.delete(key)
    else this.#counts.set(key, sum)
  }

  entries(): Iterable<readonly [Key, number]> {
    return this.#counts
  }

  get largest(): number {
    let largest = 0
    for (const count of this.#counts.values()) largest = Math.max(largest, count)
    return largest
  }

  get total(): number {
    return [...this.#counts.values()].reduce((total, count) => total + count, 0)
  }
}
