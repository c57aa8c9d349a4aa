/**
 * A cluster in one process, for integration and fuzz tests. Agents of three regions use real sockets on loopback. The
 * buckets and the metadata store are in memory, and each bucket has a fault plan.
 */
import { Context, Deferred, Effect, Fiber, Layer, type Scope } from "effect"
import * as entropy from "#backends/entropy.ts"
import * as tcp from "#backends/network/tcp.ts"
import * as tcpConnector from "#backends/network/tcp-connector.ts"
import { FaultPlan, make as makeFaulty } from "../fakes/faulty-object-store.ts"
import { make as instrument } from "#backends/object/instrumented.ts"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import { Agent } from "#core/agent/agent.ts"
import { RunReader } from "#core/fetch/run-reader.ts"
import { parseSettings, type Settings } from "#core/config/settings.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { type AgentGroup } from "#core/model/agent-group.ts"
import { type Role, ROLES } from "#core/model/agent-profile.ts"
import { assert } from "#core/model/assert.ts"
import { ClusterView } from "#core/ports/cluster-view.ts"
import { type Connector } from "#core/ports/connector.ts"
import { type Bucket, type ObjectStore, type ObjectStoreCounters } from "#core/ports/object-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { type ServerTls } from "#core/ports/network.ts"
import { type SecurityProtocol } from "#core/model/security-protocol.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { type ClientListener } from "#regions/topology/listeners.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { ARCHIVE_PREFIX } from "#replication/archive/layout.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { RepairStatus } from "#replication/copies/repair/repairer.ts"
import { watchBearerTokens } from "../../bin/security/bearer-tokens.ts"
import { TEST_AUTHORITY } from "../samples/certificates.ts"
import { freePort } from "../support/free-ports.ts"
import { uncachedWrites, unpublishedMetrics } from "../fakes/stand-in-layers.ts"
import { type DatabaseDurability } from "#core/ports/database-survival.ts"
import { dataPlaneLayer } from "../../bin/agent/composition.ts"
import { NO_REPAIR, surroundingsOf } from "../support/agent-parts.ts"

export const REGIONS = ["us-east-1", "us-west-2", "eu-west-1"] as const

export interface TestAgent {
  readonly region: string
  readonly port: number
  /** The ports for clients of the agent's own region. */
  readonly ports: Readonly<Partial<Record<SecurityProtocol, number>>>
  readonly listeners: ReadonlyArray<ClientListener>
  readonly log: CommitLog["Service"]
  readonly view: ClusterView["Service"]
  readonly quorum: QuorumStatus["Service"]
  readonly runs: RunReader["Service"]
  readonly repair: RepairStatus["Service"]
  readonly metrics: Metrics["Service"]
  readonly connectionCount: () => number
  /** The number of agents that this agent knows in its own region, including itself. */
  readonly neighbourCount: () => number
  /** The number of agents that this agent knows in all regions, including itself. */
  readonly memberCount: () => number
}

export interface TestCluster {
  readonly agents: ReadonlyArray<TestAgent>
  /** Faults of each region's bucket, by region. */
  readonly faults: ReadonlyMap<string, FaultPlan>
  readonly stores: ReadonlyArray<Bucket>
  readonly metadata: MetadataStore["Service"]
  /** Returns the counters of requests from the agents in region `from` to this region's bucket, except for the archive. */
  readonly asked: (from: string, bucket: string) => ObjectStoreCounters
}

/** Relayed PUTs are disabled, because agents choose them by measured latencies, which depend on the load. */
const SETTINGS = { "flush.interval.ms": 0, "log.poll.interval.ms": 5, "put.forwarding.enable": false }

export const settingsOf = (overrides: Readonly<Record<string, unknown>>): Settings => {
  const parsed = parseSettings({ ...SETTINGS, ...overrides })
  assert(parsed.ok, "the test's settings are valid")
  return parsed.settings
}

