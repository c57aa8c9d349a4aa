/**
 * Brings segments at risk (core/log/features/risks) to their quorum, if their writer has died or its PUTs have failed.
 *
 * The work queue is the log state's set of segments at risk. In each region, one agent is responsible for a segment, and
 * copies it into the nearest buckets first. No region therefore depends on another region's agents. The task has its own
 * copy engine, so a backlog of ordinary repairs does not delay it.
 *
 * Invariants:
 * - A segment is confirmed only if the current members of its set have it in enough failure domains.
 * - The copies that the other members lack are recorded for ordinary repair before the confirmation.
 * - Every step may be interrupted or done twice.
 */
import { Array as Arr, Effect, type Scope } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { risksByRegion, type SegmentAtRisk } from "#core/log/features/risks/segment-risks.ts"
import { logLimits } from "#core/log/limits.ts"
import { limits } from "#core/model/limits.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { MetadataStore, type MissingCopy } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { failureDomainOf, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { distanceOf } from "#replication/quorum/bucket-distance.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { acceptsCopies, type CopyEngineOptions, makeCopyEngine, recordMissing } from "../copy-engine.ts"
import { repairLimits } from "../limits.ts"
import { nearestAgents } from "../owners.ts"
import { Pauses } from "../pauses.ts"
import { type CopyTask, type DueCopy, reconcile, rowOf } from "../reconcile.ts"

type Log = Pick<CommitLog["Service"], "state" | "submit" | "nowMs">

/** A segment at risk, and the members of its set that are known to have it. */
interface Risk extends DueCopy {
  readonly set: TopologyBucketSet
  readonly holders: Array<Bucket>
}

const openRepairer = Effect.fnUntraced(function* (log: Log, options: Omit<CopyEngineOptions, "store" | "quorum">) {
  const services = { store: yield* MetadataStore, quorum: yield* QuorumStatus }
  const backoff = { firstMs: repairLimits.atRiskCheckMs, maxMs: repairLimits.atRiskPauseMaxMs }
  const engine = yield* makeCopyEngine({ ...options, ...services, pauseMaxMs: backoff.maxMs })
  const nearestFirst = engine.buckets.toSorted((left, right) => distanceOf(engine, left) - distanceOf(engine, right))
  return {
    log,
    engine,
    peers: yield* PeerDirectory,
    metrics: yield* Metrics,
    targets: nearestFirst.map((target): CopyTask<Risk> => ({
      engine,
      target,
      concurrency: limits.repairsPerBucket,
      // The writer may have confirmed the segment meanwhile.
      isPostponed: ({ segmentId }) => !log.state.atRisk.has(segmentId) || !acceptsCopies(engine, target)
    })),
    /** The backoff of the segments that have missed their quorum, even if some of their copies succeeded. */
    pauses: new Pauses(backoff, 2 * logLimits.segmentsAtRiskMax),
    /** The monotonic time at which this agent first saw each segment that is at risk. */
    seenAtMs: new Map<Uuid, number>(),
    repaired: 0
  }
})

type Repairer = Effect.Success<ReturnType<typeof openRepairer>>

/** Starts the task, which runs until the scope closes. */
export const startAtRiskRepair = Effect.fnUntraced(function* (
  log: Log,
  options: Omit<CopyEngineOptions, "store" | "quorum">
): Effect.fn.Return<void, never, MetadataStore | QuorumStatus | PeerDirectory | Metrics | Scope.Scope> {
  const repairer = yield* openRepairer(log, options)
  yield* observeRisks(repairer)
  yield* startBackgroundTask({
    work: repairOverdue(repairer),
    pauseMs: repairLimits.atRiskCheckMs,
    failureEvent: "repair.at_risk_failed"
  })
})

