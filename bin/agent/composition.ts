/**
 * Puts an agent together from its layers. Real agents (running-agent.ts) and the simulation run all of it. Integration
 * and fuzz tests run its data plane.
 *
 * The caller provides the external services: buckets, database, network and randomness. This file must not depend on
 * which adapters implement them. Layers start from top to bottom, and stop from bottom to top.
 */
import { Effect, Layer } from "effect"
import * as MemoryMetadata from "#backends/metadata/memory.ts"
import * as Agent from "#core/agent/agent.ts"
import * as CutOff from "#core/security/requests/cut-off.ts"
import * as StatedAclMode from "#core/security/authorization/stated-mode.ts"
import * as DeferredPacks from "#core/fetch/deferred-packs.ts"
import { LogCheck } from "#core/log/log-check.ts"
import { type SequencedLogOptions } from "#core/log/sequenced-log.ts"
import * as FollowedLog from "#core/log/tail/followed-log.ts"
import { FORMAT_LEVEL, FORMAT_LEVEL_MIN } from "#core/log/format/format-level.ts"
import { migrateLog } from "#core/log/migrate/migration.ts"
import { raiseFormatOfNewLog } from "#core/log/upkeep/direct-log.ts"
import * as Packer from "#core/log/upkeep/packer.ts"
import { type Role } from "#core/model/agent-profile.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import * as DatabaseSecret from "#core/peer/database-secret.ts"
import * as PeeredLog from "#core/agent/peered-log.ts"
import * as RegionBlocks from "#core/peer/region-blocks.ts"
import { type ServerTls } from "#core/ports/network.ts"
import { type VerifyToken } from "#core/ports/token-verifier.ts"
import { RecentWriteTimes, WriteTimes } from "#core/produce/write-times.ts"
import { LimitUsage, LimitUsages } from "#core/telemetry/limit-usage.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import * as ClusterView from "#regions/cluster-view.ts"
import * as PutRelay from "#replication/quorum/relay/put-relay.ts"
import * as PutServer from "#replication/quorum/relay/put-server.ts"
import { watchDistances } from "#regions/nearest-regions.ts"
import * as Fencing from "#regions/fencing.ts"
import * as LeaderPolicy from "#regions/leader-policy.ts"
import * as Leaving from "#regions/leaving.ts"
import { type DatabaseDurability, LOCAL_DATABASE } from "#core/ports/database-survival.ts"
import { hasInstantSegments, inlineCheckOf, inlineWarnings } from "#regions/inline-check.ts"
import { placementCheckOf } from "#regions/placement-check.ts"
import * as Membership from "#regions/membership.ts"
import { agentRegions, hasAgents } from "#regions/topology/agent-regions.ts"
import { topologyDigest } from "#regions/topology/digest.ts"
import { type ClientListener, registeredAddresses } from "#regions/topology/listeners.ts"
import { type BucketSets } from "#regions/topology/topology.ts"
import { PeerSecurity } from "#core/peer/peer-security.ts"
import { type ArchiveOptions, openAgentAccess } from "#replication/archive/agent-access.ts"
import * as ArchivedPages from "#replication/archive/archived-pages.ts"
import * as Archiver from "#replication/archive/archiver.ts"
import * as ArchiveClosing from "#replication/archive/closing.ts"
import * as EpochMarkers from "#replication/archive/epoch-markers.ts"
import * as FinalStatement from "#replication/archive/final-statement.ts"
import * as ArchiveReopening from "#replication/archive/reopening.ts"
import { requireNewestHistory } from "#replication/archive/history-check.ts"
import { custodyIn, type KeyCustody } from "#replication/archive/key-shares.ts"
import { requireProtection } from "#replication/archive/protection.ts"
import { type NewestViewOptions } from "#replication/archive/view.ts"
import * as QuorumMembership from "#replication/buckets/quorum-membership.ts"
import { repairBudgetOf } from "#replication/copies/copy-engine.ts"
import * as GarbageCollector from "#replication/garbage-collection/collector.ts"
import * as WriteForwarding from "#replication/mirror/forward/forwarding.ts"
import * as Mirrors from "#replication/mirror/mirrors.ts"
import * as NameGuard from "#replication/mirror/ownership/name-guard.ts"
import * as Quorum from "#replication/quorum/quorum.ts"
import * as WriteCheck from "#replication/quorum/write-check.ts"
import { refuseOlderDatabase } from "#replication/recovery/older-database.ts"
import * as Repair from "#replication/copies/repair/repairer.ts"
import { erasureScheduleOf } from "#replication/rewrite/erasure/schedule.ts"
import * as Rewriter from "#replication/rewrite/rewriter.ts"
import * as Scrub from "#replication/copies/scrub/background-scrub.ts"
import { scrubLimits } from "#replication/copies/limits.ts"
import * as AgentStatus from "#reports/status/agent-status.ts"
import { type StatusParts } from "#reports/status/own-report.ts"
import { indexPageCacheBytesOf } from "#core/config/memory-budgets.ts"
import { IndexPageCacheBytes } from "#core/fetch/index-pages.ts"
import * as AgentGroupJoin from "#regions/agent-group-join.ts"
import * as Tiering from "#replication/copies/tiering/tiering.ts"
import { makeControlPlaneGate } from "./control-plane.ts"
import { followPrimary } from "#core/log/sequencer/region-preference.ts"
import { type WrittenSegments } from "#core/fetch/cache/written-segments.ts"
import { type AgentGroup } from "#core/model/agent-group.ts"

