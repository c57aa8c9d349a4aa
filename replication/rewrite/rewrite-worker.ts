/**
 * Writes the outputs of rewrite plans to the buckets in this agent's region, and reports each completed bucket in the
 * log. An agent has one worker for each kind of rewrite, and each executes one plan at a time.
 *
 * Invariants:
 * - A bucket is reported only if it has acknowledged every output to this agent. An object that already exists may be
 *   incomplete or belong to another program. In that case the plan is dropped, and the next plan uses other keys.
 * - The worker stops as soon as it sees that the placement of one of the plan's topics has changed.
 * - The worker changes nothing that readers use. A worker that was frozen, or two workers on the same plan, can at
 *   worst leave orphan segments.
 */
import { Cause, Effect, Exit, Result, type Scope } from "effect"
import { chunksOf } from "effect/Array"
import {
  piecesOf,
  type PlannedOutput,
  type RewritePlan,
  type WrittenOutput
} from "#core/log/features/rewrites/format.ts"
import { followsPlacement, type OpenRewrite } from "#core/log/features/rewrites/rewrites.ts"
import { type RunRef } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { Pauses } from "#replication/copies/pauses.ts"
import { BucketCounters } from "../quorum/bucket-state.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { putCopy } from "../quorum/copy-put.ts"
import { membersOf } from "../quorum/expected-buckets.ts"
import { batchesFrom } from "./compaction/cleaner/rewrite-batch.ts"
import { type SummarizedBatches } from "./batch-summary.ts"
import { allocateTarget, makeTurns, waitForProducers } from "./input-reader.ts"
import { concurrencyOf, rewriteLimits } from "./limits.ts"
import { type BuiltOutput, OutputBuilder } from "./output-builder.ts"
import { type RewriteContext } from "./rewrite-context.ts"
import { type Cleaner, isStalled, retryable, RewriteFailed, unfit } from "./rewrite-kind.ts"
import { loadCheckedInputs } from "./stored-runs.ts"
import { workerAmong, workersOf } from "./work-division.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"

interface Worker extends RewriteContext {
  readonly kind: RewritePlan["kind"]
  readonly pauses: Pauses
  /** Runs before each PUT, because a store may copy or hash the body when a PUT starts. */
  readonly takeTurn: Effect.Effect<void>
  /** The acknowledged copies of the current plan's outputs, so that a retry of the plan does not write them again. */
  acknowledged: { readonly planId: string; readonly copies: Set<string> }
}

/** Returns an effect that does all work that is due. If some of it fails, the effect fails with the last failure. */
export const makeWorker = (context: RewriteContext, kind: RewritePlan["kind"]): Effect.Effect<void, RewriteFailed> => {
  const backoff = { firstMs: rewriteLimits.rewriteCheckMs, maxMs: rewriteLimits.rewritePatienceMs }
  const pauses = new Pauses(backoff, logLimits.rewritesOpenMax)
  return work({ ...context, kind, pauses, takeTurn: makeTurns(), acknowledged: { planId: "", copies: new Set() } })
}

const work = Effect.fnUntraced(function* (worker: Worker) {
  let failure: RewriteFailed | undefined
  for (const { planId, plan } of worker.log.state.rewrites.open) {
    const rewrite = plan.kind === worker.kind ? unsealed(worker, planId) : undefined
    if (rewrite === undefined || worker.pauses.isPaused(planId, yield* monotonicMs)) continue
    const buckets = bucketsDue(worker, rewrite)
    if (buckets.length === 0) continue
    const done = yield* Effect.exit(Effect.scoped(executePlan(worker, rewrite, buckets)))
    if (Exit.isSuccess(done) || unsealed(worker, planId) === undefined) continue
    const error = Cause.squash(done.cause)
    // A defect, such as a batch that cannot be decoded, drops the plan but does not stop the agent.
    failure = error instanceof RewriteFailed ? error : new RewriteFailed({ reason: "unfit", message: String(error) })
    worker.pauses.failed(planId, yield* monotonicMs)
    if (failure.reason === "unavailable") continue
    yield* logEvent("rewrite.abandoned", { kind: rewrite.plan.kind, plan: planId, why: failure.message })
    yield* Effect.ignore(worker.log.submit({ kind: "rewrite", step: { name: "dropped", planId } }))
  }
  if (failure !== undefined) return yield* Effect.fail(failure)
})

const unsealed = ({ log }: Worker, planId: string): OpenRewrite | undefined =>
  log.state.rewrites.open.find((rewrite) => rewrite.planId === planId && rewrite.sealedSeq === 0)

/** Returns the buckets that this agent must write for the plan. */
const bucketsDue = (worker: Worker, { planId, plan, buckets }: OpenRewrite): ReadonlyArray<Bucket> => {
  const set = worker.bucketSets.get(plan.bucketSet)
  if (set === undefined || plan.joined !== undefined) return []
  const own = membersOf(set)
    .flatMap((name) => (buckets.includes(name) || !mayWrite(worker, set, name) ? [] : (worker.buckets.get(name) ?? [])))
    .filter(({ region }) => {
      const workers = workersOf(worker, plan.bucketSet, region)
      return workers.length > 0 && workerAmong(workers, planId, plan).session === worker.directory.self.session
    })
  return own.length > 0 && followsPlacement(worker.log.state, plan) && !isStalled(worker.tools, plan) ? own : []
}

