/**
 * Tracks the free ranges of an address space [pure].
 *
 * `take` returns the lowest range that fits, and `put` joins a range with its free neighbours. Allocations therefore
 * stay at the low end, and the high end is never touched unless the load requires it.
 */
import { assert } from "../assert.ts"

interface Extent {
  start: number
  end: number
}

export class FreeExtents {
  /** The free ranges in ascending order. No two of them are adjacent. */
  readonly #free: Array<Extent>

  constructor(size: number) {
    this.#free = [{ start: 0, end: size }]
  }

  /** Returns the start of a range of this size, or undefined if no free range is large enough. */
  take(size: number): number | undefined {
    const index = this.#free.findIndex(({ start, end }) => end - start >= size)
    if (index < 0) return undefined
    const extent = this.#free[index]!
    extent.start += size
    if (extent.start === extent.end) this.#free.splice(index, 1)
    return extent.start - size
  }

  put(start: number, size: number): void {
    const end = start + size
    const index = this.#indexAfter(start)
    const [before, after] = [this.#free[index - 1], this.#free[index]]
    assert((before?.end ?? 0) <= start && end <= (after?.start ?? Infinity), "a range must be freed only once")
    if (before?.end !== start) {
      if (after?.start === end) after.start = start
      else this.#free.splice(index, 0, { start, end })
    } else if (after?.start === end) {
      before.end = after.end
      this.#free.splice(index, 1)
    } else before.end = end
  }

  /** Returns the index of the first free range that starts after the address. */
  #indexAfter(address: number): number {
    let [low, high] = [0, this.#free.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#free[middle]!.start > address) high = middle
      else low = middle + 1
    }
    return low
  }
}