export const startCluster = Effect.fnUntraced(function* (
  options: {
    readonly settings?: Readonly<Record<string, unknown>>
    readonly metadata?: MetadataStore["Service"]
    readonly databaseDurability?: () => DatabaseDurability
    readonly agentsPerRegion?: number
    readonly isRepairing?: boolean
    readonly isRewriting?: boolean
    readonly hasGuests?: boolean
    readonly startsAtOldestFormat?: boolean
    readonly cachesWrites?: boolean
    /** The protocols of listeners in addition to the plaintext one. */
    readonly protocols?: ReadonlyArray<SecurityProtocol>
    /** Creates a region's bucket. The default is a bucket in memory. */
    readonly makeBucket?: (region: string) => Effect.Effect<ObjectStore, unknown, Scope.Scope>
  } = {}
): Effect.fn.Return<TestCluster, unknown, Scope.Scope> {
  const settings = settingsOf(options.settings ?? {})
  const metadata = options.metadata ?? (yield* makeMemoryMetadata)
  const faults = new Map(REGIONS.map((region) => [region as string, new FaultPlan()]))
  const makeBucket = options.makeBucket ?? ((bucket) => Effect.sync(() => makeMemoryBucket({ bucket })))
  const stores = yield* Effect.forEach(REGIONS, (region) =>
    Effect.map(makeBucket(region), (inner): Bucket => {
      const store = makeFaulty(inner, faults.get(region)!)
      return { name: region, region, zone: region, store }
    })
  )
  const counters = new Map<string, ObjectStoreCounters>()
  const storesOf = (from: string): ReadonlyArray<Bucket> =>
    stores.map((bucket) => {
      const instrumented = instrument(bucket.store)
      counters.set(`${from} ${bucket.region}`, instrumented.counters)
      const storeOf = (key: string) => (key.startsWith(ARCHIVE_PREFIX) ? bucket.store : instrumented.store)
      const get: ObjectStore["get"] = (key, ...rest) => storeOf(key).get(key, ...rest)
      const put: ObjectStore["put"] = (key, ...rest) => storeOf(key).put(key, ...rest)
      return { ...bucket, store: { ...instrumented.store, get, put } }
    })
  const agents = yield* Effect.forEach(REGIONS, (region) => {
    const own = {
      region,
      settings,
      metadata,
      stores: storesOf(region),
      databaseDurability: options.databaseDurability,
      startsAtOldestFormat: options.startsAtOldestFormat,
      isRepairing: options.isRepairing === true,
      isRewriting: options.isRewriting === true,
      protocols: options.protocols ?? [],
      hasGuests: options.hasGuests === true,
      cachesWrites: options.cachesWrites === true
    }
    const numbers = Array.from({ length: options.agentsPerRegion ?? 1 }, (_, number) => number)
    return Effect.forEach(numbers, (number) =>
      startAgent({ ...own, name: number === 0 ? region : `${region}-${number + 1}` })
    )
  })
  const asked = (from: string, bucket: string): ObjectStoreCounters => counters.get(`${from} ${bucket}`)!
  return { agents: agents.flat(), faults, stores, metadata, asked }
})

const IDENTITY = TEST_AUTHORITY.identity()

const listenersOf = Effect.fnUntraced(function* ({
  region,
  port,
  hasGuests,
  protocol: first = "PLAINTEXT",
  protocols = []
}) {
  const regions = [region, ...(hasGuests === true ? REGIONS.filter((other) => other !== region) : [])]
  const listeners: Array<ClientListener> = []
  for (const clientsOf of regions) {
    for (const protocol of new Set([first, ...protocols])) {
      const own =
        listeners.length === 0
          ? { name: "local", port }
          : { name: `${protocol} ${clientsOf}`, port: yield* Effect.promise(freePort) }
      listeners.push({ ...own, clientsOf, protocol, advertised: { host: "127.0.0.1", port: own.port } })
    }
  }
  return listeners as [ClientListener, ...Array<ClientListener>]
})

