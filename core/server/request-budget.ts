/**
 * The memory budget for all requests that have been read but have no response yet, across all connections [pure].
 *
 * A request reserves all its memory at once, when its first bytes have arrived (see FrameReader). No request waits for
 * memory while it holds some, so there is no deadlock. Slow senders and long polls hold memory for a long time, so they
 * are ended when other requests wait for that memory (`Connection.endIfTooSlow` and `Connection.endLongPolls`).
 *
 * Requests compete only with others of a similar size:
 * - Small requests have a quarter of the budget. Produce requests never count as small, because they hold memory until
 *   their records are durable and must not delay heartbeats.
 * - All other requests up to `requestBytesLarge` have the other three quarters. That size covers what clients send by
 *   default.
 * - Larger requests have a separate pool on top of the budget, three quarters of its size. A request that is larger
 *   than this pool runs alone.
 */
import { Budget } from "#core/model/budget.ts"
import { serverLimits } from "./limits.ts"

/**
 * A `durable` request holds its memory until its records are durable. A `brief` one holds it only while it is
 * processed.
 */
export type RequestKind = "brief" | "durable"

export class RequestBudget {
  readonly #small: Budget
  readonly #middle: Budget
  readonly #large: Budget
  readonly #requestBytesSmall: number

  constructor(bytesMax: number, requestBytesSmall: number = serverLimits.requestBytesSmall) {
    this.#requestBytesSmall = requestBytesSmall
    const smallBytes = Math.floor(bytesMax / 4)
    this.#small = new Budget(smallBytes)
    this.#middle = new Budget(bytesMax - smallBytes)
    this.#large = new Budget(bytesMax - smallBytes)
  }

  get heldBytes(): number {
    return this.#small.held + this.#middle.held + this.#large.held
  }

  /** The used part of the fuller of the two pools that produce requests use. */
  get produceUsage(): number {
    return Math.max(this.#middle.usage, this.#large.usage)
  }

  /** Whether other requests are waiting for the budget that a request of this size and kind uses. */
  isWaitedFor(bytes: number, kind: RequestKind = "brief"): boolean {
    return this.#of(bytes, kind).waiting > 0
  }

  get waiting(): number {
    return this.#small.waiting + this.#middle.waiting + this.#large.waiting
  }

  tryReserve(bytes: number, kind: RequestKind = "brief"): boolean {
    return this.#of(bytes, kind).tryReserve(bytes)
  }

  /** See `Budget.reserve`. */
  reserve(bytes: number, granted: () => void, kind: RequestKind = "brief"): () => void {
    return this.#of(bytes, kind).reserve(bytes, granted)
  }

  release(bytes: number, kind: RequestKind = "brief"): void {
    this.#of(bytes, kind).release(bytes)
  }

  #of(bytes: number, kind: RequestKind): Budget {
    if (kind === "brief" && bytes <= this.#requestBytesSmall) return this.#small
    return bytes <= serverLimits.requestBytesLarge ? this.#middle : this.#large
  }
}