export const SHARD = 0

export interface AgentParts extends StatusParts {
  /** The agent's name, region and zone, and the address at which other agents reach it. */
  readonly agent: Omit<Membership.MembershipOptions["agent"], "host" | "port">
  readonly roles: ReadonlyArray<Role>
  /** Undefined for a production agent. */
  readonly agentGroup?: AgentGroup | undefined
  /** The addresses to bind, for clients and for other agents. */
  readonly host: string
  readonly peerHost: string
  /** The first listener serves the clients of the agent's own region. */
  readonly listeners: readonly [ClientListener, ...ReadonlyArray<ClientListener>]
  /** The values of `--client-subnet`, by which agents find the zone of a client. */
  readonly clientSubnets?: ReadonlyArray<string> | undefined
  /** Required by listeners with TLS. */
  readonly tlsIdentity?: ServerTls["identity"] | undefined
  /** Required by OAUTHBEARER. */
  readonly verifyToken?: VerifyToken | undefined
  /** Required by a database server. */
  readonly databaseDurability?: () => DatabaseDurability
  /** Returns the region of PostgreSQL's primary, if it is known. */
  readonly primaryRegion?: () => string | undefined
  /** Runs when the agent has joined the cluster, before it opens its ports. */
  readonly onJoined?: Effect.Effect<void>
  /** The simulation overrides these limits, so that a short simulation reaches them. */
  readonly log?: Pick<SequencedLogOptions, "indexFlusher">
  readonly scrubCheckMs?: number
  /** The simulation gives a new log the level and the defaults of a migrated one, so that its faults also hit an upgrade. */
  readonly startsAtOldestFormat?: boolean
  /** A test that counts or fails bucket requests replaces the layers that would add such requests, or avoid them. */
  readonly overrides?: {
    readonly writeCache?: Layer.Layer<WrittenSegments>
    readonly repair?: Layer.Layer<Repair.RepairStatus>
  }
}

export const layer = (given: AgentParts) => {
  const parts = withDerived(given)
  const { topology, copies, listeners, gate } = parts
  const { bucketSets } = copies
  return dataPlane(parts, backgroundWork(parts)).pipe(
    andThen(AgentStatus.layer({ ...parts, bucketSets, clientPort: listeners[0].advertised.port })),
    andThen(QuorumMembership.layer({ topology, ...copies })),
    andThen(Layer.effectDiscard(watchDistances(agentRegions(topology.regions)))),
    andThen(attachTopologyChanges(parts)),
    andThen(gate.open)
  )
}

/**
 * An agent without a status and without cluster commands, and therefore without the status's probes. Only such an agent
 * can omit the background work, whose services the status and the commands need.
 */
