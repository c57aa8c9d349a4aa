/**
 * Runs rewrites in an agent. This file only wires up the planners, the leader and the workers, and wakes them. Nothing
 * happens until the log has the required format level.
 */
import { Effect, Latch, Layer } from "effect"
import { listItems } from "#core/config/config-definition.ts"
import { type Settings } from "#core/config/settings.ts"
import { IndexPages } from "#core/fetch/index-pages.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { isProduction } from "#core/model/agent-profile.ts"
import { REWRITE_KINDS } from "#core/log/features/rewrites/format.ts"
import { localSetOf, QUORUM_SET } from "#core/model/topic-placement.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { SegmentStore } from "#core/ports/segment-store.ts"
import { inBackground } from "#core/ports/workers.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { type BucketSets, type Topology } from "#regions/topology/topology.ts"
import { type EventName } from "#core/telemetry/log-events.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { makeCompaction, observeCompaction } from "./compaction/compaction.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { mergeBacklogBytes } from "./merge/merge-backlog.ts"
import { makeMergeKind } from "./merge/merge-kind.ts"
import { regionsWithoutAgentsOf, topicsOverAllowance } from "./merge/transfer-allowance.ts"
import { makeMoveKind, makeMoveLogger, observeMoves } from "./move/move-kind.ts"
import { endCleanMoves } from "./move/old-copies.ts"
import { startEraser } from "./erasure/eraser.ts"
import { QuorumStatus } from "../quorum/quorum.ts"
import { rewriteLimits } from "./limits.ts"
import { type RewriteContext, type RewriteCounters, type Step } from "./rewrite-context.ts"
import { makeLeader } from "./rewrite-leader.ts"
import { makePlanner, type Planner } from "./rewrite-planning.ts"
import { makeTools } from "./rewrite-tools.ts"
import { makeWorker } from "./rewrite-worker.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"

export interface RewriterOptions {
  /** The topology's regions. They are needed only if a region has `agents: false`. */
  readonly regions?: Topology["regions"]
  readonly buckets: ReadonlyArray<Bucket>
  readonly bucketSets: BucketSets
  readonly settings: Settings
  /** The scale benchmark replaces the workers, because it counts bytes instead of moving them. */
  readonly makeWorker?: typeof makeWorker
}

export const layer = (options: RewriterOptions) =>
  Layer.effectDiscard(inBackground(start(options))).pipe(Layer.provide(IndexPages.layer))

const start = Effect.fnUntraced(function* (options: RewriterOptions) {
  if (!isProduction((yield* PeerDirectory).self)) return
  const { regions = [], buckets, bucketSets, settings } = options
  const log = yield* CommitLog
  const counters: RewriteCounters = {
    plans: { merge: { swapped: 0, dropped: 0 }, compact: { swapped: 0, dropped: 0 }, move: { swapped: 0, dropped: 0 } },
    readBytes: { own: 0, any: 0 },
    writtenBytes: { own: 0, other: 0 }
  }
  const shared = {
    log,
    counters,
    bucketSets,
    buckets: new Map(buckets.map((bucket) => [bucket.name, bucket])),
    store: yield* MetadataStore,
    memoryBytes: settings.rewriteMemoryBytes,
    busyPuts: Math.max(rewriteLimits.rewriteBusyPuts, settings.segmentsInFlight),
    quorum: yield* QuorumStatus,
    directory: yield* PeerDirectory
  }
  const reads = {
    segments: yield* SegmentStore,
    rate: new TokenBucket(settings.rewriteBytesPerSecond),
    getTimeoutMs: settings.getTimeoutMs
  }
  const tools = makeTools({ ...shared, ...reads }, yield* IndexPages)
  const entropy = yield* Entropy
  const compaction = makeCompaction(tools, { keysMax: settings.compactionKeysMax, entropy })
  yield* Effect.addFinalizer(() => compaction.dropKeyMaps)
  const skippedTopics = () =>
    regionsWithoutAgentsOf({ regions, buckets, bucketSets }, shared.directory.members()).length === 0
      ? undefined
      : topicsOverAllowance(log.state, log.nowMs(), settings)
  const context: RewriteContext = {
    ...shared,
    namePrefixes: listItems(settings.rewriteAgents),
    kinds: { merge: makeMergeKind(tools, settings, skippedTopics), compact: compaction, move: makeMoveKind(tools) },
    tools
  }
  for (const kind of REWRITE_KINDS) {
    for (const bucketSet of [QUORUM_SET, localSetOf(shared.directory.self.region)]) {
      const planner = makePlanner(context, kind, entropy, bucketSet)
      yield* runAfterEachStep(log, planner.plan, "rewrite.planning_failed", planner.applied)
    }
    const memoryBytes = context.memoryBytes * (kind === "move" ? rewriteLimits.moveMemoryShare : 1)
    const worker = (options.makeWorker ?? makeWorker)({ ...context, memoryBytes }, kind)
    yield* runAfterEachStep(log, kind === "merge" ? yield* withUsageTracked(worker) : worker, "rewrite.write_failed")
  }
  const leader = makeLeader(context)
  yield* runAfterEachStep(log, leader.advance, "rewrite.swap_failed")
  yield* runAfterEachStep(log, leader.end, "rewrite.cleanup_failed")
  yield* observe(counters, () => mergeBacklogBytes(log.state, settings.mergeDelayMs, skippedTopics()))
  yield* observeCompaction(compaction)
  yield* watchMoves(context, settings)
  yield* startEraser(context, settings)
})

