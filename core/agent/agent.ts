/**
 * An agent is a stateless Kafka broker. This layer opens the listeners last and closes them first.
 *
 * Closing the layer destroys all connections. Requests that had no response were not acknowledged, so clients resend
 * them to other agents.
 */
import { Context, Effect, Layer } from "effect"
import { connectionLimitsOf } from "#core/config/connection-limits.ts"
import { SETTINGS, type Settings } from "#core/config/settings.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { ClusterView } from "#core/ports/cluster-view.ts"
import { Network, type ServerTls } from "#core/ports/network.ts"
import { type VerifyToken } from "#core/ports/token-verifier.ts"
import { hasSasl, type SecurityProtocol } from "#core/model/security-protocol.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { redirectClientsWhenUnadvertised } from "./redirect-clients.ts"
import { agentLimits } from "./limits.ts"
import { makeLogins, serverTlsOf, subjectPrincipals } from "../security/requests/authentication.ts"
import { ConnectionAdmission } from "#core/server/connection-admission.ts"
import { type ConnectionPolicy, makeConnectionSet } from "#core/server/connection-set.ts"
import { makeKafkaDispatcher } from "./kafka-dispatcher.ts"
import { IndexPages } from "#core/fetch/index-pages.ts"
import { type SpreadingOptions } from "#core/produce/producer-spreading.ts"
import { LoginBudget } from "#core/server/login-budget.ts"
import { RequestBudget } from "#core/server/request-budget.ts"
import { limitPrincipalConnections } from "./quotas/principal-connections.ts"
import { brokerConfigsOf } from "./topics/resource-configs.ts"
import { SegmentBuffer } from "#core/produce/segment-buffer.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"
import { type BlockedLoad, forecastInline, isAutoInlineRecommended } from "#core/produce/inline/inline-conditions.ts"
import { makeServices, type ServiceOptions } from "./services.ts"

interface AgentOptions extends ServiceOptions {
  readonly host: string
  /**
   * The listeners for this region's clients come first, followed by the listeners for clients of other regions.
   * `ClusterView` uses the same listener names.
   */
  readonly listeners: ReadonlyArray<{
    readonly name: string
    readonly port: number
    readonly protocol: SecurityProtocol
    /** The region whose clients use the listener. */
    readonly clientsOf: string
  }>
  /** Required if a listener uses TLS. */
  readonly tlsIdentity?: ServerTls["identity"] | undefined
  /** Required if OAUTHBEARER is enabled. */
  readonly verifyToken?: VerifyToken | undefined
  /** See `InlineOptions`. */
  readonly hasInstantSegments?: boolean
}

export class Agent extends Context.Service<Agent, Readonly<Effect.Success<ReturnType<typeof make>>>>()(
  "meridian/core/agent/Agent"
) {}

export const layer = (options: AgentOptions) =>
  Layer.effect(Agent, make(options)).pipe(
    Layer.provide(IndexPages.layer),
    Layer.provide(SegmentBuffer.layerForClients(bufferOptionsOf(options)))
  )

const bufferOptionsOf = ({ settings, checkInline, hasInstantSegments }: AgentOptions) => ({
  ...settings,
  checkInline,
  hasInstantSegments
})

const make = Effect.fnUntraced(function* (options: AgentOptions) {
  const { settings } = options
  const { admission, principals, hasRoom } = yield* limitConnections(settings)
  const services = yield* makeServices(options, hasRoom)
  const requestBudget = new RequestBudget(settings.requestBytesInFlight)
  yield* services.metrics.observe("meridian_request_bytes_in_flight", () => [{ value: requestBudget.heldBytes }])
  yield* trackLimit("produce_memory", () => requestBudget.produceUsage)
  const policy: ConnectionPolicy = {
    dispatcher: makeKafkaDispatcher(services),
    admitPrincipal: principals.admit,
    beginLogin: yield* makeLogins(options),
    principalOfSubject: subjectPrincipals(settings),
    loginBudget: new LoginBudget(),
    frameBytesMax: settings.requestBytesMax,
    requestsInFlightMax: agentLimits.requestsInFlightPerConnection
  }
  const listeners = yield* Effect.forEach(options.listeners, (listener) =>
    listenAt(listener, options, { policy, admission, requestBudget })
  )
  return {
    ...(yield* superviseListeners(listeners)),
    /** Live counters of the data that clients have produced and fetched, by topic. Callers must not modify them. */
    traffic: services.traffic,
    clients: services.clients,
    drill: services.drill,
    drainShares: services.shares.drain,
    writePaths: writePathsOf(options, services.log)
  }
})