export const dataPlaneLayer = (given: AgentParts & { readonly hasBackgroundWork: boolean }) => {
  const parts = withDerived(given)
  return dataPlane(parts, given.hasBackgroundWork ? Layer.provide(Layer.empty, backgroundWork(parts)) : Layer.empty)
}

const dataPlane = <A, E, R>(parts: Parts, background: Layer.Layer<A, E, R>) => {
  const { topology, settings, stores, copies, listeners, overrides } = parts
  const { buckets, bucketSets } = stores
  const { logPollIntervalMs: pollIntervalMs, clockWarmupEnabled: hasClockWarmup } = settings
  const measurements = Layer.merge(
    Layer.sync(LimitUsage, () => new LimitUsages()),
    Layer.sync(WriteTimes, () => new RecentWriteTimes())
  )
  // The mode of an agent group must not end the protection of the production agents.
  const aclModeRecord = parts.agentGroup === undefined ? StatedAclMode.recordingLayer(settings) : Layer.empty
  const pageSources = Layer.merge(
    Layer.succeed(IndexPageCacheBytes, indexPageCacheBytesOf(settings.memoryBytes)),
    Layer.unwrap(Effect.map(archiveOptions(parts), (each) => ArchivedPages.layer({ ...each, ...viewOptionsOf(parts) })))
  )
  return Layer.provideMerge(Quorum.layer({ ...stores, settings }), measurements).pipe(
    andThen(LeaderPolicy.layer(parts)),
    andThen(FollowedLog.layer({ shard: SHARD, pollIntervalMs, hasClockWarmup })),
    andThen(Layer.merge(DeferredPacks.layer, checkBuckets(parts))),
    andThen(StatedAclMode.layer(settings)),
    andThen(Layer.unwrap(Effect.map(archiveOptions(parts), ArchiveClosing.layer))),
    andThen(DatabaseSecret.layer),
    andThen(membership(parts).pipe(Layer.provide(setUpLog(parts)))),
    andThen(Layer.effectDiscard(parts.onJoined ?? Effect.void)),
    andThen(Layer.unwrap(Effect.map(archiveOptions(parts), aroundSequencer))),
    andThen(regionBlocks(parts)),
    andThen(overrides?.writeCache ?? Layer.empty),
    andThen(WriteCheck.layer({ buckets, bucketSet: () => bucketSets.get(QUORUM_SET)! })),
    andThen(Layer.provide(commitLog(parts), PutServer.layer(parts.relay))),
    andThen(Layer.merge(Packer.layer({ bucketSet: QUORUM_SET }), aclModeRecord)),
    andThen(Layer.unwrap(Effect.map(archiveOptions(parts), Archiver.layer))),
    andThen(ClusterView.layer({ regions: parts.regions, listeners })),
    andThen(Tiering.layer({ ...copies, topologyDigest: topologyDigest(topology) })),
    andThen(overrides?.repair ?? Repair.layer({ ...copies, ...repairBudgetOf(settings) })),
    andThen(
      Layer.mergeAll(LogCheck.layer, WriteForwarding.layer(settings), NameGuard.layer(settings, parts.checkPlacement))
    ),
    // These three layers are merged so that they stop at the same time. Background work therefore ends while the agent
    // is still redirecting its clients.
    andThen(Layer.provide(Layer.mergeAll(Fencing.layer, background, kafkaListeners(parts)), pageSources))
  )
}

/** Starts `next` after the layers above it, with access to their services. */
export const andThen =
  <A, E, R>(next: Layer.Layer<A, E, R>) =>
  <AboveA, AboveE, AboveR>(above: Layer.Layer<AboveA, AboveE, AboveR>) =>
    Layer.provideMerge(next, above)

