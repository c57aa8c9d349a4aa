/**
 * Paces a burst of new clients. Accepted connections are queued, and are not read until they may start (`AdmissionPace`).
 * Their first requests then have a lower priority (`NewcomerTurns`).
 */
import { Effect } from "effect"
import { type AcceptedTransport } from "#core/ports/network.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { serverLimits } from "./limits.ts"

interface Waiting {
  readonly sinceMs: number
  /** The connection's weight in the admission rate. It is the same for all connections of a listener. */
  readonly cost: number
  readonly begin: () => void
  readonly transport: AcceptedTransport
}

export class ConnectionQueue {
  readonly #nowMs: () => number
  readonly #fork: (effect: Effect.Effect<void>) => void
  readonly #pace: AdmissionPace
  readonly #waiting: Array<Waiting> = []
  #isServing = false

  /** `fork` starts a background effect that ends with the listener. */
  constructor(nowMs: () => number, fork: (effect: Effect.Effect<void>) => void) {
    this.#nowMs = nowMs
    this.#fork = fork
    this.#pace = new AdmissionPace(nowMs())
  }

  get length(): number {
    return this.#waiting.length
  }

  /**
   * Calls `begin` now, or later with `hasWaited` set. If the connection ends while it is queued, it calls `onGone`
   * instead.
   */
  accept(
    transport: AcceptedTransport,
    { begin, onGone }: { readonly begin: (hasWaited: boolean) => void; readonly onGone: () => void }
  ): void {
    const sinceMs = this.#nowMs()
    const cost = transport.handshake === undefined ? 1 : serverLimits.tlsConnectionCost
    if (this.length === 0 && this.#pace.take(sinceMs, { waiting: 1, oldestMs: 0, cost }) === 1) return begin(false)
    let isGone = false
    transport.onClose(() => {
      isGone = true
    })
    transport.pause()
    const beginNow = (): void => {
      if (isGone) return onGone()
      begin(true)
      transport.resume()
    }
    this.#waiting.push({ sinceMs, cost, begin: beginNow, transport })
    if (this.#isServing) return
    this.#isServing = true
    this.#fork(this.#serve)
  }

  readonly #serve: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    while (this.length > 0) {
      yield* Effect.sleep(serverLimits.connectionPaceMs)
      const defect = this.#beginDue()
      if (defect !== undefined) yield* logEvent("connection.setup_internal_error", { error: defect })
    }
    this.#isServing = false
  })

  /**
   * Starts the connections that are due, and returns the first defect. A defect in one connection must not block the
   * others.
   */
  #beginDue(): string | undefined {
    const nowMs = this.#nowMs()
    const { sinceMs, cost } = this.#waiting[0]!
    const count = this.#pace.take(nowMs, { waiting: this.length, oldestMs: nowMs - sinceMs, cost })
    let defect: string | undefined
    for (const { begin, transport } of this.#waiting.splice(0, count)) {
      try {
        begin()
      } catch (error) {
        transport.destroy()
        defect ??= String(error)
      }
    }
    return defect
  }
}

const { connectionsAtOnce, connectionWaitMs, connectionPaceMs, connectionLateMs, connectionRateGrowth } = serverLimits
const leastPerMs = serverLimits.connectionsPerSecond / 1_000

/**
 * Decides how many new connections may start now.
 *
 * After an outage, thousands of clients reconnect within a second. Each client sends several requests before it can
 * produce or consume, and these cost the agent a millisecond or more per client. If the agent served all of them at
 * once, every client would wait until the last one was served, including the clients that never disconnected. So the
 * agent spreads the new connections evenly over the time that clients are willing to wait, and starts them no faster.
 * Under normal load no connection waits.
 *
 * If that even rate is more than the agent can handle, each pacing interval ends late, and even more connections would
 * be due in the next interval. The rate is therefore reduced until the agent keeps up. Clients that time out in the
 * queue reconnect, which costs less than serving all clients too late.
 */
export class AdmissionPace {
  readonly #bucket = new TokenBucket(serverLimits.connectionsPerSecond, connectionsAtOnce)
  #atMs: number
  /** The highest rate that the agent is known to keep up with. */
  #mostPerMs = 2 * leastPerMs

