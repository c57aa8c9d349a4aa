/**
 * Moves segments from the buckets that they were written to (the sources) into the buckets of their set's `movesTo`
 * (the targets), for as long as the agent runs.
 *
 * With S3 Express, for example, segments are written to three zonal buckets of a region, which are fast but expensive.
 * They are then copied to a regional bucket, and deleted from the zones some time later.
 *
 * Rendezvous hashing assigns each pair of a set and a bucket to one agent. It is harmless if two agents do the same
 * task for a while. Copying (copier.ts) and deleting (source-cleaner.ts) communicate only through the progress in the
 * database.
 */
import { Context, Effect, Layer, type Scope } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { inBackground } from "#core/ports/workers.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { topologyAgreement } from "#regions/topology/other-topologies.ts"
import { type Stay } from "#replication/quorum/expected-buckets.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { type CopyCounters, makeCopyEngine } from "../copy-engine.ts"
import { stayOf } from "../expected.ts"
import { tieringLimits } from "../limits.ts"
import { tieringAgentsOf } from "../owners.ts"
import { Copier, copyClosed } from "./copier.ts"
import { checkMovedSegments, type MovedSegments } from "./moved-segments.ts"
import { cleanSource, type SourceCleaner } from "./source-cleaner.ts"
import { type MoveOptions, type ReferencedSegments, type Tiering } from "./tiering-parts.ts"
import { type MovingSet, movingSets } from "./tiering-plan.ts"

/** The progress for one set and one of its targets, as far as this agent knows it. */
export type MoveProgress = Readonly<ReturnType<typeof progressOf>>

const progressOf = (copier: Copier) => ({
  bucketSet: copier.set.name,
  bucket: copier.target.name,
  /** The segments created before this time are in the target. It is 0 if no progress is recorded. */
  movedMs: copier.movedMs,
  /**
   * How far `movedMs` is behind the time up to which segments could have moved. It is 0 if another agent does the
   * copying.
   */
  lagMs: copier.lagMs,
  /** The number of segments that tiering could not move and has skipped. */
  stuck: copier.stuck.size
})

export class MoveStatus extends Context.Service<
  MoveStatus,
  {
    /**
     * Live counters by bucket, which callers must not change. `removed` counts the objects that were deleted from
     * source buckets.
     */
    readonly counters: {
      readonly copied: Readonly<Record<string, CopyCounters>>
      readonly removed: Readonly<Record<string, number>>
    }
    readonly progress: () => ReadonlyArray<MoveProgress>
    readonly stayIn: (bucket: string, address: SegmentAddress) => Stay
    /** Returns `MovedSegments.completeBuckets`. No bucket is complete before the first check. */
    readonly completeBuckets: (bucketSet: string) => ReadonlyArray<string>
    readonly problems: () => ReadonlyArray<string>
  }
>()("meridian/replication/tiering/MoveStatus") {}

/** Runs tiering in an agent. The agent's log state determines which segments are referenced. */
export const layer = (
  options: Omit<MoveOptions, "referenced" | "isAbandoned" | "nowMs" | "isTopologyShared"> & {
    readonly topologyDigest?: string
  }
) =>
  Layer.effect(
    MoveStatus,
    Effect.gen(function* () {
      const { state, nowMs } = yield* CommitLog
      const isTopologyShared = topologyAgreement(yield* PeerDirectory, yield* PeerLinks, options.topologyDigest)
      const isAbandoned = (address: SegmentAddress): boolean => state.abandoned.has(address)
      return yield* make({ ...options, nowMs, isTopologyShared, isAbandoned, referenced: referencedBy(state) })
    }).pipe(inBackground)
  )

/**
 * Reads `forgottenMs` before it scans the runs: any segment that is committed during the scan was created after that
 * time. A stale log state yields an earlier time, but never a wrong result.
 */
const referencedBy = (state: LogState): Effect.Effect<ReferencedSegments> =>
  Effect.suspend(() => {
    const throughMs = state.segments.forgottenMs
    return Effect.map(listResidentSegments(state), ({ segments }) => ({ throughMs, segments: segments.values() }))
  })

