/**
 * Detects a producer that is blocked on its own window [pure] (docs/internals/decisions/0034).
 *
 * The window is the number of requests that a producer sends before it waits for a response. It is 1 for a program that
 * sends and waits, and 5 for Java's producer. No request states it, but a blocked producer has a typical rhythm:
 *
 *     request ─────────── silence ───────────▶ response ─ reaction ─▶ request
 *
 * A reaction that is much shorter than the silence is evidence that the response has released the request. The rule
 * compares only these two times, so it works at any latency and for any library.
 *
 * A faster lane often ends the blocking, and the producer would be blocked again as soon as it lost that lane.
 * `isBlocked` therefore describes the present, and `isWaiting`, which chooses the lane, has a memory.
 *
 * All times are monotonic. Requests with acks=0 have no response, and must not be reported.
 */
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { hostOfPeer } from "#core/model/host.ts"
import { RateMeter } from "#core/model/rate-meter.ts"
import { serverLimits } from "./limits.ts"

export interface WindowRequest {
  readonly arrivedAtMs: number
  /** The total size of the request's batches. */
  readonly bytes: number
  readonly isTransactional: boolean
}

/** The evidence at which a producer counts as blocked, and the most that it can collect. */
const EVIDENCE_NEEDED = 3
const EVIDENCE_MAX = 6

export class ProducerWindow {
  /** The requests that have no response yet, and the size of their batches. */
  requestsInFlight = 0
  bytesInFlight = 0
  /** The number of requests that were in flight when the producer last stalled. It is 0 until then. */
  width = 0
  /** The arrival of the last request. */
  arrivedAtMs = Number.NEGATIVE_INFINITY
  /** The rate of the batches that were admitted to the inline lane. */
  readonly inlineBytes = new RateMeter(serverLimits.inlineRateHorizonMs)
  /** The window of all connections of the same client, if this is the window of one connection. */
  readonly #client: ProducerWindow | undefined
  #evidence = 0
  #inFlightAtArrival = 0
  /** The time and the latency of the last response, unless a request has arrived since. */
  #respondedAtMs: number | undefined
  #latencyMs = 0
  #blockedUntilMs = Number.NEGATIVE_INFINITY
  #waitingUntilMs = Number.NEGATIVE_INFINITY
  #presumedUntilMs: number | undefined

  constructor(client?: ProducerWindow) {
    this.#client = client
  }

  /** Returns whether the producer's own window has limited its rate in the last few seconds. */
  isBlocked(nowMs: number): boolean {
    return nowMs < this.#blockedUntilMs
  }

  /** Returns whether the producer is blocked, and can send nothing more until it gets a response. */
  isFull(nowMs: number): boolean {
    return this.isBlocked(nowMs) && this.requestsInFlight >= this.width
  }

  /**
   * Returns whether a slow response would delay the producer's next records. That is true of:
   * - a producer that has been blocked, for as long as it stays busy;
   * - a transactional producer, because it waits for its batches before it commits;
   * - a new connection, until there was time to find out. Some programs connect again for each record.
   */
  isWaiting(nowMs: number): boolean {
    const isPresumed = this.#presumedUntilMs !== undefined && nowMs < this.#presumedUntilMs
    return isPresumed || nowMs < this.#waitingUntilMs || this.#client?.isWaiting(nowMs) === true
  }

  /** Returns the time since the last response, or 0 while a request is in flight. */
  idleMs(nowMs: number): number {
    return this.requestsInFlight === 0 ? nowMs - (this.#respondedAtMs ?? nowMs) : 0
  }

  requestArrived(request: WindowRequest): void {
    const { arrivedAtMs: nowMs, bytes, isTransactional } = request
    this.#presumedUntilMs ??= nowMs + serverLimits.waitingPresumedMs
    if (this.#respondedAtMs !== undefined) this.#weighReaction(this.#respondedAtMs, nowMs)
    const staysBusy = nowMs < this.#waitingUntilMs && nowMs - this.arrivedAtMs < serverLimits.busyRequestGapMs
    if (isTransactional || staysBusy || this.isBlocked(nowMs)) {
      this.#waitingUntilMs = nowMs + serverLimits.waitingRememberedMs
    }
    this.#respondedAtMs = undefined
    this.arrivedAtMs = nowMs
    this.#inFlightAtArrival = ++this.requestsInFlight
    this.bytesInFlight += bytes
    this.#client?.requestArrived(request)
  }

  /** Must be called once for each request, even if its connection has closed. */
  responseLeft(request: WindowRequest, nowMs: number): void {
    this.requestsInFlight--
    this.bytesInFlight -= request.bytes
    this.#respondedAtMs = nowMs
    this.#latencyMs = nowMs - request.arrivedAtMs
    this.#client?.responseLeft(request, nowMs)
  }

  #weighReaction(respondedAtMs: number, nowMs: number): void {
    const silenceMs = respondedAtMs - this.arrivedAtMs
    const reactionMs = nowMs - respondedAtMs
    // In a dense stream of requests, some request follows every response closely.
    if (8 * silenceMs <= this.#latencyMs) return
    if (4 * reactionMs > silenceMs) {
      // A long pause proves little, because the producer may have been waiting for another agent.
      const wasIdle = this.requestsInFlight === 0 && 2 * reactionMs > silenceMs
      this.#evidence = Math.max(0, this.#evidence - (wasIdle ? 1 / 8 : 2))
      return
    }
    this.width = this.#inFlightAtArrival
    this.#evidence = Math.min(EVIDENCE_MAX, this.#evidence + 1)
    if (this.#evidence >= EVIDENCE_NEEDED) this.#blockedUntilMs = nowMs + serverLimits.blockedRememberedMs
  }
}

/**
 * Creates the windows of an agent's connections. A client can have several connections to one agent, and a response on
 * one can release a request on another. Connections with the same origin therefore also report to a common window.
 */
export class ProducerWindows {
  readonly #clients = new BoundedMap<string, ProducerWindow>(serverLimits.clientWindowsRemembered)

  open(origin: {
    readonly principal: string
    readonly clientId: string | null
    readonly peer: string
  }): ProducerWindow {
    const { principal, clientId, peer } = origin
    const key = `${hostOfPeer(peer)} ${principal} ${clientId?.slice(0, serverLimits.clientIdLengthCompared)}`
    const client = this.#clients.get(key) ?? new ProducerWindow()
    this.#clients.set(key, client)
    return new ProducerWindow(client)
  }
}
