/**
 * Manages the connections of one listener. It runs their requests, closes stalled and idle connections, and logs
 * faults. Everything ends with the scope.
 */
import { Clock, Effect, FiberSet, type Scope } from "effect"
import { type AcceptedTransport } from "#core/ports/network.ts"
import { monotonicMs, monotonicMsOf } from "#core/runtime/monotonic.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { hostOfPeer } from "#core/model/host.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { ConnectionQueue, NewcomerTurns } from "./connection-queue.ts"
import { serverLimits } from "./limits.ts"
import { type RequestBudget } from "./request-budget.ts"
import { Connection, type ConnectionContext } from "./connection.ts"
import { type ResponseFrame, type Hangup } from "./request.ts"
import { TlsHandshakes } from "./tls-handshakes.ts"

interface ConnectionSetOptions {
  /** The name of the listener. */
  readonly listener: string
  readonly idleMs: number
  /** If false, new connections are never queued (connection-queue.ts). */
  readonly isPaced?: false
  readonly requestBudget: RequestBudget
  readonly counters: { connectionsAccepted: number; connectionsFailed: number; socketsPaused: number }
}

/** The listener's policy for a connection. */
export interface ConnectionPolicy extends Omit<
  ConnectionContext,
  "requestBudget" | "principal" | "beginInTurn" | "fork" | "nowMs" | "after" | "onPaused" | "onEnd"
> {
  /** Called after the handshake at a listener with TLS, before the first request. */
  readonly onHandshake?: (tls: AcceptedTransport["tls"]) => void
  /**
   * Maps a certificate subject to a principal, or returns undefined to reject the client. Without this function, all
   * clients are anonymous.
   */
  readonly principalOfSubject?: (subject: string) => string | undefined
  /** Called once when the connection ends, for any reason. */
  readonly onEnd?: () => void
  /** Called every few seconds. It returns a reason if the connection must be closed now. */
  readonly overdue?: (nowMs: number) => string | undefined
}

interface ConnectionSet {
  readonly accept: (transport: AcceptedTransport, policy: ConnectionPolicy) => void
  readonly count: () => number
  /** Counts the connections that have had no request for `serverLimits.unusedConnectionMs`. */
  readonly countUnused: () => number
  /**
   * Completes long polls, and closes connections that have been idle for `quietMs`. If `quietMs` is 0, it closes all
   * connections that have no request in flight. A stopping agent calls this repeatedly.
   */
  readonly endQuiet: (quietMs: number) => Effect.Effect<void>
  /**
   * Redirects clients to other agents. It completes their long polls at once. After `serverLimits.redirectMs`, it
   * closes each connection that is still open, between two requests. Some clients (sarama) keep sending requests to
   * this agent until their connection is closed. New connections are not affected.
   */
  readonly redirectClients: Effect.Effect<void>
}

const SWEEP_INTERVAL_MS = 5_000
const MEMORY_CHECK_INTERVAL_MS = 1_000

export const makeConnectionSet = Effect.fnUntraced(function* (
  options: ConnectionSetOptions
): Effect.fn.Return<ConnectionSet, never, Scope.Scope> {
  const { listener, counters, requestBudget } = options
  const open = new Map<Connection, ConnectionPolicy>()
  const requests = yield* FiberSet.make<ResponseFrame | Hangup>()
  const fork = yield* FiberSet.runtime(requests)()
  const events = yield* FiberSet.make<void>()
  const report = yield* FiberSet.runtime(events)()
  const clock = yield* Clock.Clock
  const nowMs = (): number => monotonicMsOf(clock)
  const turns = new NewcomerTurns(nowMs, report)
  const logClosed = closedConnectionLog(listener, nowMs)
  const serve: Serve = (transport, policy, { hasWaited, principal }) => {
    const order = counters.connectionsAccepted++
    const context: ConnectionContext = {
      ...policy,
      principal,
      requestBudget,
      beginInTurn: hasWaited ? (request) => turns.begin(order, request) : undefined,
      get frameBytesMax() {
        return policy.frameBytesMax
      },
      fork: (effect) => fork(effect),
      nowMs,
      after: (ms, callback) => {
        const fiber = report(Effect.andThen(Effect.sleep(ms), Effect.sync(callback)))
        return () => fiber.interruptUnsafe()
      },
      onPaused: () => void counters.socketsPaused++,
      onEnd: (connection, reason, manner) => {
        open.delete(connection)
        policy.onEnd?.()
        if (manner === "orderly") return
        counters.connectionsFailed++
        if (manner === "refused") return
        report(logClosed(connection.info.peer, reason))
      }
    }
    const connection = new Connection(transport, listener, context)
    if (!connection.isEnded) open.set(connection, policy)
  }
  const queue = new ConnectionQueue(nowMs, report)
  const handshakes = new TlsHandshakes({ listener, nowMs, fork: report, counters })
  const accept = acceptor(options.isPaced === false ? undefined : queue, handshakes, serve)
  const bounds = { idleMs: options.idleMs, stalledMs: serverLimits.socketStalledMs }
  const checkEach = (check: Check) => checkAll(open, listener, check)
  const sweep = checkEach((connection, policy, nowMs) => {
    const overdue = policy.overdue?.(nowMs)
    if (overdue === undefined) connection.sweep(nowMs, bounds)
    else connection.end(overdue, "fault")
  }).pipe(Effect.map(() => handshakes.endOverdue()))
  const freeMemory = checkEach((connection, _, nowMs) => {
    connection.endIfTooSlow(nowMs)
    connection.endLongPolls(nowMs)
  })
  const freeMemoryIfNeeded = Effect.suspend(() => (requestBudget.waiting === 0 ? Effect.void : freeMemory))
  yield* startBackgroundTask({ work: sweep, pauseMs: SWEEP_INTERVAL_MS })
  yield* startBackgroundTask({ work: freeMemoryIfNeeded, pauseMs: MEMORY_CHECK_INTERVAL_MS })
  const endQuiet = (quietMs: number) =>
    checkEach((connection, _, nowMs) => {
      connection.endWaits()
      if (quietMs === 0) connection.endBetweenRequests()
      else connection.sweep(nowMs, { ...bounds, idleMs: quietMs })
    }).pipe(Effect.map(() => (quietMs === 0 ? handshakes.endAll() : undefined)))
  const count = (): number => open.size + queue.length + handshakes.count
  const countUnused = (): number => countIdle(open, nowMs() - serverLimits.unusedConnectionMs)
  return { accept, count, countUnused, endQuiet, redirectClients: redirectClients(open, listener) }
})