/** What determines the speed of this agent's producers, besides the distances. */
const writePathsOf = (options: AgentOptions, { state }: CommitLog["Service"]) => ({
  flushIntervalMs: options.settings.flushIntervalMs,
  producerBrokerIds: options.settings.producerBrokerIds,
  forecastInline: (load: BlockedLoad) => forecastInline(state, bufferOptionsOf(options), load),
  isAutoInlineRecommended: () => isAutoInlineRecommended(state, bufferOptionsOf(options))
})

/** Creates the limits on connections: in total, for each address, and for each principal. */
const limitConnections = Effect.fnUntraced(function* (settings: Settings) {
  const [log, cluster] = [yield* CommitLog, yield* ClusterView]
  const configs = () => brokerConfigsOf({ log, cluster })
  const admission = new ConnectionAdmission(() => connectionLimitsOf(configs(), settings))
  const principals = yield* limitPrincipalConnections(configs)
  yield* trackLimit("client_connections", () => admission.usage)
  const hasRoom: SpreadingOptions["hasRoom"] = ({ peer, principal }, connections) =>
    admission.hasRoom(peer, connections) && principals.hasRoom(principal, connections)
  return { admission, principals, hasRoom }
})

/** Redirects the listeners' clients when needed, and returns the functions that cover all of their connections. */
const superviseListeners = Effect.fnUntraced(function* (
  listeners: ReadonlyArray<Effect.Success<ReturnType<typeof listenAt>>>
) {
  const [cluster, metrics] = [yield* ClusterView, yield* Metrics]
  yield* Effect.forEach(listeners, (listener) => Effect.forkScoped(redirectClientsWhenUnadvertised(cluster, listener)))
  const connectionCount = (): number => listeners.reduce((sum, { count }) => sum + count(), 0)
  /** Counts the idle connections of clients that other agents serve, such as those to a bootstrap server. */
  const unusedConnectionCount = (): number =>
    listeners.reduce((sum, { name, countUnused }) => sum + (cluster.isAdvertised(name) ? 0 : countUnused()), 0)
  yield* metrics.observe("meridian_connections_open", () => [{ value: connectionCount() }])
  const endQuiet = (quietMs: number) =>
    Effect.forEach(listeners, (listener) => listener.endQuiet(quietMs), { discard: true })
  // If the first listener's port was 0, this is the port that the system chose.
  return { port: listeners[0]!.port, connectionCount, unusedConnectionCount, endQuiet }
})

const listenAt = Effect.fnUntraced(function* (
  place: AgentOptions["listeners"][number],
  { host, settings, tlsIdentity }: AgentOptions,
  shared: {
    readonly policy: ConnectionPolicy
    readonly admission: ConnectionAdmission
    readonly requestBudget: RequestBudget
  }
) {
  const { name: listener, protocol } = place
  const idleMs = settings.connectionIdleMs
  const { admission, requestBudget } = shared
  const policy = hasSasl(protocol) ? shared.policy : { ...shared.policy, beginLogin: undefined }
  const network = yield* Network
  const { counters, observe } = yield* Metrics
  const connections = yield* makeConnectionSet({ listener, idleMs, requestBudget, counters })
  const onRefused = (): void => void counters.connectionsRefused++
  const port = yield* network.listen({
    host,
    port: place.port,
    tls: serverTlsOf(protocol, settings, tlsIdentity),
    tlsOnThreads: true,
    // Use the highest possible value here, because `admission` enforces the current limit.
    connectionsMax: SETTINGS.connectionsMax.max,
    onConnection: (transport) => {
      const onEnd = admission.admit(transport.peer)
      if (onEnd !== undefined) return connections.accept(transport, { ...policy, onEnd })
      transport.destroy()
      onRefused()
    },
    onRefused
  })
  yield* observe("meridian_listener_connections", () => [
    { value: connections.count(), attributes: { listener, protocol } }
  ])
  return { ...connections, name: listener, port }
})