/**
 * A suspended bucket is tried only if the plan needs it, for its quorum or as a target of tiering. If its PUT hangs, it
 * delays this plan's other buckets and all later plans.
 */
const mayWrite = ({ quorum }: Worker, set: TopologyBucketSet, bucket: string): boolean => {
  const isSuspended = quorum.buckets().some(({ name, writes }) => name === bucket && writes !== "healthy")
  if (!quorum.mayPut(bucket)) return false
  return !isSuspended || !quorum.isWritable(set.name) || set.moves?.to.includes(bucket) === true
}

interface Execution {
  readonly planId: string
  readonly plan: RewritePlan
  readonly inputs: PlanInputs
  readonly clean: Cleaner | undefined
  readonly written: Array<WrittenOutput>
  /** The buckets that have acknowledged every output so far. */
  buckets: ReadonlyArray<Bucket>
  failure: RewriteFailed | undefined
  isOutdated?: boolean
}

const executePlan = Effect.fnUntraced(function* (
  worker: Worker,
  { planId, plan }: OpenRewrite,
  buckets: ReadonlyArray<Bucket>
) {
  if (worker.acknowledged.planId !== planId) worker.acknowledged = { planId, copies: new Set() }
  const kind = worker.kinds[plan.kind]
  if (kind === undefined) return yield* unfit(`this agent does not support ${plan.kind} plans`)
  const inputs = yield* loadCheckedInputs(worker.tools, piecesOf(plan))
  const clean = yield* kind.cleaner?.(plan) ?? Effect.undefined
  const execution: Execution = { planId, plan, inputs, clean, written: [], buckets, failure: undefined }
  for (const slice of slicesOf(plan.outputs, inputs, worker.memoryBytes)) {
    if (isWanted(worker, execution)) yield* Effect.scoped(writeSlice(worker, execution, slice))
  }
  if (!isCurrent(worker, execution)) return
  for (const { name } of execution.buckets) yield* report(worker, execution, name)
  if (execution.failure !== undefined) return yield* Effect.fail(execution.failure)
})

/** Once this function has returned false, the execution may have omitted outputs, and must not be reported. */
const isCurrent = (worker: Worker, execution: Execution): boolean => {
  const { planId, plan } = execution
  execution.isOutdated ||= unsealed(worker, planId) === undefined || !followsPlacement(worker.log.state, plan)
  return !execution.isOutdated
}

const isWanted = (worker: Worker, execution: Execution): boolean =>
  execution.buckets.length > 0 && isCurrent(worker, execution)

const writeSlice = Effect.fnUntraced(function* (
  worker: Worker,
  execution: Execution,
  outputs: ReadonlyArray<PlannedOutput>
) {
  const { plan } = execution
  const batchesOf = yield* openSlice(worker, execution, outputs)
  for (const some of chunksOf(outputs, concurrencyOf(worker.memoryBytes).putsInFlight)) {
    const built = yield* Effect.forEach(some, (output) => build(worker, execution, output, batchesOf))
    if (!isWanted(worker, execution)) return
    const keys = some.map(({ segmentId }) => segmentKey({ ...plan, segmentId }))
    // One failed PUT does not interrupt the other PUTs. A retry of the plan would find an interrupted PUT's object, and
    // could not tell who wrote it.
    const putAll = (bucket: Bucket) =>
      Effect.forEach(built, (output, at) => Effect.result(put(worker, bucket, keys[at]!, output)), {
        concurrency: "unbounded"
      }).pipe(Effect.map(Result.all))
    const results = yield* Effect.forEach(execution.buckets, putAll, { concurrency: "unbounded" })
    execution.failure = results.find(Result.isFailure)?.failure ?? execution.failure
    execution.buckets = execution.buckets.filter((_bucket, index) => Result.isSuccess(results[index]!))
    execution.written.push(...built.map(({ written }) => written))
  }
})

const report = Effect.fnUntraced(function* ({ log }: Worker, { planId, plan, written }: Execution, bucket: string) {
  const { result } = yield* log
    .submit({ kind: "rewrite", step: { name: "written", planId, bucket, outputs: written } })
    .pipe(
      Effect.repeat({ while: (outcome) => outcome.result === "later", times: rewriteLimits.rewriteReportRetriesMax }),
      Effect.mapError(retryable)
    )
  if (result === "differs") yield* logEvent("rewrite.outputs_differ", { kind: plan.kind, plan: planId, bucket })
})

/** Returns the batches of a piece. They are valid until the scope of the slice closes. */
type BatchSource = (piece: RewritePiece) => Effect.Effect<ReadonlyArray<SummarizedBatches>, RewriteFailed, Scope.Scope>

/**
 * A merge reads all inputs of a slice at once, because its pieces share their segments. Each output gets one buffer. A
 * compaction reads one piece at a time, and releases the input when it has cleaned the piece.
 */