/**
 * Logs connections that were closed because of a fault. Any client that reaches the port can cause a fault, so warnings
 * are rate-limited per host. Events above the limit are logged at debug level.
 */
const closedConnectionLog = (listener: string, nowMs: () => number) => {
  const limiter = new LogLimiter({ pauseMs: serverLimits.closedLogMs, keysMax: serverLimits.refusedClientsMax })
  return (peer: string, reason: string): Effect.Effect<void> => {
    const admitted = limiter.admit(hostOfPeer(peer), nowMs())
    const level = admitted === undefined ? "Debug" : "Warn"
    return logEvent("connection.closed", { peer, listener, reason, ...admitted }, level)
  }
}

type Serve = (
  transport: AcceptedTransport,
  policy: ConnectionPolicy,
  client: { readonly hasWaited: boolean; readonly principal?: string | undefined }
) => void

/** A new connection waits in the queue, performs the TLS handshake if the listener has TLS, and is then served. */
const acceptor =
  (queue: ConnectionQueue | undefined, handshakes: TlsHandshakes, serve: Serve): ConnectionSet["accept"] =>
  (transport, policy) => {
    const onGone = (): void => policy.onEnd?.()
    const begin = (hasWaited: boolean): void => {
      if (transport.handshake === undefined) return serve(transport, policy, { hasWaited })
      handshakes.begin(transport, transport.handshake, (secured) => {
        if (secured === undefined) return onGone()
        policy.onHandshake?.(secured.tls)
        const subject = secured.tls?.subject
        if (subject === undefined || policy.principalOfSubject === undefined)
          return serve(secured, policy, { hasWaited })
        const principal = policy.principalOfSubject(subject)
        if (principal !== undefined) return serve(secured, policy, { hasWaited, principal })
        handshakes.refuse(
          secured,
          `no rule in ssl.principal.mapping.rules yields a user name for "${subject}": add a rule for it`
        )
        onGone()
      })
    }
    if (queue === undefined) begin(false)
    else queue.accept(transport, { begin, onGone })
  }

type OpenConnections = ReadonlyMap<Connection, ConnectionPolicy>

const countIdle = (open: OpenConnections, sinceMs: number): number =>
  open.keys().reduce((sum, connection) => sum + Number(connection.isIdleSince(sinceMs)), 0)

const redirectClients = (open: OpenConnections, listener: string): Effect.Effect<void> =>
  Effect.gen(function* () {
    const sent = new Map(open)
    yield* checkAll(sent, listener, (connection) => connection.endWaits())
    yield* Effect.sleep(serverLimits.redirectMs)
    for (let attempt = 0; attempt < serverLimits.redirectAttemptsMax && sent.size > 0; attempt++) {
      yield* checkAll(sent, listener, (connection) => {
        connection.endBetweenRequests()
        if (connection.isEnded) sent.delete(connection)
      })
      yield* Effect.sleep(serverLimits.redirectAttemptMs)
    }
  })

type Check = (connection: Connection, policy: ConnectionPolicy, nowMs: number) => void

const checkAll = (open: OpenConnections, listener: string, check: Check): Effect.Effect<void> =>
  Effect.flatMap(monotonicMs, (nowMs) => {
    let defect: string | undefined
    for (const [connection, policy] of open) {
      // A defect in one connection must not keep all others open forever.
      try {
        check(connection, policy, nowMs)
      } catch (error) {
        defect ??= String(error)
      }
    }
    return defect === undefined ? Effect.void : logEvent("connection.check_internal_error", { listener, error: defect })
  })