/** Starts one agent that uses the caller's buckets. */
export const startAgent = Effect.fnUntraced(function* (options: {
  readonly databaseDurability?: (() => DatabaseDurability) | undefined
  readonly name: string
  readonly region: string
  readonly settings: Settings
  readonly metadata: MetadataStore["Service"]
  readonly stores: ReadonlyArray<Bucket>
  /** The default is one bucket per region, with a write quorum of two. */
  readonly bucketSet?: Omit<TopologyBucketSet, "name">
  /** Whether the agent repairs missing and damaged copies. Without repair, only clients cause bucket requests. */
  readonly isRepairing?: boolean
  /**
   * Whether the agent serves its own segments from memory, as real agents do. By default it does not, so that a test
   * that reads its records back proves that the buckets have them.
   */
  readonly cachesWrites?: boolean
  /** Whether a new log stays at `FORMAT_LEVEL_MIN` for `format.upgrade.delay.ms`, as in an upgrade. */
  readonly startsAtOldestFormat?: boolean | undefined
  /** Whether the agent merges, compacts and does its other background work. */
  readonly isRewriting?: boolean
  /** The region that the rewriter regards as having `agents: false`. */
  readonly bucketsOnlyRegion?: string
  /** The port for clients. The default is any free port. */
  readonly port?: number
  /** The port for other agents. The default is any free port. */
  readonly peerPort?: number
  /** Whether the agent also serves clients of other regions when their region is down. */
  readonly hasGuests?: boolean
  /** The protocol of the listener at `port`. The default is PLAINTEXT. */
  readonly protocol?: SecurityProtocol
  /** The protocols of additional listeners. */
  readonly protocols?: ReadonlyArray<SecurityProtocol>
  /** The default is a certificate from TEST_AUTHORITY. */
  readonly tlsIdentity?: ServerTls["identity"]
  /** The default is all roles. */
  readonly roles?: ReadonlyArray<Role>
  /** The default is a production agent. */
  readonly agentGroup?: AgentGroup
  /** Opens the connections to other agents. */
  readonly connector?: Layer.Layer<Connector>
}) {
  const { name, region, settings, agentGroup } = options
  const port = options.port ?? (yield* Effect.promise(freePort))
  const peerPort = options.peerPort ?? (yield* Effect.promise(freePort))
  const place = { region, zone: `${region}a` }
  const outside = Layer.mergeAll(
    Layer.succeed(MetadataStore, options.metadata),
    entropy.layer,
    tcp.layer,
    options.connector ?? tcpConnector.layer,
    unpublishedMetrics
  )
  const bucketSet: Omit<TopologyBucketSet, "name"> = options.bucketSet ?? {
    buckets: REGIONS,
    writes: 2,
    failureDomain: "region"
  }
  const bucketSets = new Map([["quorum", { name: "quorum", ...bucketSet }]])
  const listeners = yield* listenersOf({ ...options, port })
  const regions = REGIONS.map((each) => ({
    name: each,
    zones: [],
    ...(each === options.bucketsOnlyRegion && { agents: false as const })
  }))
  const whole = dataPlaneLayer({
    ...surroundingsOf({ cluster: "test", regions, bucketSets, settings }, options.stores),
    agent: { name, ...place, peerHost: "127.0.0.1", peerPort },
    roles: options.roles ?? (agentGroup === undefined ? ROLES : ["serve"]),
    agentGroup,
    host: "127.0.0.1",
    peerHost: "127.0.0.1",
    listeners,
    tlsIdentity: options.tlsIdentity ?? (() => IDENTITY),
    verifyToken: (yield* watchBearerTokens(settings))?.verify,
    databaseDurability: options.databaseDurability,
    startsAtOldestFormat: options.startsAtOldestFormat,
    overrides: {
      ...(options.cachesWrites !== true && { writeCache: uncachedWrites }),
      ...(options.isRepairing !== true && { repair: NO_REPAIR })
    },
    hasBackgroundWork: options.isRewriting === true
  })
  const context = yield* Layer.build(Layer.provideMerge(whole, outside))
  const agent: TestAgent = {
    region,
    port: Context.get(context, Agent).port,
    ports: Object.fromEntries(
      listeners.filter(({ clientsOf }) => clientsOf === region).map((each) => [each.protocol, each.port])
    ),
    listeners,
    log: Context.get(context, CommitLog),
    view: Context.get(context, ClusterView),
    quorum: Context.get(context, QuorumStatus),
    runs: Context.get(context, RunReader),
    repair: Context.get(context, RepairStatus),
    metrics: Context.get(context, Metrics),
    connectionCount: Context.get(context, Agent).connectionCount,
    neighbourCount: () => Context.get(context, ClusterView).leaders("local").length,
    memberCount: () => Context.get(context, PeerDirectory).allMembers().length
  }
  return agent
})

/** Starts an agent that the test can shut down gracefully, as a signal would. */
export const startStoppable = Effect.fnUntraced(function* (options: Parameters<typeof startAgent>[0]) {
  const started = yield* Deferred.make<TestAgent, unknown>()
  const life = Effect.gen(function* () {
    yield* Deferred.succeed(started, yield* startAgent(options))
    return yield* Effect.never
  })
  const fiber = yield* Effect.forkScoped(
    Effect.tapCause(Effect.scoped(life), (cause) => Deferred.failCause(started, cause))
  )
  return { agent: yield* Deferred.await(started), stop: Fiber.interrupt(fiber) }
})
