/**
 * Checks that the requests of one connection are appended in the order in which they were sent. A producer without
 * idempotence has no other protection against reordering, and worker threads validate its requests in any order.
 */
import { CheckFailed } from "../engine/check-failed.ts"

interface Appended {
  readonly request: number
  readonly offset: number
}

export class RequestOrder {
  /** The batch that was acknowledged last, by connection and partition. */
  readonly #latest = new WeakMap<object, Map<number, Appended>>()
  #requests = 0

  /** Call this right before a request is sent. Returns the function to call for each of its acknowledged batches. */
  sending(connection: object): (partition: number, offset: number) => void {
    const request = this.#requests++
    const latest = this.#latest.get(connection) ?? new Map<number, Appended>()
    this.#latest.set(connection, latest)
    return (partition, offset) => {
      const other = latest.get(partition)
      latest.set(partition, { request, offset })
      if (other !== undefined && request > other.request !== offset > other.offset)
        throw new CheckFailed("order", "two requests of one connection have changed their order", {
          partition,
          request,
          offset,
          other
        })
    }
  }
}
