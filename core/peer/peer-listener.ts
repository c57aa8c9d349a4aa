/**
 * The listener on which an agent serves other agents. It uses Kafka's framing with the agents' own APIs (peer-session.ts).
 *
 * Connections, budgets and dispatch are shared with the Kafka listener (core/server), with three differences:
 * - All requests run concurrently, because a submit takes as long as a commit.
 * - Request memory is not reused, so handlers may keep references to request bytes.
 * - Until a connection is accepted, it may send only small frames, and only for a short time.
 */
import { Clock, Effect, type Scope } from "effect"
import { type ConnectionPolicy, makeConnectionSet } from "#core/server/connection-set.ts"
import { makeDispatcher } from "#core/server/dispatcher.ts"
import { RequestBudget } from "#core/server/request-budget.ts"
import { limits } from "#core/model/limits.ts"
import { type ListenError, Network, NO_CERTIFICATE } from "#core/ports/network.ts"
import { serverLimits } from "#core/server/limits.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { Metrics, makeCounters, type Counters } from "#core/telemetry/metrics.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { hostOfPeer } from "#core/model/host.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { peerLimits } from "./limits.ts"
import { PeerGreeting } from "./peer-greeting.ts"
import { type PeerIdentity } from "./peer-identity.ts"
import { NO_PEER_SECURITY, type PeerSecurity } from "./peer-security.ts"
import { makePeerSession, type PeerHandlers } from "./peer-session.ts"
import { byLabel } from "#core/telemetry/metrics/metric-spec.ts"

export { type PeerConnectionContext, type PeerHandlers } from "./peer-session.ts"

interface PeerListenOptions {
  readonly host: string
  /** The port to listen on. 0 selects a free port. */
  readonly port: number
  readonly self: PeerIdentity
  readonly clusterId: string
  readonly security?: PeerSecurity
  readonly handlers: PeerHandlers
  readonly connectionsMax: number
}

const LISTENER = "peers"

/**
 * Starts listening and returns the port. When the scope closes, connections are closed and handlers are interrupted.
 */
export const listen = Effect.fn("PeerListener.listen")(function* (
  options: PeerListenOptions
): Effect.fn.Return<number, ListenError, Network | Metrics | Scope.Scope> {
  const network = yield* Network
  const metrics = yield* Metrics
  const clock = yield* Clock.Clock
  // The peer port has its own counters, so that the agent's counters describe only clients.
  const counters = makeCounters()
  const requestBudget = new RequestBudget(peerLimits.peerRequestBytesInFlight, peerLimits.peerRequestBytesSmall)
  const connections = yield* makeConnectionSet({
    isPaced: false,
    listener: LISTENER,
    idleMs: peerLimits.peerConnectionIdleMs,
    requestBudget,
    counters
  })
  yield* observe(metrics, counters, connections.count)
  yield* metrics.observe("meridian_peer_request_bytes_in_flight", () => [{ value: requestBudget.heldBytes }])

  const { self, clusterId, handlers, security = NO_PEER_SECURITY } = options
  const refusalsOf = refusalLog(clock, counters)
  const policyOf = (address: string): ConnectionPolicy => {
    const greeting = new PeerGreeting({ self, clusterId, security, onRefused: refusalsOf(address) })
    const session = makePeerSession(greeting, handlers)
    const acceptedAtMs = monotonicMsOf(clock)
    return {
      dispatcher: makeDispatcher({ served: session.served, counters, clock }),
      get frameBytesMax() {
        return greeting.peer === undefined ? peerLimits.peerHelloBytesMax : limits.peerFrameBytesMax
      },
      requestsInFlightMax: limits.peerRequestsInFlight,
      unorderedRequestsMax: peerLimits.peerGroupRequestsInFlight,
      onHandshake: (tls) => greeting.secured(tls),
      onEnd: session.closed,
      overdue: (nowMs) => {
        const isLate = greeting.peer === undefined && nowMs - acceptedAtMs >= peerLimits.peerHelloMs
        return isLate ? "it did not identify itself in time" : undefined
      }
    }
  }
  return yield* network.listen({
    host: options.host,
    port: options.port,
    connectionsMax: options.connectionsMax,
    tls: (security.tls ?? security.databaseSecret) && {
      identity: security.tls?.identity ?? (() => NO_CERTIFICATE),
      sharedKey: security.databaseSecret,
      clientAuth: "required"
    },
    onConnection: (transport) => connections.accept(transport, policyOf(transport.peer)),
    onRefused: () => void counters.connectionsRefused++
  })
})

/** A refused agent retries continuously, so refusals are logged at a limited rate for each host. */
const refusalLog = (clock: Clock.Clock, counters: Counters) => {
  const logged = new LogLimiter({ pauseMs: serverLimits.refusalLogMs, keysMax: serverLimits.refusedClientsMax })
  return (peer: string) =>
    (reason: string): Effect.Effect<void> => {
      counters.connectionsRefused++
      return logged.admit(hostOfPeer(peer), monotonicMsOf(clock)) === undefined
        ? Effect.void
        : logEvent("peer.connection_refused", { peer, reason })
    }
}

const observe = Effect.fnUntraced(function* (metrics: Metrics["Service"], counters: Counters, open: () => number) {
  yield* metrics.observe("meridian_peer_connections_open", () => [{ value: open() }])
  yield* metrics.observe("meridian_peer_connections", () =>
    byLabel("outcome", {
      accepted: counters.connectionsAccepted,
      refused: counters.connectionsRefused,
      failed: counters.connectionsFailed
    })
  )
  yield* metrics.observe("meridian_peer_sockets_paused", () => [{ value: counters.socketsPaused }])
  yield* metrics.observe("meridian_peer_requests", () =>
    byLabel("outcome", {
      answered: counters.requests,
      unsupported: counters.requestsUnsupported,
      malformed: counters.requestsMalformed,
      defective: counters.requestsDefective
    })
  )
  yield* metrics.observe("meridian_peer_bytes", () =>
    byLabel("direction", { read: counters.requestBytes, written: counters.responseBytes })
  )
})