/** Starts tiering, which runs until the scope closes. */
export const make = Effect.fnUntraced(function* (
  options: MoveOptions
): Effect.fn.Return<MoveStatus["Service"], never, MetadataStore | QuorumStatus | PeerDirectory | Scope.Scope> {
  const peers = yield* PeerDirectory
  const engine = yield* makeCopyEngine({
    ...options,
    store: yield* MetadataStore,
    quorum: yield* QuorumStatus,
    bytesPerSecond: tieringLimits.moveBytesPerSecond,
    bytesInFlight: tieringLimits.moveBytesInFlight
  })
  const tiering: Tiering = {
    ...options,
    engine,
    store: engine.store,
    removed: {},
    isMine: (set, task) => isOwner(peers.self, tieringAgentsOf(set, options.buckets, peers.members()), task)
  }
  const tasks: Tasks = { copiers: [], copied: {}, moved: new Map() }
  const [moving, watched] = [new Set<string>(), new Set<string>()]
  // A local set appears when a topic first uses it, and can get tiering later, when zonal buckets join.
  const startNewSets = Effect.gen(function* () {
    const sets = [...options.bucketSets.values()]
    for (const set of movingSets(sets)) {
      if (!moving.has(set.name)) yield* startMoving(tiering, set, tasks)
      moving.add(set.name)
    }
    for (const { name } of sets) {
      if (!watched.has(name)) yield* watchMovedSegments(tiering, name, tasks.moved)
      watched.add(name)
    }
  })
  yield* startNewSets
  yield* startBackgroundTask({ work: startNewSets, pauseMs: limits.tieringCheckMs, pausesFirst: true })
  return statusOf(tiering, tasks)
})

/** The results of the tasks that have been started. */
interface Tasks {
  readonly copiers: Array<Copier>
  readonly copied: Record<string, CopyCounters>
  readonly moved: Map<string, MovedSegments>
}

/** A set loses its tiering when its region is evacuated. */
const isActive = ({ bucketSets }: Tiering, { set }: Copier): boolean => bucketSets.get(set.name)?.moves !== undefined

const startMoving = Effect.fnUntraced(function* (tiering: Tiering, set: MovingSet, { copiers, copied }: Tasks) {
  const { engine, buckets, bucketSets, removed } = tiering
  assert(set.moves.to.length > 0, "a set with tiering has at least one target")
  for (const bucket of set.buckets) removed[bucket] ??= 0
  for (const target of buckets.filter(({ name }) => set.moves.to.includes(name))) {
    const copier = new Copier(engine, set, target)
    copiers.push(copier)
    copied[target.name] = engine.counters[target.name]!
    yield* startBackgroundTask({
      work: Effect.suspend(() => (isActive(tiering, copier) ? copyClosed(tiering, copier) : Effect.void)),
      pauseMs: limits.tieringCheckMs,
      failureEvent: "tiering.copy_failed"
    })
  }
  // Buckets that are not yet quorum members also get a cleaner. A bucket in `movesTo` never gets one.
  for (const zone of buckets.filter(({ name }) => !set.moves.to.includes(name))) {
    const cleaner: SourceCleaner = { set, zone, swept: undefined }
    const isWrittenTo = (): boolean => bucketSets.get(set.name)?.buckets.includes(zone.name) === true
    yield* startBackgroundTask({
      work: Effect.suspend(() => (isWrittenTo() ? cleanSource(tiering, cleaner) : Effect.void)),
      pauseMs: limits.zoneCheckMs,
      failureEvent: "tiering.delete_failed",
      fields: { bucket: zone.name }
    })
  }
})

/**
 * Periodically checks which buckets have all moved segments. Sets without `movesTo` are checked too, at longer
 * intervals, because `movesTo` may have been removed from the topology by mistake.
 */
const watchMovedSegments = (tiering: Tiering, name: string, bySet: Tasks["moved"]) => {
  const check = Effect.gen(function* () {
    const set = tiering.bucketSets.get(name)
    // A local set disappears when its region is evacuated.
    if (set === undefined) return true
    const moved = yield* checkMovedSegments(tiering, set)
    if (moved.problem !== undefined && bySet.get(name)?.problem === undefined) {
      yield* logEvent("tiering.target_not_in_topology", { why: moved.problem })
    }
    bySet.set(name, moved)
    return set.moves === undefined && moved.completeBuckets.length > 0
  })
  return startBackgroundTask({
    work: check,
    pauseMs: (_checkMs, isSettled) => (isSettled === true ? tieringLimits.movedSettledCheckMs : limits.zoneCheckMs),
    failureEvent: "tiering.progress_unavailable"
  })
}

const statusOf = (tiering: Tiering, { copiers, copied, moved }: Tasks): MoveStatus["Service"] =>
  MoveStatus.of({
    completeBuckets: (bucketSet) => moved.get(bucketSet)?.completeBuckets ?? [],
    problems: () => [...moved.values()].flatMap(({ problem }) => problem ?? []),
    counters: { copied, removed: tiering.removed },
    progress: () => copiers.filter((copier) => isActive(tiering, copier)).map(progressOf),
    stayIn: (bucket, { bucketSet, createdAtMs }) => {
      const set = tiering.bucketSets.get(bucketSet)
      const targets = copiers.filter((copier) => copier.set.name === bucketSet)
      // A bucket that could not be opened has no copier, so its progress is unknown.
      const movedMs = targets.length === set?.moves?.to.length ? Math.min(...targets.map((each) => each.movedMs)) : 0
      return stayOf(set, bucket, { createdAtMs, nowMs: tiering.nowMs(), movedMs })
    }
  })
