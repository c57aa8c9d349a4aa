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
import { logLimits } from "#core/log/limits.ts"
import { risksByRegion, type SegmentAtRisk } from "#core/log/features/risks/segment-risks.ts"
import { agentsForRole } from "#core/model/agent-profile.ts"
import { limits } from "#core/model/limits.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { MetadataStore, type MissingCopy } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { failureDomainOf } from "#regions/topology/topology.ts"
import {
  acceptsCopies,
  type CopyEngine,
  type CopyEngineOptions,
  copySegment,
  makeCopyEngine,
  noteResult,
  recordMissing
} from "../copy-engine.ts"
import { Pauses } from "../pauses.ts"
import { distanceOf } from "#replication/quorum/bucket-distance.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { repairLimits } from "./limits.ts"

type Log = Pick<CommitLog["Service"], "state" | "submit" | "nowMs">

interface Repairer {
  readonly log: Log
  readonly engine: CopyEngine
  readonly peers: PeerDirectory["Service"]
  readonly metrics: Metrics["Service"]
  readonly pauses: Pauses
  /** The monotonic time at which this agent first saw each segment that is at risk. */
  seenAtMs: ReadonlyMap<Uuid, number>
  repaired: number
}

/** Starts the task, which runs until the scope closes. */
export const startAtRiskRepair = Effect.fnUntraced(function* (
  log: Log,
  options: Omit<CopyEngineOptions, "store" | "quorum">
): Effect.fn.Return<void, never, MetadataStore | QuorumStatus | PeerDirectory | Metrics | Scope.Scope> {
  const services = { store: yield* MetadataStore, quorum: yield* QuorumStatus }
  const backoff = { firstMs: repairLimits.atRiskCheckMs, maxMs: repairLimits.atRiskPauseMaxMs }
  const repairer: Repairer = {
    log,
    engine: yield* makeCopyEngine({ ...options, ...services, pauseMaxMs: backoff.maxMs }),
    peers: yield* PeerDirectory,
    metrics: yield* Metrics,
    pauses: new Pauses(backoff, 2 * logLimits.segmentsAtRiskMax),
    seenAtMs: new Map(),
    repaired: 0
  }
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
  yield* metrics.observe("atRiskBytes", byOrigin("bytes", 1))
  yield* metrics.observe("atRiskAge", byOrigin("oldestAgeMs", 1 / 1_000))
  yield* metrics.observe("atRiskRepairs", () => [{ value: repairer.repaired }])
  yield* trackLimit("segments_at_risk", () => log.state.atRisk.size / logLimits.segmentsAtRiskMax)
})

const repairOverdue = Effect.fnUntraced(function* (repairer: Repairer) {
  const { log, engine, metrics } = repairer
  for (const segments of Arr.chunksOf(findOverdue(repairer), repairLimits.atRiskPerConfirmation)) {
    const missing = yield* Effect.forEach(segments, (segment) => copyToQuorum(repairer, segment), {
      concurrency: limits.repairsPerBucket
    })
    const durable = segments.filter((_segment, index) => missing[index] !== undefined)
    if (durable.length === 0) continue
    for (const { createdAtMs } of durable) metrics.record.copyLagMs(Math.max(0, log.nowMs() - createdAtMs))
    yield* recordMissing(
      engine.store,
      missing.flatMap((rows) => rows ?? [])
    )
    yield* log.submit({ kind: "confirm-copies", segmentIds: durable.map(({ segmentId }) => segmentId) })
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
  const members = peers.members()
  const neighbours = members.filter(({ region }) => region === peers.self.region)
  const repairers = agentsForRole("background", neighbours)
  return [...atRisk.values()].filter(({ segmentId, region }) => {
    const delayMs = region === peers.self.region ? repairLimits.atRiskOriginDelayMs : repairLimits.atRiskDelayMs
    const isDue = nowMs - repairer.seenAtMs.get(segmentId)! >= delayMs && !pauses.isPaused(segmentId, nowMs)
    return isDue && isOwner(peers.self, repairers, segmentId)
  })
}

/** Returns the copies that are still missing once the segment has a quorum, or undefined if it did not get one. */
const copyToQuorum = Effect.fnUntraced(function* (
  { log, engine, pauses }: Repairer,
  segment: SegmentAtRisk
): Effect.fn.Return<ReadonlyArray<MissingCopy> | undefined> {
  const { segmentId } = segment
  const set = engine.bucketSets.get(segment.bucketSet)
  if (set === undefined || !log.state.atRisk.has(segmentId)) return undefined
  const members = engine.buckets.filter(({ name }) => set.buckets.includes(name))
  const holders = members.filter(({ name }) => segment.ackedBuckets.includes(name))
  const domains = new Set(holders.map((bucket) => failureDomainOf(bucket, set.failureDomain)))
  for (const target of members.toSorted((left, right) => distanceOf(engine, left) - distanceOf(engine, right))) {
    const domain = failureDomainOf(target, set.failureDomain)
    if (domains.size >= set.writes || domains.has(domain) || !acceptsCopies(engine, target)) continue
    const result = yield* copySegment(engine, segment, target)
    noteResult(engine, target, result)
    if (result.kind !== "copied" && result.kind !== "found") continue
    holders.push(target)
    domains.add(domain)
  }
  if (domains.size < set.writes) {
    pauses.failed(segmentId, monotonicMsOf(engine.clock))
    return undefined
  }
  const lacking = set.buckets.filter((bucket) => !holders.some(({ name }) => name === bucket))
  return lacking.map((bucket) => ({ segmentId, objectKey: segmentKey(segment), bucket }))
})