const observeRisks = Effect.fnUntraced(function* (repairer: Repairer) {
  const { log, engine, metrics } = repairer
  const regions = [...new Set(engine.buckets.map(({ region }) => region))]
  const byOrigin = (field: "bytes" | "oldestAgeMs", scale: number) => () => {
    const risks = risksByRegion(log.state, log.nowMs())
    return regions.map((origin) => ({
      value: (risks.find(({ region }) => region === origin)?.[field] ?? 0) * scale,
      attributes: { origin }
    }))
  }
  yield* metrics.observe("meridian_at_risk_bytes", byOrigin("bytes", 1))
  yield* metrics.observe("meridian_at_risk_age_seconds", byOrigin("oldestAgeMs", 1 / 1_000))
  yield* metrics.observe("meridian_at_risk_repairs", () => [{ value: repairer.repaired }])
  yield* trackLimit("segments_at_risk", () => log.state.atRisk.size / logLimits.segmentsAtRiskMax)
})

const repairOverdue = Effect.fnUntraced(function* (repairer: Repairer) {
  const { log, engine, metrics, targets, pauses } = repairer
  for (const segments of Arr.chunksOf(findOverdue(repairer), repairLimits.atRiskPerConfirmation)) {
    const risks = segments.flatMap((segment) => riskOf(repairer, segment) ?? [])
    for (const task of targets) {
      const due = risks.filter((risk) => needsCopyIn(task.target, risk))
      for (const { holders } of yield* reconcile(task, due)) holders.push(task.target)
    }
    for (const risk of risks) if (!hasQuorum(risk)) pauses.failed(risk.address.segmentId, monotonicMsOf(engine.clock))
    const durable = risks.filter(hasQuorum)
    if (durable.length === 0) continue
    for (const { address } of durable) metrics.record.copyLagMs(Math.max(0, log.nowMs() - address.createdAtMs))
    yield* recordMissing(engine.store, durable.flatMap(missingRowsOf))
    yield* log.submit({ kind: "confirm-copies", segmentIds: durable.map(({ address }) => address.segmentId) })
    repairer.repaired += durable.length
  }
})

/** Returns this agent's segments whose writer has had enough time to confirm them, oldest first. */
const findOverdue = (repairer: Repairer): ReadonlyArray<SegmentAtRisk> => {
  const { log, engine, peers, pauses, seenAtMs } = repairer
  const nowMs = monotonicMsOf(engine.clock)
  const { atRisk } = log.state
  repairer.seenAtMs = new Map(atRisk.keys().map((segmentId) => [segmentId, seenAtMs.get(segmentId) ?? nowMs]))
  if (atRisk.size === 0) return []
  const repairers = nearestAgents(peers.members(), [[peers.self.region]], [])
  return [...atRisk.values()].filter(({ segmentId, region }) => {
    const delayMs = region === peers.self.region ? repairLimits.atRiskOriginDelayMs : repairLimits.atRiskDelayMs
    const isDue = nowMs - repairer.seenAtMs.get(segmentId)! >= delayMs && !pauses.isPaused(segmentId, nowMs)
    return isDue && isOwner(peers.self, repairers, segmentId)
  })
}

const riskOf = ({ log, engine }: Repairer, segment: SegmentAtRisk): Risk | undefined => {
  const set = engine.bucketSets.get(segment.bucketSet)
  if (set === undefined || !log.state.atRisk.has(segment.segmentId)) return undefined
  const holders = engine.buckets.filter(({ name }) => set.buckets.includes(name) && segment.ackedBuckets.includes(name))
  return { address: segment, set, holders }
}

const domainsOf = ({ set, holders }: Risk): ReadonlySet<string> =>
  new Set(holders.map((bucket) => failureDomainOf(bucket, set.failureDomain)))

const hasQuorum = (risk: Risk): boolean => domainsOf(risk).size >= risk.set.writes

/** Returns whether a copy in the bucket would bring the segment closer to its quorum. */
const needsCopyIn = (bucket: Bucket, risk: Risk): boolean =>
  risk.set.buckets.includes(bucket.name) &&
  !hasQuorum(risk) &&
  !domainsOf(risk).has(failureDomainOf(bucket, risk.set.failureDomain))

const missingRowsOf = (risk: Risk): ReadonlyArray<MissingCopy> =>
  risk.set.buckets
    .filter((bucket) => !risk.holders.some(({ name }) => name === bucket))
    .map((name) => rowOf(name, risk))