/** Adds the options that several layers share. */
const withDerived = (parts: AgentParts) => {
  const { topology } = parts.file
  const { settings } = topology
  const { buckets, isOurs, incarnationOf, exchangedAtMs } = parts.ownership
  const { region, zone } = parts.agent
  const regions = topology.regions.map(({ name }) => name)
  const bucketSets = new ActiveBucketSets(topology)
  const stores = { buckets: buckets.map(({ bucket }) => bucket), bucketSets, region, zone }
  const reads = { shard: SHARD, readPreference: regions, getTimeoutMs: settings.getTimeoutMs }
  // The writes of an agent group must not use up what the sequencer's agent allows for production agents.
  const relay = { ...stores, isEnabled: settings.putRelayEnabled && parts.agentGroup === undefined }
  const copies = { ...stores, ...reads, isOurs, incarnationOf, exchangedAtMs }
  const checkPlacement = placementCheckOf(topology, bucketSets)
  const durability = parts.databaseDurability ?? (() => LOCAL_DATABASE)
  const checkInline = inlineCheckOf(topology, bucketSets, durability)
  const warnings: typeof parts.process.warnings = (state) => ({
    ...parts.process.warnings(state),
    inline: inlineWarnings(checkInline, state)
  })
  return {
    ...parts,
    process: { ...parts.process, warnings },
    durability,
    checkInline,
    hasInstantSegments: hasInstantSegments(topology, settings),
    checkPlacement,
    topology,
    settings,
    regions,
    stores,
    relay,
    copies,
    gate: makeControlPlaneGate({ topology, ...copies })
  }
}

type Parts = ReturnType<typeof withDerived>

const regionBlocks = ({ topology, settings, stores: { region, bucketSets } }: Parts) => {
  const own = topology.buckets.filter((bucket) => bucket.region === region)
  return RegionBlocks.layer({
    shard: SHARD,
    cacheBytes: settings.cacheBytes,
    scope: RegionBlocks.scopeOf(settings),
    hasBucketOf: (bucketSet) => own.some(({ name }) => bucketSets.get(bucketSet)?.buckets.includes(name))
  })
}

/**
 * Runs before the agent joins the cluster. This layer determines which buckets belong to the cluster, and checks that
 * the database is not older than the data in those buckets.
 */
const checkBuckets = (parts: Parts) =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const { ownership, stores } = parts
      const { store, tail } = yield* FollowedLog.FollowedLog
      yield* requireProtection(yield* custodyOf(parts.file.topology.bucketSets), tail.state)
      stores.bucketSets.follow(tail.state)
      yield* ownership.keep
      const ours = ownership.buckets.flatMap(({ bucket, isOpen }) => (isOpen() ? [bucket] : []))
      const archive = yield* openAgentAccess({ ...(yield* archiveOptions(parts)), buckets: ours })
      yield* requireNewestHistory(archive, tail)
      yield* refuseOlderDatabase({ store, state: tail.state, bucketSets: stores.bucketSets.all() }, ours)
    })
  )

const archiveOptions = ({ settings, copies }: Parts): Effect.Effect<ArchiveOptions> =>
  Effect.map(custodyOf(copies.bucketSets), (custody) => ({
    ...copies,
    custody,
    times: { freeDelayMs: settings.freeDelayMs }
  }))

/** The parts of the archive that start before the commit log, and stop after it. */
const aroundSequencer = (options: ArchiveOptions) =>
  Layer.mergeAll(ArchiveReopening.layer(options), EpochMarkers.layer(options), FinalStatement.layer(options))

export const custodyOf = (bucketSets: BucketSets): Effect.Effect<KeyCustody> =>
  PeerSecurity.useSync(({ secrets }) => custodyIn(bucketSets, () => secrets?.() ?? []))

export const viewOptionsOf = ({ log }: Pick<AgentParts, "log">): NewestViewOptions => ({
  makeScratch: MemoryMetadata.make,
  pageRuns: log?.indexFlusher?.pageRuns
})

/** Runs after all checks that can refuse the start, so that the old agents can still open the log after a refusal. */
const setUpLog = ({ startsAtOldestFormat, settings }: Parts) =>
  Layer.effectDiscard(
    Effect.andThen(
      startsAtOldestFormat === true ? raiseFormatOfNewLog(FORMAT_LEVEL_MIN, []) : raiseFormatOfNewLog(FORMAT_LEVEL),
      migrateLog(settings.membershipTtlMs)
    )
  )

const membership = (parts: Parts) => {
  const joined = Membership.layer({ ...membershipOptionsOf(parts), alignsReads: hasLatches(parts) })
  return parts.agentGroup === undefined ? joined : AgentGroupJoin.checked(joined)
}

