/** The next wake-up time of each group [pure]. It is an indexed heap, so setting a new time replaces the old one. */
import { assert } from "#core/model/assert.ts"

interface Timer {
  readonly groupId: string
  atMs: number
  index: number
}

export class GroupTimers {
  private readonly byGroup = new Map<string, Timer>()
  private readonly heap: Array<Timer> = []

  get size(): number {
    return this.heap.length
  }

  /** The earliest time, or Infinity if there are no timers. */
  get nextMs(): number {
    return this.heap[0]?.atMs ?? Infinity
  }

  /** Sets the group's time, and replaces any previous one. */
  set(groupId: string, atMs: number): void {
    const known = this.byGroup.get(groupId)
    const timer = known ?? { groupId, atMs, index: this.heap.length }
    if (known === undefined) {
      this.byGroup.set(groupId, timer)
      this.heap.push(timer)
    }
    timer.atMs = atMs
    this.rise(timer)
    this.sink(timer)
  }

  /** Removes the earliest timer if it is due, and returns its group. */
  takeDue(nowMs: number): string | undefined {
    const [first] = this.heap
    if (first === undefined || first.atMs > nowMs) return undefined
    const last = this.heap.pop()!
    this.byGroup.delete(first.groupId)
    if (last !== first) {
      this.put(last, 0)
      this.sink(last)
    }
    return first.groupId
  }

  private put(timer: Timer, index: number): void {
    timer.index = index
    this.heap[index] = timer
  }

  private rise(timer: Timer): void {
    while (timer.index > 0) {
      const { index } = timer
      const above = this.heap[(index - 1) >> 1]!
      if (above.atMs <= timer.atMs) return
      this.put(timer, above.index)
      this.put(above, index)
    }
  }

  private sink(timer: Timer): void {
    while (true) {
      const { index } = timer
      assert(this.heap[index] === timer, "a timer is at its recorded index")
      const left = this.heap[2 * index + 1]
      const right = this.heap[2 * index + 2]
      const below = right !== undefined && right.atMs < left!.atMs ? right : left
      if (below === undefined || below.atMs >= timer.atMs) return
      this.put(timer, below.index)
      this.put(below, index)
    }
  }
}
