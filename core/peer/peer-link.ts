/**
 * A link is a managed connection to one agent. It connects on first use, and reconnects if the connection is lost while
 * the link is in use.
 *
 * A link is in use while it has requests in flight, and for peerLimits.peerLinkIdleMs after the last request. After a
 * stable connection is lost, the link reconnects immediately, and makes further attempts with a backoff. During a
 * connection attempt, requests wait in call order. During a backoff, they fail immediately with the error of the last
 * attempt. A link that has been retired, for example because its agent has left, never connects again.
 *
 * Each request is attempted once. The caller decides whether to retry.
 */
import { Cause, type Clock, Effect, Exit, type Fiber, Option, Random, type Scope } from "effect"
import { pauseAfter } from "#core/model/backoff.ts"
import { limits } from "#core/model/limits.ts"
import { type Connector } from "#core/ports/connector.ts"
import { type Api, type RequestInput } from "#core/protocol/schema.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type EventName, logEvent } from "#core/telemetry/log-events.ts"
import { peerLimits } from "./limits.ts"
import { type PendingPeerRequest, type PeerConnection, type PeerRequestOptions } from "./peer-connection.ts"
import { type PeerError, refusal } from "./peer-error.ts"
import { type PeerIdentity } from "./peer-identity.ts"

/**
 * An agent and the address at which other agents reach it. An AgentRecord from the metadata store satisfies this type.
 */
export interface PeerAddress extends PeerIdentity {
  readonly peerHost: string
  /** The peer port, or 0 if the agent has no peer listener. */
  readonly peerPort: number
}

export interface PeerLink {
  readonly agent: PeerAddress
  /** Sends a request, connecting first if necessary. The timeout includes the time to connect. */
  readonly request: PeerConnection["request"]
  /** Closes the current connection. All requests fail, also those that wait for a connection. The next one reconnects. */
  readonly reset: (why: string) => void
  /** A link that is not in use is also `down`. */
  readonly state: "connected" | "connecting" | "down"
}

export interface LinkContext {
  readonly clock: Clock.Clock
  readonly connect: (agent: PeerAddress) => Effect.Effect<PeerConnection, PeerError, Scope.Scope | Connector>
  readonly run: (effect: Effect.Effect<void, never, Connector>) => Fiber.Fiber<void>
  /**
   * Returns false if the event was logged recently for this agent. This avoids duplicates, because several links to one
   * agent may be lost at the same time.
   */
  readonly mayLog: (event: EventName, agent: PeerIdentity) => boolean
}

type State = "idle" | "connecting" | "connected" | "pausing" | "retired"

/** A request that is waiting for the connection attempt. */
interface Waiter {
  readonly begin: (connection: PeerConnection) => void
  readonly fail: (error: PeerError) => void
}

export class ManagedLink implements PeerLink {
  readonly agent: PeerAddress
  readonly #context: LinkContext
  readonly #waiters = new Set<Waiter>()
  #state: State = "idle"
  #open: PeerConnection | undefined
  #downError: PeerError | undefined
  /** The fiber that runs `#keep`. */
  #fiber: Fiber.Fiber<void> | undefined
  #isKept = false
  #requests = 0
  #usedAtMs: number
  /** The number of failed attempts and short-lived connections since the last stable connection. */
  #failures = 0

  constructor(agent: PeerAddress, context: LinkContext) {
    this.agent = agent
    this.#context = context
    this.#usedAtMs = monotonicMsOf(context.clock)
  }

  get state(): PeerLink["state"] {
    return this.#state === "connected" || this.#state === "connecting" ? this.#state : "down"
  }

  get isRetired(): boolean {
    return this.#state === "retired"
  }

  get isInUse(): boolean {
    return this.#requests > 0 || monotonicMsOf(this.#context.clock) - this.#usedAtMs < peerLimits.peerLinkIdleMs
  }