/** Only garbage collection deletes old copies, so they are checked at its interval, unless a check ran out of time. */
const watchMoves = Effect.fnUntraced(function* (context: RewriteContext, { freeIntervalMs }: Settings) {
  const { log, directory } = context
  const failureEvent = "move.check_failed"
  const logChanges = makeMoveLogger(log.state, directory.self.session)
  yield* startBackgroundTask({ work: logChanges, pauseMs: rewriteLimits.rewriteCheckMs, failureEvent })
  const pauseMs = (passMs: number): number =>
    passMs >= rewriteLimits.moveCheckTurnMs ? rewriteLimits.rewriteCheckMs : freeIntervalMs
  yield* startBackgroundTask({ work: endCleanMoves(context), pauseMs, failureEvent })
  yield* observeMoves(log.state)
})

/**
 * Runs `work` after each rewrite step and each index flush in the log, and periodically. After a failure, it pauses
 * before the next execution, even if a step has arrived.
 */
const runAfterEachStep = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  work: Step,
  failureEvent: EventName,
  onStep?: Planner["applied"]
) {
  const stepped = Latch.makeUnsafe()
  const stop = log.onApplied(({ effects }) => {
    for (const effect of effects) if (effect.kind === "rewrite-stepped") onStep?.(effect.step)
    if (effects.some(({ kind }) => kind === "rewrite-stepped" || kind === "indexed")) stepped.openUnsafe()
  })
  yield* Effect.addFinalizer(() => Effect.sync(stop))
  const check = Effect.gen(function* () {
    yield* Effect.timeoutOption(stepped.await, rewriteLimits.rewriteCheckMs)
    stepped.closeUnsafe()
    yield* work
    return true
  }).pipe(Effect.catchDefect((defect) => Effect.fail({ message: String(defect) })))
  const pauseMs = (_checkMs: number, isDone: boolean | undefined): number =>
    isDone === true ? 0 : rewriteLimits.rewriteCheckMs / 5
  yield* startBackgroundTask({ work: check, pauseMs, failureEvent })
})

/** Reports the part of the time in which the worker is busy. A worker that is always busy cannot do more. */
const withUsageTracked = Effect.fnUntraced(function* <E>(work: Effect.Effect<void, E>) {
  let running = 0
  yield* trackLimit("merge_capacity", () => running)
  return Effect.acquireUseRelease(
    Effect.sync(() => running++),
    () => work,
    () => Effect.sync(() => running--)
  )
})

const observe = Effect.fnUntraced(function* (counters: RewriteCounters, backlogBytes: () => number) {
  const metrics = yield* Metrics
  const by = (name: string, values: Readonly<Record<string, number>>, others = {}) =>
    Object.entries(values).map(([label, value]) => ({ value, attributes: { ...others, [name]: label } }))
  yield* metrics.observe("meridian_rewrites", () =>
    Object.entries(counters.plans).flatMap(([kind, outcomes]) => by("outcome", outcomes, { kind }))
  )
  yield* metrics.observe("meridian_rewrite_read_bytes", () => by("source", counters.readBytes))
  yield* metrics.observe("meridian_rewrite_written_bytes", () => by("target", counters.writtenBytes))
  yield* metrics.observe("meridian_merge_backlog_bytes", () => [{ value: backlogBytes() }])
})
