/**
 * Decides whether the open segment should wait briefly for more requests [pure]. The idea is that of group commit.
 *
 * A producer that keeps five requests in flight sends the next five as soon as it has the responses. If the agent wrote
 * a segment for the first request that arrives, those five requests would need three segments, and each segment has a
 * fixed cost: three PUTs, a log entry, and an update to every agent. The open segment therefore waits until it has as
 * many requests as were unanswered at the same time since the previous segment closed.
 *
 * - A segment waits only until `produceLimits.groupFlushMs` after the last response, so an idle agent never waits.
 * - A producer that sends one request at a time never waits for its own next request.
 */
import { produceLimits } from "./limits.ts"

export class GroupFlush {
  /** The number of requests that have no response yet. */
  #unanswered = 0
  /** The highest value of `#unanswered` since the previous segment closed. */
  #expected = 0
  /** The number of requests that have arrived since the previous segment closed. */
  #collected = 0
  #answeredAtMs = Number.NEGATIVE_INFINITY

  /** True if no more requests are expected, or if the open segment has only the rest of an earlier request. */
  get isComplete(): boolean {
    return this.#collected === 0 || this.#collected >= this.#expected
  }

  /** Returns how much longer the open segment may wait for the expected requests. */
  waitMs(nowMs: number): number {
    return this.isComplete ? 0 : Math.max(0, this.#answeredAtMs + produceLimits.groupFlushMs - nowMs)
  }

  requestArrived(): void {
    this.#collected++
    this.#unanswered++
    this.#expected = Math.max(this.#expected, this.#unanswered)
  }

  requestAnswered(nowMs: number): void {
    this.#unanswered--
    this.#answeredAtMs = nowMs
  }

  segmentClosed(): void {
    this.#collected = 0
    this.#expected = this.#unanswered
  }
}