  readonly request: PeerLink["request"] = (api, body, options) =>
    Effect.suspend(() => {
      if (this.#state === "retired" || this.#state === "pausing") return Effect.fail(this.#errorNow(api))
      this.#requests++
      const pending =
        this.#open === undefined ? this.#requestLater(api, body, options) : this.#open.request(api, body, options)
      return Effect.ensuring(
        pending,
        Effect.sync(() => {
          this.#requests--
          this.#usedAtMs = monotonicMsOf(this.#context.clock)
        })
      )
    })

  /** Closes the connection if the link is not in use. */
  closeIdle(): void {
    if (!this.isInUse) this.#open?.close("it is idle")
  }

  reset(why: string): void {
    this.#failWaiters(this.#errorOf("Closed", why))
    this.#open?.close(why)
  }

  retire(reason: PeerError["reason"], why: string): void {
    if (this.#state === "retired") return
    const error = this.#errorOf(reason, why)
    this.#open = undefined
    this.#downError = error
    this.#enter("retired")
    this.#failWaiters(error)
    this.#fiber?.interruptUnsafe()
  }

  #requestLater<A extends Api>(api: A, body: RequestInput<A>, { timeoutMs }: PeerRequestOptions) {
    if (this.#waiters.size >= limits.peerRequestsQueued) {
      return Effect.fail(this.#errorOf("Overloaded", `${this.#waiters.size} requests are already waiting`, api.name))
    }
    const { clock } = this.#context
    const deadlineMs = monotonicMsOf(clock) + timeoutMs
    let pending: PendingPeerRequest<A> | undefined
    const connected = Effect.callback<PendingPeerRequest<A>, PeerError>((resume) => {
      const waiter: Waiter = {
        begin: (connection) => {
          const leftMs = Math.max(1, deadlineMs - monotonicMsOf(clock))
          pending = connection.send(api, body, { timeoutMs: leftMs })
          resume(Effect.succeed(pending))
        },
        fail: (error) => resume(Effect.fail(this.#errorOf(error.reason, error.cause, api.name)))
      }
      this.#waiters.add(waiter)
      if (!this.#isKept) this.#begin()
      return Effect.sync(() => void this.#waiters.delete(waiter))
    })
    const timedOut = (): PeerError => this.#errorOf("TimedOut", `no connection within ${timeoutMs} ms`, api.name)
    return connected.pipe(
      Effect.timeoutOrElse({ duration: timeoutMs, orElse: () => Effect.fail(timedOut()) }),
      Effect.flatMap(({ response }) => response),
      Effect.onInterrupt(() => Effect.sync(() => pending?.abandon()))
    )
  }

  #begin(): void {
    this.#failures = 0
    this.#isKept = true
    this.#fiber = this.#context.run(Effect.suspend(() => this.#keep()))
  }

  /** Keeps the link connected while it is in use. */
  readonly #keep = Effect.fnUntraced(function* (this: ManagedLink) {
    while (this.isInUse) {
      this.#enter("connecting")
      const ended = yield* Effect.exit(Effect.scoped(this.#connectedOnce()))
      const error = Exit.isSuccess(ended) ? ended.value : yield* this.#failed(ended.cause)
      this.#downError = error
      const pauseMs = yield* this.#pause()
      this.#failures++
      if (pauseMs === 0 || !this.isInUse) continue
      this.#enter("pausing")
      this.#failWaiters(error)
      yield* Effect.sleep(pauseMs)
    }
    this.#isKept = false
    this.#downError = undefined
    this.#enter("idle")
  })

  /** Connects and waits until the connection closes. Returns the reason for closing. */
  readonly #connectedOnce = Effect.fnUntraced(function* (this: ManagedLink) {
    const { clock } = this.#context
    const connection = yield* this.#context.connect(this.agent)
    const connectedAtMs = monotonicMsOf(clock)
    const error = yield* Effect.callback<PeerError>((resume) => {
      connection.onClosed((closed) => {
        this.#lost(closed)
        resume(Effect.succeed(closed))
      })
      this.#connected(connection)
    })
    if (monotonicMsOf(clock) - connectedAtMs >= peerLimits.peerStableMs) this.#failures = 0
    if (this.isInUse) yield* this.#log("peer.connection_lost", error)
    return error
  })

  #connected(connection: PeerConnection): void {
    if (connection.closed || this.isRetired) return
    this.#open = connection
    this.#downError = undefined
    const waiters = [...this.#waiters]
    this.#waiters.clear()
    for (const waiter of waiters) waiter.begin(connection)
    // Sending these requests may have closed the connection.
    if (!connection.closed) this.#enter("connected")
  }

  /**
   * Handles a lost connection. The method runs synchronously, so that the next request waits for a new connection
   * instead of using the closed one.
   */
  #lost(error: PeerError): void {
    this.#open = undefined
    if (this.isRetired) return
    this.#downError = error
    this.#enter(this.isInUse ? "connecting" : "idle")
  }

  /** Returns the pause before the next attempt: none after a stable connection, and otherwise a backoff with jitter. */
  #pause(): Effect.Effect<number> {
    if (this.#failures === 0) return Effect.succeed(0)
    const { peerReconnectMs: firstMs, peerReconnectMsMax: maxMs } = peerLimits
    const longestMs = pauseAfter(this.#failures, { firstMs, maxMs })
    return Effect.map(Random.next, (random) => longestMs * (0.5 + random / 2))
  }

  /** Handles a failed connection attempt, and logs it once per outage. */
  #failed(cause: Cause.Cause<PeerError>): Effect.Effect<PeerError> {
    const failed = Option.getOrElse(Cause.findErrorOption(cause), () =>
      this.#errorOf("Unreachable", Cause.squash(cause))
    )
    const isFirst = this.#failures === 0
    // Count at least one failure, so that a failed connection attempt is always followed by a pause. Only the first
    // attempt after a lost connection is immediate.
    this.#failures = Math.max(1, this.#failures)
    return Effect.as(isFirst ? this.#log("peer.connect_failed", failed) : Effect.void, failed)
  }

  #log(event: EventName, { reason, cause }: PeerError): Effect.Effect<void> {
    const { name, peerHost, peerPort } = this.agent
    if (!this.#context.mayLog(event, this.agent)) return Effect.void
    return logEvent(event, { other: name, address: `${peerHost}:${peerPort}`, reason, cause: String(cause) })
  }

  #failWaiters(error: PeerError): void {
    const waiters = [...this.#waiters]
    this.#waiters.clear()
    for (const waiter of waiters) waiter.fail(error)
  }

  #enter(state: State): void {
    // A retired link's fiber may still be finishing.
    if (!this.isRetired) this.#state = state
  }

  /** Returns the error for a request that fails without being attempted. */
  #errorNow({ name }: Api): PeerError {
    const { reason, cause } = this.#downError!
    return this.#errorOf(reason, cause, name)
  }

  #errorOf(reason: PeerError["reason"], cause: unknown, operation = "connect"): PeerError {
    const { name, peerHost, peerPort } = this.agent
    return refusal(`${name} (${peerHost}:${peerPort})`, reason, cause, operation)
  }
}
