/**
 * The place of a produce request in its connection's order [pure].
 *
 * The produce requests of a connection run concurrently, but their batches must join the segment in request order, even
 * if one request has to wait for a topic lookup or a worker thread. So each request waits until the previous one has
 * called `leave`.
 */
export class ProduceOrder {
  #before: ProduceOrder | undefined
  #hasLeft = false
  #hasFailed = false
  #waiting: (() => void) | undefined

  /** `before` is the place of the previous request, if that is still running. */
  constructor(before: ProduceOrder | undefined) {
    this.#before = before === undefined || before.#hasLeft ? undefined : before
  }

  get isFirst(): boolean {
    return this.#before === undefined || this.#before.#hasLeft
  }

  /**
   * Calls the listener once, when all earlier requests have called `leave`, or when one has called `fail`. There can be
   * only one listener.
   */
  whenFirst(listener: () => void): void {
    if (this.isFirst || this.#before!.#hasFailed) return listener()
    this.#before!.#waiting = listener
  }

  /**
   * Lets the next request proceed. It is idempotent. A request that fails may call it before its turn. The call then
   * takes effect once all earlier requests have called `leave`.
   */
  leave(): void {
    if (this.#hasLeft) return
    if (!this.isFirst) return this.whenFirst(() => (this.isFirst ? this.leave() : this.fail()))
    this.#hasLeft = true
    this.#before = undefined
    this.#waiting?.()
    this.#waiting = undefined
  }

  /** Ends the wait of the later requests, which never become first. It has no effect after this request has left. */
  fail(): void {
    this.#hasFailed = true
    const waiting = this.#waiting
    this.#waiting = undefined
    waiting?.()
  }
}
