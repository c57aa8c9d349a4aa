/**
 * A shared budget of bytes or calls [pure]. A caller reserves an amount before it uses it, and waits if the budget is
 * used up. This turns overload into back-pressure instead of growing memory (invariant 11).
 *
 * Reservations are granted in order of arrival, so small reservations never starve a large one. A reservation that
 * exceeds the capacity is granted when nothing else is held, because it would otherwise wait forever.
 */
import { assertAbout } from "./assert.ts"

interface Waiter {
  readonly amount: number
  readonly granted: () => void
}

export class Budget {
  readonly capacity: number
  #held = 0
  readonly #waiters = new Set<Waiter>()

  constructor(capacity: number) {
    this.capacity = capacity
  }

  get held(): number {
    return this.#held
  }

  get waiting(): number {
    return this.#waiters.size
  }

  /** The used part of the budget. All of it counts as used while a reservation waits. */
  get usage(): number {
    return this.#waiters.size > 0 ? 1 : this.#held / this.capacity
  }

  /** Whether the amount could be reserved now without exceeding the capacity. */
  hasRoomFor(amount: number): boolean {
    return this.#waiters.size === 0 && this.#held + amount <= this.capacity
  }

  /** Reserves the amount if that is possible without waiting. */
  tryReserve(amount: number): boolean {
    if (this.#waiters.size > 0 || !this.#fits(amount)) return false
    this.#held += amount
    return true
  }

  /** Calls `granted` when the amount is reserved, possibly at once. Returns a function that cancels the wait. */
  reserve(amount: number, granted: () => void): () => void {
    if (this.tryReserve(amount)) {
      granted()
      return () => {}
    }
    const waiter: Waiter = { amount, granted }
    this.#waiters.add(waiter)
    return () => {
      if (this.#waiters.delete(waiter)) this.#grant()
    }
  }

  release(amount: number): void {
    assertAbout(amount, amount >= 0 && amount <= this.#held, "a release must be within the reserved amount")
    this.#held -= amount
    this.#grant()
  }

  #fits(amount: number): boolean {
    return this.#held + amount <= this.capacity || this.#held === 0
  }

  #grant(): void {
    for (const waiter of this.#waiters) {
      if (!this.#fits(waiter.amount)) return
      this.#waiters.delete(waiter)
      this.#held += waiter.amount
      waiter.granted()
    }
  }
}