  constructor(nowMs: number) {
    this.#atMs = nowMs
  }

  /**
   * Returns how many connections may start. `waiting` is the queue length, `oldestMs` is how long the oldest connection
   * has waited, and `cost` is the weight of each connection.
   */
  take(
    nowMs: number,
    { waiting, oldestMs, cost = 1 }: { readonly waiting: number; readonly oldestMs: number; readonly cost?: number }
  ): number {
    const pastMs = nowMs - this.#atMs
    this.#atMs = nowMs
    const evenPerMs = (waiting * cost) / Math.max(connectionPaceMs, connectionWaitMs - oldestMs)
    // Adapt the rate only if connections were waiting for the whole time since the last call. Otherwise a long gap
    // between calls may only mean that the queue was empty, not that the agent was late.
    if (oldestMs >= pastMs) this.#adapt(evenPerMs, pastMs - connectionPaceMs)
    const perMs = Math.max(leastPerMs, Math.min(evenPerMs, this.#mostPerMs))
    this.#bucket.perSecond = perMs * 1_000
    const saved = this.#bucket.available(nowMs)
    // A busy agent calls this method late. Connections that became due during the delay start now, even beyond the
    // token bucket's capacity, so that they are not postponed to the end of the burst.
    const credit = Math.max(saved, Math.min(pastMs, oldestMs) * Math.min(evenPerMs, perMs))
    const begun = Math.min(waiting, Math.floor(credit / cost))
    this.#bucket.take(begun * cost - (credit - saved), nowMs)
    return begun
  }

  #adapt(evenPerMs: number, lateMs: number): void {
    if (lateMs > connectionLateMs) this.#mostPerMs = Math.max(leastPerMs, this.#mostPerMs / 2)
    else if (this.#mostPerMs < evenPerMs) this.#mostPerMs *= 1 + connectionRateGrowth
  }
}

/**
 * Schedules the first requests of clients that were queued in a burst of connections.
 *
 * These requests start after the requests of all other clients, and only a few start in each turn of the event loop.
 * Established clients therefore wait for one short turn of the event loop instead of the whole burst, even if the agent
 * is overloaded.
 *
 * At least one request starts in every turn of the event loop. Clients that connected earlier go first. With
 * round-robin, every client would finish its first requests only at the end of the burst.
 */
export class NewcomerTurns {
  readonly #nowMs: () => number
  readonly #fork: (effect: Effect.Effect<void>) => void
  /** The waiting requests, sorted by `order`. */
  readonly #waiting: Array<{ readonly order: number; readonly request: () => void }> = []
  #isServing = false

  /** `fork` starts a background effect that ends with the listener. */
  constructor(nowMs: () => number, fork: (effect: Effect.Effect<void>) => void) {
    this.#nowMs = nowMs
    this.#fork = fork
  }

  /** Queues a request. `order` is the sequence number of its connection, and lower numbers start first. */
  begin(order: number, request: () => void): void {
    const behind = this.#waiting.findIndex((other) => other.order > order)
    this.#waiting.splice(behind < 0 ? this.#waiting.length : behind, 0, { order, request })
    if (this.#isServing) return
    this.#isServing = true
    this.#fork(this.#serve)
  }

  readonly #serve: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    while (this.#waiting.length > 0) {
      // Yield first, so that the event loop reads what other clients have sent.
      yield* Effect.yieldNow
      const defect = this.#beginSome()
      if (defect !== undefined) yield* logEvent("request.new_client_internal_error", { error: defect })
    }
    this.#isServing = false
  })

  /** Starts some requests, and returns the first defect. A defect in one request must not block the others. */
  #beginSome(): string | undefined {
    const untilMs = this.#nowMs() + serverLimits.newcomersTurnMs
    let defect: string | undefined
    do {
      const { request } = this.#waiting.shift()!
      try {
        request()
      } catch (error) {
        defect ??= String(error)
      }
    } while (this.#waiting.length > 0 && this.#nowMs() < untilMs)
    return defect
  }
}
