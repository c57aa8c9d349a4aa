/**
 * Serves reads from the archive while a starting agent waits for its database (docs/internals/decisions/0062).
 *
 * The *archive reader* has the agent's Kafka listeners and handlers, on top of a view of the archive. To the handlers it
 * looks like an agent that has lost its database: every barrier and every command fails. They therefore accept no
 * write, and never report a latest offset, a missing topic or an offset that is out of range (invariant 10).
 *
 * The reader has no sequencer, no membership, no peer listener and no background work, and its buckets refuse writes.
 */
import { Effect, FiberHandle, Layer, type Scope } from "effect"
import * as Agent from "#core/agent/agent.ts"
import { accessLimits } from "#core/security/requests/limits.ts"
import { checksAccess } from "#core/security/requests/cut-off.ts"
import * as StatedAclMode from "#core/security/authorization/stated-mode.ts"
import { indexPageCacheBytesOf } from "#core/config/memory-budgets.ts"
import { GroupCoordinator } from "#core/groups/coordinator/group-coordinator.ts"
import * as DeferredPacks from "#core/fetch/deferred-packs.ts"
import { IndexPageCacheBytes } from "#core/fetch/index-pages.ts"
import { CommitLog, unavailable } from "#core/log/commit-log.ts"
import { LogCheck } from "#core/log/log-check.ts"
import * as FollowedLog from "#core/log/tail/followed-log.ts"
import { authorizationLayer } from "#core/peer/peer-denials.ts"
import * as RegionBlocks from "#core/peer/region-blocks.ts"
import { LOCAL_DATABASE } from "#core/ports/database-survival.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import * as ClusterView from "#regions/cluster-view.ts"
import { inlineCheckOf } from "#regions/inline-check.ts"
import * as LoneDirectory from "#regions/lone-directory.ts"
import { placementCheckOf } from "#regions/placement-check.ts"
import { openArchiveAccess } from "#replication/archive/agent-access.ts"
import { exposesKey } from "#replication/archive/key-shares.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { serveWhileStill, type StillView } from "#replication/archive/still-archive.ts"
import { checkedStore } from "#replication/buckets/checked-store.ts"
import { type ReadPlace } from "#replication/quorum/bucket-distance.ts"
import * as Quorum from "#replication/quorum/quorum.ts"
import { type AgentParts, andThen, custodyOf, membershipOptionsOf, SHARD, viewOptionsOf } from "./composition.ts"

export type ReaderParts = Omit<AgentParts, "process" | "changes">

export const makeArchiveReader = Effect.fnUntraced(function* (parts: ReaderParts) {
  const fiber = yield* FiberHandle.make<never, never>()
  let activity: string | undefined
  const reading = Effect.scoped(read(parts, (text) => (activity = text))).pipe(
    Effect.ensuring(Effect.sync(() => (activity = undefined)))
  )
  const start = FiberHandle.run(fiber, reading, { onlyIfMissing: true })
  const context = yield* Effect.context<Exclude<Effect.Services<typeof start>, Scope.Scope>>()
  const isWanted = parts.roles.includes("serve")
  return {
    /** The reader runs from a call with `true` to a call with `false`, which returns when its ports are closed. */
    setNeeded: (isNeeded: boolean): Effect.Effect<void> =>
      isNeeded && isWanted ? Effect.asVoid(Effect.provideContext(start, context)) : FiberHandle.clear(fiber),
    /** Returns what the reader is doing, for `/ready`, or undefined if it is not running. */
    describe: () => activity
  }
})

const WAITING = `the agent will serve reads from the archive once no agent has written to it for ${archiveLimits.stillMs / 1_000} s`

