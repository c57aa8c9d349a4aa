/**
 * Runs an agent with one topology, from its start to its stop.
 *
 * This file opens the adapters and passes them to composition.ts. The Kafka listeners open after the agent has applied
 * the log and joined the cluster, and they close first. If the database is down at the start, archive-reader.ts uses
 * their ports until then. Everything must close with the scope, because the same process
 * may restart the agent.
 */
import { resolve } from "node:path"
import { Effect, Layer, type Scope } from "effect"
import * as EntropyLayer from "#backends/entropy.ts"
import { traced } from "#backends/metadata/traced.ts"
import * as TcpConnector from "#backends/network/tcp-connector.ts"
import * as Tcp from "#backends/network/tcp.ts"
import * as Agent from "#core/agent/agent.ts"
import { makeFirstUser } from "#core/security/requests/first-user.ts"
import { type AclModeMissing } from "#core/security/authorization/stated-mode.ts"
import { CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { PeerSecurity } from "#core/peer/peer-security.ts"
import { type MetadataError, MetadataStore } from "#core/ports/metadata-store.ts"
import { type ListenError } from "#core/ports/network.ts"
import { StopTimeLeftMs } from "#core/runtime/stop-deadline.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { Tracing } from "#core/telemetry/tracing.ts"
import { type OldAgentsRunning } from "#core/log/migrate/migration.ts"
import { type NameTaken } from "#regions/agent-name.ts"
import * as Membership from "#regions/membership.ts"
import { needsHttps, needsHttpTls, showsClientsWithoutToken } from "#regions/topology/exposure.ts"
import { formDigest } from "#regions/topology/form.ts"
import { ignoredAcls, topologyWarnings } from "#regions/topology/warnings.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { type CommandFailed, failed, invalid, explainMetadata } from "../process/command-failed.ts"
import { openBuckets } from "../stores/buckets.ts"
import {
  durabilityPolicyOf,
  type OpenedMetadata,
  openMetadata,
  whileServerIsLost
} from "../stores/metadata-database.ts"
import { type AgentPlan } from "./agent-plan.ts"
import { makeArchiveReader } from "./archive-reader.ts"
import { type BearerTokens, watchBearerTokens } from "../security/bearer-tokens.ts"
import * as BucketOwnership from "#replication/buckets/ownership.ts"
import { type CertificateWatch, watchListenerCertificate } from "../security/certificate-watch.ts"
import { type ArchiveUnprotected } from "#replication/archive/protection.ts"
import * as Composition from "./composition.ts"
import { type Credentials, watchCredentials } from "../security/credentials-watch.ts"
import { DatabaseSpace } from "#reports/status/overview/database-space.ts"
import { emulationOf } from "./emulation.ts"
import { type HttpState } from "./http-state.ts"
import { instrument, type InstrumentedMetadata } from "./instrumented-metadata.ts"
import { logLifecycle } from "./lifecycle-log.ts"
import { type LogWriter } from "./log-writer.ts"
import { mirrorAdapters } from "./source-security.ts"
import { observeAgent } from "./metrics.ts"
import {
  advertisedHost,
  explainListenError,
  httpAddressOf,
  httpHostNames,
  httpHostOf,
  httpListenHost,
  peerListenHost
} from "./ports.ts"
import { observeCost } from "#reports/cost/metrics.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { AgentStatus } from "#reports/status/agent-status.ts"
import { type ProcessFacts, type TopologyChanges } from "#reports/status/own-report.ts"
import { dnsReverseLookup } from "../security/reverse-names.ts"
import { readFirstPassword } from "../security/user-password.ts"
import { ControlPlane } from "./control-plane.ts"
import { definedFields } from "#core/model/json.ts"
import { type DatabaseSurvival } from "#core/ports/database-survival.ts"
import { type SurvivalReport } from "#regions/agent-report.ts"
import { reportToSupervisor } from "./supervisor-message.ts"
import * as Telemetry from "./telemetry.ts"
import { configureBufferPool, observeBufferPool, observeThreads, threadsLayer } from "./threads.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"
import { programLimits } from "../limits.ts"
import { writeErrorLine } from "../process/error-line.ts"
import { endProcess } from "../process/process-end.ts"

/** The parts of the process that survive a restart of the agent. */
export interface AgentProcess {
  readonly name: string
  readonly writer: LogWriter
  readonly exports: Telemetry.Exports
  readonly http: HttpState
  readonly httpPort: number
  readonly changes: TopologyChanges
  readonly end: EndDeadline
  /** Called when the agent can serve clients for the first time. */
  readonly onReady: () => void
}

interface Options extends AgentPlan, AgentProcess {
  readonly name: string
  /** The certificate of `security.tls`. */
  readonly certificate: CertificateWatch | undefined
  readonly tokens: BearerTokens | undefined
  readonly credentials: Credentials
}

const NAME_LOST =
  "another process has taken this agent's name while this agent did not renew its membership: give one of them a different --name"

/** Runs until interrupted. */
export const runAgent = (plan: AgentPlan, process: AgentProcess): Effect.Effect<never, CommandFailed> =>
  Effect.gen(function* () {
    const certificate = yield* watchListenerCertificate(plan, dnsReverseLookup, httpHostOf(plan))
    const tokens = yield* watchBearerTokens(plan.topology.settings)
    const credentials = yield* watchCredentials(plan.topology.security)
    process.http.tokens = credentials.httpTokens
    process.http.hostNames = httpHostNames(plan)
    process.http.identity = certificate?.identity
    process.http.needsTls = needsHttpTls(plan.topology)
    yield* configureBufferPool(plan.topology.settings)
    return yield* agent({ ...plan, ...process, certificate, tokens, credentials })
  }).pipe(Effect.scoped, Effect.provide(threadsLayer(plan.topology.settings)))

const agent = Effect.fnUntraced(function* (options: Options): Effect.fn.Return<never, CommandFailed, Scope.Scope> {
  const { name, region, zone, version, topology, http, roles, agentGroup, file } = options
  const telemetry = yield* Telemetry.make({ agent: name, region, zone, version }, options.exports)
  http.begin(telemetry.serveMetrics)
  yield* logLifecycle(options)
  for (const why of topologyWarnings(topology)) yield* logEvent("topology.weakness", { why })
  const emulation = emulationOf(topology, region)
  const openedBuckets = yield* openBuckets(topology.buckets, emulation.bucket)
  const ownership = BucketOwnership.make(openedBuckets, (bucket) => !isInMemory(topology, bucket))
  const { buckets } = ownership
  const agentParts = { ...listenerParts(options), roles, agentGroup, file, ownership }
  const services = yield* Layer.build(processServices(options, telemetry))
  const reader = yield* makeArchiveReader(agentParts).pipe(Effect.provide(TcpConnector.layer), Effect.provide(services))
  const onWaiting = (reason: string): void => http.waiting(reason, reader.describe)
  const waiting = { topology, onWaiting, onOutage: reader.setNeeded }
  const direct = yield* openMetadata({ ...waiting, region, name, buckets: openedBuckets })
  const opened = emulation.database(direct)
  http.starting(reader.describe)
  const databaseSpace = new DatabaseSpace()
  const metadata = instrument(traced(opened.store, topology.metadata.kind, yield* Tracing), databaseSpace.ended)
  const database = () => databaseReport(opened, metadata, databaseSpace, topology)
  const composition = Composition.layer({
    ...agentParts,
    changes: options.changes,
    onJoined: reader.setNeeded(false),
    databaseDurability: opened.durability,
    primaryRegion: opened.primaryRegion,
    process: processFactsOf(options, opened, database)
  })
  const running = Effect.gen(function* () {
    const membership = yield* Membership.Membership
    const { notReady, degraded, logStopped } = yield* AgentStatus
    yield* Effect.forkScoped(createFirstUser(topology))
    yield* databaseSpace.startWatching(opened.store, membership.self.nodeId)
    const parts = { region, buckets, metadataCalls: metadata.calls, database, notReady }
    yield* observeAgent({ ...parts, listener: options.listeners[0].name, logLinesDropped: options.writer.droppedCount })
    yield* observeCost(region, topology, buckets, (yield* QuorumStatus).counters.buckets)
    yield* Telemetry.observeProcess
    yield* Telemetry.trackProcessLimits(topology.settings.memoryBytes)
    yield* observeThreads(topology.settings)
    yield* observeBufferPool
    yield* trackLimit("database_connections", opened.connectionUsage)
    for (const each of [options.certificate, options.tokens, options.credentials]) yield* each?.observe ?? Effect.void
    http.topology = formDigest(file.form)
    http.running({ notReady, degraded, status: (yield* ControlPlane).clusterStatus })
    yield* Effect.addFinalizer(() => options.end.begin)
    yield* Effect.forkScoped(reportReady(options, notReady, (yield* Agent.Agent).port))
    return yield* Effect.raceFirst(
      Effect.andThen(membership.superseded, failed(NAME_LOST)),
      Effect.flatMap(logStopped, (why) => failed(`the commit log cannot be followed any further: ${why}`))
    )
  })
  const adapters = Layer.mergeAll(
    Layer.succeed(MetadataStore, metadata.store),
    mirrorAdapters,
    Layer.succeed(StopTimeLeftMs, options.end.leftMs),
    emulation.connector(direct.store)
  )
  return yield* Effect.scoped(running).pipe(
    Effect.provide(Layer.provideMerge(composition, adapters)),
    Effect.provide(services),
    whileServerIsLost(waiting),
    Effect.mapError((error) => explain(options, error))
  )
})

/** The services that the agent shares with its archive reader. */
const processServices = ({ credentials }: Options, { provider, series }: Telemetry.Telemetry) =>
  Layer.mergeAll(
    Layer.succeed(PeerSecurity, credentials.peers),
    Metrics.layer(provider, series),
    EntropyLayer.layer,
    Tcp.layer
  )

const createFirstUser = Effect.fnUntraced(function* ({ security: { firstUser } }: Topology) {
  if (firstUser === undefined) return
  yield* makeFirstUser(yield* CommitLog, { ...firstUser, readPassword: readFirstPassword(firstUser) })
})

const processFactsOf = (
  options: Options,
  opened: OpenedMetadata,
  database: ProcessFacts["database"]
): ProcessFacts => ({
  version: options.version,
  httpAddress: httpAddressOf(options),
  needsHttps: needsHttps(options.topology, httpHostOf(options)),
  showsClientsWithoutToken: showsClientsWithoutToken(options.topology, httpListenHost(options)),
  topologyFile: options.config && resolve(options.config),
  uptimeMs: () => process.uptime() * 1_000,
  database,
  warnings: ({ security }) => ({
    databaseServers: opened.outOfUse(),
    credentials: [...(options.certificate?.warnings() ?? []), ...options.credentials.warnings()],
    acls: ignoredAcls(options.topology, security.acls.rows.size),
    guestPorts: options.unknownGuests.map(unknownGuestText)
  })
})

const isInMemory = ({ buckets }: Topology, bucket: string): boolean =>
  buckets.some(({ name, location }) => name === bucket && location.kind === "memory")

const unknownGuestText = (region: string): string =>
  `--guest-port ${region}: the topology no longer has this region: remove the flag, or the agent will fail at its next start`

const listenerParts = (options: Options) => {
  const { name, region, zone, host, listeners, peerPort } = options
  return {
    agent: { name, region, zone, peerHost: options.advertisedPeerHost ?? advertisedHost(options), peerPort },
    host,
    peerHost: peerListenHost(options),
    listeners,
    clientSubnets: options.clientSubnets,
    tlsIdentity: options.certificate?.identity,
    verifyToken: options.tokens?.verify
  }
}

/**
 * Reports that the agent is ready, once it is. Until then, the function logs the reasons why the agent is not ready
 * every `READY_LOG_MS`.
 */
const reportReady = Effect.fnUntraced(function* (
  options: Options,
  notReady: () => ReadonlyArray<string>,
  kafkaPort: number
) {
  const ports = { kafkaPort, httpPort: options.httpPort }
  for (let waitedMs = 0; notReady().length > 0; waitedMs += READY_POLL_MS) {
    if (waitedMs % READY_LOG_MS === READY_LOG_MS - READY_POLL_MS) {
      yield* logEvent("agent.not_ready", { reasons: notReady() })
    }
    yield* Effect.sleep(READY_POLL_MS)
  }
  options.onReady()
  yield* logEvent("agent.ready", ports)
  if (options.supervised) yield* Effect.promise(() => reportToSupervisor({ type: "ready", ...ports }))
})

const READY_POLL_MS = 20
const READY_LOG_MS = 5_000

/** The refusals whose message already tells the operator what to change. */
type StartRefused = NameTaken | OldAgentsRunning | AclModeMissing | ArchiveUnprotected

const explain = (
  plan: AgentPlan,
  error: CommandFailed | MetadataError | CommitLogError | ListenError | StartRefused
): CommandFailed => {
  switch (error._tag) {
    case "CommandFailed":
      return error
    case "ListenError":
      return explainListenError(plan, error)
    case "MetadataError":
      return explainMetadata(error)
    case "CommitLogError":
      return failed(`the commit log cannot be read: ${causeText(error.cause)}`)
    default:
      return invalid(error.message)
  }
}

/**
 * Exits the process if the agent does not stop in time, whatever hangs. The supervisor can then restart it without
 * having to kill it.
 */
export class EndDeadline {
  readonly #http: HttpState
  #timer: NodeJS.Timeout | undefined
  #exitAtMs = Infinity

  constructor(http: HttpState) {
    this.#http = http
  }

  /** Starts the timer that exits the process, unless `clear` is called first. */
  readonly begin: Effect.Effect<void> = Effect.sync(() => {
    this.#http.waiting("the agent is stopping")
    const end = (): void => {
      writeErrorLine("the agent did not stop in time and exits now", "agent.stop_timed_out")
      endProcess(1)
    }
    this.#timer = setTimeout(end, programLimits.agentEndMs).unref()
    this.#exitAtMs = performance.now() + programLimits.agentEndMs
  })

  readonly leftMs = (): number => this.#exitAtMs - programLimits.agentEndReserveMs - performance.now()

  /** Cancels the timer, because the agent has stopped and the process continues. */
  clear(): void {
    clearTimeout(this.#timer)
    this.#exitAtMs = Infinity
  }
}

/** Builds the database section of an agent's status report from what the database adapter knows. */
const databaseReport = (
  opened: OpenedMetadata,
  metadata: InstrumentedMetadata,
  space: DatabaseSpace,
  topology: Topology
): ReturnType<ProcessFacts["database"]> => {
  const survival = opened.survival()
  const durability = opened.durability()
  const postgres = durability.kind === "postgres" ? durability : undefined
  const { isRequired } = durabilityPolicyOf(topology)
  return definedFields({
    latencyMs: metadata.latencyMs(),
    fullWhy: space.fullWhy(),
    server: opened.inUse(),
    primaryRegion: opened.primaryRegion(),
    refusedWhy: opened.refusal(),
    hasStandby: postgres && postgres.survives !== "unknown" ? postgres.survives === "region" : undefined,
    needsStandby: postgres && isRequired,
    failover: postgres?.failover,
    survival: survival && survivalReport({ ...survival, isRegionGoalExpected: isRequired })
  })
}

const survivalReport = ({ actual, isRegionGoalExpected, why }: DatabaseSurvival): SurvivalReport => ({
  goal: actual?.goal ?? "unknown",
  isRegionGoalExpected,
  regions: actual?.regions ?? [],
  primaryRegion: actual?.primaryRegion ?? null,
  secondaryRegion: actual?.secondaryRegion ?? null,
  why: why ?? null
})