const openSlice = Effect.fnUntraced(function* (
  { tools }: Worker,
  { plan, inputs, clean }: Execution,
  outputs: ReadonlyArray<PlannedOutput>
): Effect.fn.Return<BatchSource, RewriteFailed, Scope.Scope> {
  if (clean !== undefined) {
    return Effect.fnUntraced(function* (piece) {
      const target = yield* allocateTarget(piece.inputBytes)
      const read = tools.read(inputs.get(piece)!)
      return yield* Effect.scoped(Effect.flatMap(read, (chunks) => clean(piece, chunks, target)))
    })
  }
  const groups = outputs.map(({ pieces }) => pieces.flatMap((piece) => inputs.get(piece)!))
  const copies = yield* tools.readGroups(groups, plan.kind)
  return (piece) => Effect.sync(() => inputs.get(piece)!.map((run) => copies.get(run)!))
})

const build = Effect.fnUntraced(function* (
  worker: Worker,
  { plan, inputs }: Execution,
  output: PlannedOutput,
  batchesOf: BatchSource
) {
  const builder = new OutputBuilder(plan, output)
  const yieldAfter = makeYielder(rewriteLimits.rewriteYieldRuns)
  let appendTimeMs = 0
  for (const piece of output.pieces) {
    for (const run of inputs.get(piece)!) appendTimeMs = Math.max(appendTimeMs, run.segment.appendTimeMs)
    const [first] = inputs.get(piece)!
    for (const [index, { batches, summary }] of (yield* batchesOf(piece)).entries()) {
      if (index === 0 && first!.baseOffset < piece.baseOffset) builder.add(batchesFrom(batches, piece.baseOffset))
      else builder.add(batches, summary)
      yield* yieldAfter(1)
    }
    // The plan is dropped if a batch was trimmed, because a mirror topic must keep the bytes of its source. The mirror
    // will move the log start offset past the gap, and later plans then need no trimming.
    if (builder.isTrimmed && isMirrored(worker.log.state.topicById(piece.topicId))) {
      return yield* unfit("a mirror topic's log start has not passed a gap yet")
    }
    builder.endPiece()
  }
  return builder.seal(appendTimeMs)
})

const put = Effect.fnUntraced(function* (
  worker: Worker,
  bucket: Bucket,
  key: string,
  { chunks, written }: BuiltOutput
) {
  const { copies } = worker.acknowledged
  const name = `${bucket.name} ${key} ${written.runs.map(({ crc }) => crc).join()}`
  if (copies.has(name)) return
  yield* waitForProducers(worker, bucket.name)
  yield* worker.takeTurn
  const counters = new BucketCounters()
  const copy = putCopy({ store: bucket.store, key, chunks, byteLength: written.segmentBytes, counters })
  yield* Effect.mapError(
    within(bucket, key, "put", limits.putStuckMs, copy),
    ({ reason, message }) =>
      new RewriteFailed({ reason: reason === "AlreadyExists" ? "unfit" : "unavailable", message })
  )
  copies.add(name)
  worker.counters.writtenBytes[bucket.region === worker.directory.self.region ? "own" : "other"] += written.segmentBytes
})

type PlanInputs = ReadonlyMap<RewritePiece, ReadonlyArray<RunRef>>

/**
 * Divides the outputs of a merge plan into the slices whose inputs a worker reads at once.
 *
 * A plan does not record its slices, and a worker may have less memory than the planner assumed. The worker therefore
 * finds its own slices. Their boundaries affect the number of GETs, but not the bytes of the outputs.
 *
 * Each slice has at most `memoryBytes` of input, unless it is a single output. A slice that is half full also ends
 * where the following outputs read only later segments, because a segment that two slices share costs two GETs.
 */
export const slicesOf = (
  outputs: ReadonlyArray<PlannedOutput>,
  inputs: PlanInputs,
  memoryBytes: number
): ReadonlyArray<ReadonlyArray<PlannedOutput>> => {
  const slices: Array<Array<PlannedOutput>> = []
  let open = { bytes: Infinity, lastSeq: 0 }
  for (const output of outputs) {
    const { bytes, firstSeq, lastSeq } = extentOf(output, inputs)
    if (open.bytes + bytes > memoryBytes || (2 * open.bytes >= memoryBytes && firstSeq > open.lastSeq)) {
      slices.push([])
      open = { bytes: 0, lastSeq: 0 }
    }
    slices.at(-1)!.push(output)
    open = { bytes: open.bytes + bytes, lastSeq: Math.max(open.lastSeq, lastSeq) }
  }
  return slices
}

const extentOf = ({ pieces }: PlannedOutput, inputs: PlanInputs): Record<"bytes" | "firstSeq" | "lastSeq", number> => ({
  bytes: pieces.reduce((sum, { inputBytes }) => sum + inputBytes, 0),
  firstSeq: Math.min(...pieces.map((piece) => inputs.get(piece)![0]!.segment.seq)),
  lastSeq: Math.max(...pieces.map((piece) => inputs.get(piece)!.at(-1)!.segment.seq))
})