const read = Effect.fnUntraced(function* (parts: ReaderParts, report: (text: string) => void) {
  const { topology } = parts.file
  const { region, zone } = parts.agent
  const buckets = parts.ownership.buckets.map(({ bucket }) => readOnly(bucket))
  const stores = { buckets, region, zone, readPreference: topology.regions.map(({ name }) => name) }
  const custody = yield* custodyOf(topology.bucketSets)
  const isSecured = checksAccess(topology.settings, parts.listeners)
  // A reader that is cut off from the buckets would not notice a revocation.
  const options = { ...viewOptionsOf(parts), silenceMsMax: isSecured ? accessLimits.cutOffMs : Infinity }
  if (exposesKey(custody) && isSecured) {
    report(cannotServe("no secret protects it, so it cannot be trusted with users and ACLs"))
    return yield* Effect.never
  }
  const access = yield* openArchiveAccess({ ...stores, bucketSets: new ActiveBucketSets(topology), custody })
  let failure: string | undefined
  const serve = Effect.fnUntraced(function* (view: StillView) {
    // The agent's own composition starts while the reader runs, and the two must not share a layer.
    yield* Layer.build(Layer.fresh(layer(parts, stores, view)))
    failure = undefined
    report(`the agent serves reads from the archive, which ends at row ${view.seq}, and accepts no writes`)
    yield* logEvent("archive.reader_started", { seq: view.seq })
    yield* Effect.addFinalizer(() => logEvent("archive.reader_stopped"))
    return yield* Effect.never
  })
  const noteFailure = Effect.fnUntraced(function* ({ message: why }: { readonly message: string }) {
    if (why !== failure) yield* logEvent("archive.unreadable", { why })
    failure = why
    report(cannotServe(why))
    yield* Effect.sleep(archiveLimits.retryMaxMs)
  })
  const round = Effect.suspend(() => {
    if (failure === undefined) report(WAITING)
    return Effect.catch(serveWhileStill(access, options, serve), noteFailure)
  })
  return yield* Effect.forever(round)
})

const cannotServe = (why: string): string => `the agent cannot serve reads from the archive: ${why}`

const readOnly = (bucket: Bucket): Bucket => ({
  ...bucket,
  store: checkedStore(
    bucket.store.bucket,
    () => bucket.store.interruptFrees,
    (operation) => (operation === "put" || operation === "delete" ? NO_DATABASE : bucket.store)
  )
})

const NO_DATABASE = "the agent has not reached the metadata database since it started, and only serves reads"

const layer = (
  parts: ReaderParts,
  stores: ReadPlace & { readonly buckets: ReadonlyArray<Bucket> },
  view: StillView
) => {
  const { topology } = parts.file
  const { settings } = topology
  const bucketSets = new ActiveBucketSets(topology)
  const listeners = Agent.layer({
    ...parts,
    settings,
    checkPlacement: placementCheckOf(topology, bucketSets),
    checkInline: inlineCheckOf(topology, bucketSets, () => LOCAL_DATABASE),
    commandHandlers: () => NO_DATABASE
  })
  return Layer.succeed(MetadataStore, view.store).pipe(
    andThen(Layer.succeed(IndexPageCacheBytes, indexPageCacheBytesOf(settings.memoryBytes))),
    andThen(FollowedLog.layer({ shard: SHARD })),
    andThen(Layer.effectDiscard(FollowedLog.FollowedLog.useSync(({ tail }) => bucketSets.follow(tail.state)))),
    andThen(Layer.provide(DeferredPacks.layer, Quorum.layer({ ...stores, bucketSets, settings }))),
    andThen(StatedAclMode.layer(settings)),
    andThen(LoneDirectory.layer(membershipOptionsOf(parts))),
    andThen(RegionBlocks.layer({ shard: SHARD, cacheBytes: settings.cacheBytes, scope: "region" })),
    andThen(Layer.merge(unreachableLog, noCoordinator)),
    andThen(ClusterView.layer({ regions: topology.regions.map(({ name }) => name), listeners: parts.listeners })),
    andThen(Layer.merge(LogCheck.layer, authorizationLayer(settings))),
    andThen(listeners)
  )
}

const unreachableLog = Layer.effect(
  CommitLog,
  FollowedLog.FollowedLog.useSync(({ tail, logClock }) => {
    const fail = Effect.fail(unavailable("definite", new Error(NO_DATABASE)))
    return CommitLog.of({
      state: tail.state,
      submit: () => fail,
      barrier: fail,
      ownBarrier: fail,
      lease: { isValid: () => false, renew: fail },
      nowMs: () => logClock.nowMs(),
      databaseMs: () => logClock.databaseMs(),
      steadyMs: () => undefined,
      onApplied: (listener) => tail.onApplied(listener)
    })
  })
)

/** The archive may lack the last changes of a group, so the reader confirms no membership. */
const noCoordinator = Layer.succeed(GroupCoordinator, {
  submit: ({ refusalOf }, request, { apiVersion }) =>
    Effect.succeed(refusalOf(request, apiVersion)(errorCodes.COORDINATOR_NOT_AVAILABLE)),
  proxied: () => Effect.undefined,
  groups: () => undefined,
  nodeId: () => undefined
})