export const membershipOptionsOf = (parts: Omit<AgentParts, "process" | "changes">): Membership.MembershipOptions => {
  const { agent, roles, agentGroup, listeners, file } = parts
  const { memoryBytes, membershipTtlMs: ttlMs } = file.topology.settings
  const { row, addresses } = registeredAddresses(listeners)
  return { agent: { ...agent, ...row }, addresses, profile: { roles, memoryBytes, agentGroup }, ttlMs }
}

/** The commit log with its sequencer, and the listener for other agents. */
const commitLog = ({ topology, settings, agent, peerHost, log, gate, durability, primaryRegion }: Parts) =>
  PeeredLog.layer({
    shard: SHARD,
    homeRegion: topology.home,
    secondaryRegion: topology.secondary,
    primaryRegion: primaryRegion && followPrimary(primaryRegion, agentRegions(topology.regions)),
    bucketsOnlyRegions: topology.regions.filter((region) => !hasAgents(region)).map(({ name }) => name),
    host: peerHost,
    port: agent.peerPort,
    settings,
    report: gate.report,
    commandHandlers: gate.handlers,
    outage: { regions: agentRegions(topology.regions), durability },
    log: {
      ...log,
      retentionCheckMs: settings.retentionCheckMs,
      formatUpgradeDelayMs: settings.formatUpgradeDelayMs,
      pipelineDepth: commitsSerially(topology) ? 1 : settings.pipelineDepth,
      avoidsScans: hasLatches({ durability })
    }
  })

/** On CockroachDB, scans and writes of the same rows wait for each other. */
const hasLatches = ({ durability }: Pick<Parts, "durability">): boolean => durability().kind === "cockroachdb"

/** SQLite syncs one commit after the other, so concurrent entries would only wait for each other. */
const commitsSerially = ({ metadata, emulation }: Parts["topology"]): boolean =>
  metadata.kind === "sqlite" && emulation === undefined

const backgroundWork = ({ topology, settings, stores, copies, checkPlacement, scrubCheckMs }: Parts) =>
  Layer.mergeAll(
    Scrub.layer({
      ...copies,
      ...repairBudgetOf(settings),
      intervalMs: Math.min(settings.scrubIntervalMs, erasureScheduleOf(settings).scrubIntervalMs),
      orphanWaitMs: erasureScheduleOf(settings).orphanWaitMs,
      verifyIntervalMs: settings.scrubVerifyIntervalMs,
      deletesOrphans: settings.scrubDeletesOrphans,
      isGcEnabled: settings.freeEnabled,
      lookMs: scrubCheckMs ?? scrubLimits.scrubScanMs
    }),
    GarbageCollector.layer({
      ...copies,
      isEnabled: settings.freeEnabled,
      intervalMs: settings.freeIntervalMs,
      delayMs: settings.freeDelayMs
    }),
    Mirrors.layer(settings, checkPlacement),
    Rewriter.layer({ ...stores, regions: topology.regions, settings })
  )

/** When the agent stops, `Leaving` redirects the clients before the listeners close. */
const kafkaListeners = ({ relay, gate, ...parts }: Parts) =>
  Agent.layer({ ...parts, commandHandlers: gate.handlers }).pipe(
    Layer.provide(PutRelay.layer({ ...relay, shard: SHARD })),
    Layer.provide(WriteForwarding.portLayer),
    Layer.provide(CutOff.checksAccess(parts.settings, parts.listeners) ? CutOff.layer : Layer.empty),
    andThen(Leaving.layer({ membershipTtlMs: parts.settings.membershipTtlMs }))
  )

/**
 * The objects that manage topology changes outlive this composition. This layer gives them access to the cluster's
 * state while the composition runs.
 */
const attachTopologyChanges = ({ topology, stores, changes }: Parts) =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      yield* changes.knownBuckets.attach(topology, (yield* Tiering.MoveStatus).completeBuckets, stores.bucketSets)
      yield* changes.peerRollout.attach(topology.security.peers)
      yield* changes.restartTurns.attach((yield* AgentStatus.AgentStatus).notReady)
    })
  )
