/**
 * The open segment of one placement on one agent. Produce requests add batches to it, and a flusher seals, writes and commits it.
 *
 * - Batches are added without copying. A segment closes when it is full, or when the flush policy allows a write. An
 *   idle agent writes immediately, so sparse traffic has no added delay. A busy agent writes at most once per
 *   `flushIntervalMs` and stays within its PUT budget, which limits the cost of bucket requests (docs/internals/decisions/0006).
 *   If the interval is 0, a segment waits only for the requests that are about to arrive (group-flush.ts).
 * - Segments are written in parallel but committed in the order in which they were sealed. An idempotent producer's
 *   batches therefore reach the log in arrival order, whichever PUT finishes first.
 * - No batch is acknowledged before its entry is confirmed (invariant 5). Only the async lane commits a segment before
 *   its quorum. The quorum lane may send its command earlier, but the sequencer then holds it (commit-path.ts).
 * - The id of a segment whose write has failed is never reused.
 */
import { Clock, Deferred, Effect, type Exit, Fiber, Latch, type Scope } from "effect"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { WrittenSegments } from "#core/fetch/cache/written-segments.ts"
import { CommitLog, CommitLogError } from "#core/log/commit-log.ts"
import { type BatchResult, isDeferred } from "#core/log/format/batch-result.ts"
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { bucketSetOf, placementText, type TopicPlacement } from "#core/model/topic-placement.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { SegmentStore } from "#core/ports/segment-store.ts"
import { type CommitPath, QuorumLanePath, type ReadyToCommit } from "./commit-path.ts"
import { LostBatches } from "./retries/lost-batches.ts"
import { keyOf } from "./produced-batch.ts"
import {
  type BatchFailure,
  type BatchOutcome,
  type Lane,
  type OnResolved,
  PendingAppend,
  type Waiting
} from "./lanes.ts"
import { produceLimits } from "./limits.ts"
import { CopyConfirmations, mayCommitAtRisk } from "./copy-confirmations.ts"
import { GroupFlush } from "./group-flush.ts"
import { PutBudget } from "./put-budget.ts"
import { type SealedSegment, type SegmentBatch, SegmentBuilder } from "#core/segment/segment-builder.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { monotonicMs, monotonicMsOf } from "#core/runtime/monotonic.ts"
import { Tracing } from "#core/telemetry/tracing.ts"
import { type EventName, logEvent } from "#core/telemetry/log-events.ts"
import { type BatchCommitResult, type CommitSegment } from "#core/log/features/segments/format.ts"

export interface SegmentLaneOptions {
  readonly segmentBytes: number
  readonly flushIntervalMs: number
  /** How many segments per second may be written before they are full. 0 means no limit. */
  readonly putBudgetPerSecond: number
  /** How many segments may be in the process of being written or committed at once. */
  readonly segmentsInFlight: number
}

interface PlacedOptions extends SegmentLaneOptions {
  readonly placement: TopicPlacement
  /** Returns whether the agent uses other lanes too. */
  readonly hasNeighbours: () => boolean
}

/** What all lanes of a segment buffer share. */
export interface LaneServices {
  readonly store: SegmentStore["Service"]
  readonly quorumPath: CommitPath | undefined
  readonly written: WrittenSegments["Service"]
  readonly log: CommitLog["Service"]
  readonly entropy: Entropy["Service"]
  readonly metrics: Metrics["Service"]
  readonly tracing: Tracing
  readonly scope: Scope.Scope
  readonly clock: Clock.Clock
  readonly lost: LostBatches
}

export const makeLaneServices = Effect.gen(function* () {
  const services: LaneServices = {
    store: yield* SegmentStore,
    quorumPath: yield* QuorumLanePath,
    written: yield* WrittenSegments,
    log: yield* CommitLog,
    entropy: yield* Entropy,
    metrics: yield* Metrics,
    tracing: yield* Tracing,
    scope: yield* Effect.scope,
    clock: yield* Clock.Clock,
    lost: new LostBatches()
  }
  return services
})

export interface SegmentLane extends Lane {
  /** The flusher, which must run for as long as the lane is used. */
  readonly run: Effect.Effect<never>
  /** Returns the number of segments that are being written or committed. */
  readonly inFlight: () => number
}

interface OpenSegment {
  readonly builder: SegmentBuilder
  /** The segment's batches, indexed by the ticket that `SegmentBuilder.add` returned. */
  readonly waiting: Array<Waiting>
  /**
   * Set if the segment must not be committed, because an earlier segment with a batch from one of the same producers
   * has failed.
   */
  failure: BatchFailure | undefined
  /** The buffers to which the segment holds a reference: its batches until it is sealed, and then its body. */
  readonly retained: Array<Buffer>
}

type UnackedCommit = Omit<CommitSegment, "ackedBuckets">

/**
 * Completes once a segment has been submitted to the commit log, or once it is certain that it will not be submitted.
 */
type Submitted = Deferred.Deferred<void>

/** Preserves commit order: a segment is submitted only after the segment that was sealed before it. */
interface CommitOrder {
  readonly submitted: Submitted
  readonly previous: Submitted
}

const open = (): OpenSegment => ({ builder: new SegmentBuilder(), waiting: [], failure: undefined, retained: [] })

interface LaneState extends LaneServices {
  readonly options: PlacedOptions
  /** A latch that is open while there are batches to flush. */
  readonly notEmpty: Latch.Latch
  /** A latch that is open while a segment is full, because a full segment does not wait for the flush interval. */
  readonly full: Latch.Latch
  readonly group: GroupFlush
  /** A latch that opens when the open segment is full, or has all the requests that `group` expects. */
  readonly grouped: Latch.Latch
  /** A latch that is open while another segment may be written. */
  readonly slotFree: Latch.Latch
  inFlight: number
  /** Clients retry continuously, so all failed segments share one rate limit for logging. */
  readonly failureLog: LogLimiter
  /** The segments that are being written or committed, in order. */
  readonly unconfirmed: Set<OpenSegment>
  /** Segments that were closed before the current one, because they were full or a topic's timestamp type changed. */
  readonly closedEarly: Array<OpenSegment>
  current: OpenSegment
  lastSubmitted: Submitted
  /** The start times of the writes that are waiting for the buckets, oldest first. */
  readonly writing: Map<OpenSegment, number>
  hasLastWriteFailed: boolean
  readonly confirmations: CopyConfirmations
}

export const makeSegmentLane = (services: LaneServices, options: PlacedOptions): SegmentLane => {
  const lastSubmitted = Deferred.makeUnsafe<void>()
  Deferred.doneUnsafe(lastSubmitted, Effect.void)
  const state: LaneState = {
    ...services,
    options,
    notEmpty: Latch.makeUnsafe(false),
    full: Latch.makeUnsafe(false),
    group: new GroupFlush(),
    grouped: Latch.makeUnsafe(false),
    slotFree: Latch.makeUnsafe(true),
    inFlight: 0,
    failureLog: new LogLimiter({ pauseMs: limits.segmentFailureLogMs, keysMax: 1 }),
    unconfirmed: new Set(),
    closedEarly: [],
    current: open(),
    lastSubmitted,
    writing: new Map(),
    hasLastWriteFailed: false,
    confirmations: new CopyConfirmations(services)
  }
  const releaseAll = Effect.sync(() => segmentsOf(state).forEach(releaseBuffers))
  return {
    append: (batches, onResolved) => append(state, batches, onResolved),
    run: Effect.ensuring(Effect.raceFirst(flushForever(state), state.confirmations.run), releaseAll),
    inFlight: () => state.inFlight
  }
}

const append = (state: LaneState, batches: ReadonlyArray<SegmentBatch>, onResolved: OnResolved): void => {
  const nowMs = monotonicMsOf(state.clock)
  const isRefusing = isStalled(state, nowMs) && state.options.hasNeighbours()
  let hasJoined = false
  const pending = new PendingAppend(batches.length, (outcomes) => {
    if (hasJoined) state.group.requestAnswered(monotonicMsOf(state.clock))
    onResolved(outcomes)
  })
  for (let index = 0; index < batches.length; index++) {
    const batch = batches[index]!
    if (isRefusing) {
      state.lost.add(batch, nowMs)
      pending.resolve(
        index,
        unavailable(`the buckets of placement ${placementText(state.options.placement)} are failing`)
      )
      continue
    }
    if (state.lost.isBehindLost(batch, state.log.state, nowMs)) {
      pending.resolve(index, behindLost())
      continue
    }
    hasJoined = true
    if (state.current.builder.byteLength >= state.options.segmentBytes || state.current.failure !== undefined) {
      closeEarly(state)
    }
    if (state.current.builder.add(batch) < 0) {
      closeEarly(state)
      assert(state.current.builder.add(batch) >= 0, "an empty builder must accept any batch")
    }
    state.current.waiting.push({ pending, index, batch })
    bufferPool.retain(batch.batch)
    state.current.retained.push(batch.batch)
  }
  if (!hasJoined) return
  state.group.requestArrived()
  if (state.closedEarly.length > 0 || state.current.builder.byteLength >= state.options.segmentBytes) {
    state.full.openUnsafe()
  }
  if (state.group.isComplete || state.full.isOpen()) state.grouped.openUnsafe()
  state.notEmpty.openUnsafe()
}

/** Returns whether the buckets are failing. While no write is waiting, the next batches find out if they still are. */
const isStalled = ({ writing, hasLastWriteFailed }: LaneState, nowMs: number): boolean =>
  writing.size > 0 && (hasLastWriteFailed || nowMs - writing.values().next().value! >= produceLimits.laneStalledMs)

/** Returns all segments that are not committed yet, in order. */
const segmentsOf = (state: LaneState): ReadonlyArray<OpenSegment> => [
  ...state.unconfirmed,
  ...state.closedEarly,
  state.current
]

const releaseBuffers = ({ retained }: OpenSegment): void => {
  for (const buffer of retained.splice(0)) bufferPool.release(buffer)
}

const closeEarly = (state: LaneState): void => {
  state.closedEarly.push(state.current)
  state.current = open()
}

/** Removes and returns the next segment to flush. New batches go into a different segment. */
const take = (state: LaneState): OpenSegment => {
  const early = state.closedEarly.shift()
  const taken = early ?? state.current
  if (early === undefined) state.current = open()
  if (state.closedEarly.length === 0) {
    if (state.current.builder.byteLength < state.options.segmentBytes) state.full.closeUnsafe()
    if (state.current.builder.isEmpty) state.notEmpty.closeUnsafe()
  }
  return taken
}

const flushForever = Effect.fnUntraced(function* (state: LaneState) {
  const { options, notEmpty, slotFree, full } = state
  const budget = new PutBudget(options.putBudgetPerSecond)
  let flushedAtMs = Number.NEGATIVE_INFINITY
  while (true) {
    yield* notEmpty.await
    yield* slotFree.await
    const nowMs = yield* monotonicMs
    const intervalLeftMs = flushedAtMs + options.flushIntervalMs - nowMs
    const budgetWaitMs = budget.waitMs(nowMs)
    const waitMs = Math.max(intervalLeftMs, budgetWaitMs)
    if (waitMs > 0) yield* Effect.raceFirst(Effect.sleep(waitMs), full.await)
    else if (options.flushIntervalMs === 0) yield* awaitGroup(state, nowMs)
    if (budgetWaitMs > intervalLeftMs && budgetWaitMs > 0) state.metrics.counters.putBudgetWaits++
    // Requests that arrive in the same turn of the event loop join the same segment.
    yield* Effect.yieldNow
    flushedAtMs = yield* monotonicMs
    budget.take(flushedAtMs)
    const order: CommitOrder = { submitted: Deferred.makeUnsafe<void>(), previous: state.lastSubmitted }
    state.lastSubmitted = order.submitted
    state.inFlight++
    if (state.inFlight >= options.segmentsInFlight) slotFree.closeUnsafe()
    const segment = take(state)
    state.group.segmentClosed()
    state.unconfirmed.add(segment)
    yield* Effect.forkIn(flushInOrder(state, segment, order), state.scope, { startImmediately: true })
  }
})

const awaitGroup = ({ group, grouped, full }: LaneState, nowMs: number): Effect.Effect<void> => {
  const waitMs = full.isOpen() ? 0 : group.waitMs(nowMs)
  grouped.closeUnsafe()
  return waitMs > 0 ? Effect.raceFirst(Effect.sleep(waitMs), grouped.await) : Effect.void
}

/**
 * Flushes a segment. If the segment fails before its turn to commit, its producers get the error immediately, but it
 * still counts as in flight until the previous segment is submitted. No later segment could be committed before then
 * anyway, and keeping the count up limits how many later segments are waiting.
 */
const flushInOrder = (
  state: LaneState,
  segment: OpenSegment,
  { submitted, previous }: CommitOrder
): Effect.Effect<void> =>
  flush(state, segment, { submitted, previous }).pipe(
    Effect.catch((error) => failed(state, segment, error)),
    Effect.catchCause((cause) =>
      Effect.andThen(
        logEvent("produce.internal_error", { cause }),
        failed(state, segment, new CommitLogError({ reason: "Unavailable", outcome: "indefinite", cause }))
      )
    ),
    Effect.andThen(Effect.sync(() => state.unconfirmed.delete(segment))),
    Effect.andThen(Deferred.await(previous)),
    // Let the next segment proceed even if this one was never submitted. Making `submitted` wait for `previous` instead
    // would build an unbounded chain of Deferreds during an outage.
    Effect.andThen(Deferred.succeed(submitted, undefined)),
    Effect.ensuring(
      Effect.sync(() => {
        state.inFlight--
        state.slotFree.openUnsafe()
        // If a defect or an interruption left `submitted` incomplete, the next segment waits for the previous segment
        // instead of this one.
        Deferred.doneUnsafe(submitted, Deferred.await(previous))
      })
    )
  )

const flush = Effect.fnUntraced(function* (state: LaneState, segment: OpenSegment, order: CommitOrder) {
  if (segment.failure !== undefined) return yield* segment.failure
  const segmentId = state.written.segmentIdOf(state.entropy.uuid())
  const createdAtMs = state.log.nowMs()
  const sealed = segment.builder.seal({ segmentId, createdAtMs }, (bytes) => bufferPool.allocate(bytes))
  releaseBuffers(segment)
  segment.retained.push(sealed.chunks[0])
  const flushing = writeAndCommit(state, sealed, {
    ...order,
    segment,
    unacked: {
      kind: "commit-segment",
      segmentId,
      createdAtMs,
      bucketSet: bucketSetOf(state.options.placement),
      segmentBytes: sealed.segmentBytes,
      blockOffsets: sealed.blockOffsets,
      runs: sealed.runs
    }
  })
  const attributes = () => ({
    "meridian.segment": segmentId,
    "meridian.bytes": sealed.segmentBytes,
    "meridian.batches": segment.waiting.length
  })
  const result = yield* state.tracing.span({ name: "flush segment", attributes }, flushing)
  yield* logRefusal(state, segment, { result: result.runs[0]?.[0]?.result, segmentId, createdAtMs })
  resolve(segment, (ticket) => {
    const slot = sealed.slotOf(ticket)
    return trackDeferred(state, segment.waiting[ticket]!.batch, result.runs[slot.run]![slot.batch]!)
  })
})

/**
 * Treats a batch that the sequencer refused for the moment like a lost batch, because its producer will retry it.
 * Batches that were already submitted behind it get a retriable error instead of "out of order".
 */
export const trackDeferred = (
  state: Pick<LaneServices, "lost" | "log" | "clock">,
  batch: SegmentBatch,
  decided: BatchCommitResult
): BatchOutcome => {
  const outcome = state.lost.impliedAcks.screen(batch, decided, state.log.state)
  if (isDeferred(outcome.result)) state.lost.add(batch, monotonicMsOf(state.clock))
  if (outcome.result !== "outOfOrderSequence" || batch.summary.transaction === undefined) return outcome
  return state.lost.isBehindLost(batch, state.log.state, monotonicMsOf(state.clock)) ? behindLost() : outcome
}

const writeAndCommit = Effect.fnUntraced(function* (
  state: LaneState,
  sealed: SealedSegment,
  {
    unacked,
    segment,
    submitted,
    previous
  }: CommitOrder & { readonly unacked: UnackedCommit; readonly segment: OpenSegment }
) {
  const { counters, record } = state.metrics
  const path = pathOf(state)
  const startedMs = yield* monotonicMs
  const isAsync = state.options.placement.kind === "async" && mayCommitAtRisk(state.log.state)
  state.writing.set(segment, startedMs)
  const write = yield* Effect.exit(path.write(unacked, sealed.chunks, { isAsync }))
  yield* noteEndOfWrite(state, segment, write)
  const { ackedBuckets, atRisk, pendingQuorum } = yield* write
  const confirm = atRisk === undefined ? Effect.void : yield* state.confirmations.watch(unacked, atRisk)
  state.written.keep({ ...unacked, ackedBuckets }, sealed)
  releaseBuffers(segment)
  const writtenMs = yield* monotonicMs
  yield* Deferred.await(previous)
  if (segment.failure !== undefined) return yield* segment.failure
  // `submit` starts synchronously and the log preserves call order, so the next segment may be submitted without
  // waiting for this segment's result.
  const command: CommitSegment = { ...unacked, ackedBuckets, ...(atRisk && { atRiskIn: atRisk.region }) }
  const commit = state.tracing.span({ name: "commit" }, path.submit(command, pendingQuorum))
  const submit = yield* Effect.forkChild(commit, { startImmediately: true })
  yield* Deferred.succeed(submitted, undefined)
  const result = yield* Fiber.join(submit)
  yield* confirm
  const committedMs = yield* monotonicMs
  counters.segmentsWritten++
  const { kind } = state.options.placement
  if (kind !== "quorum") {
    counters[`${kind}Segments`]++
    counters[`${kind}Bytes`] += sealed.segmentBytes
  }
  record.segmentBytes(sealed.segmentBytes)
  if (atRisk === undefined) record.quorumWriteMs(writtenMs - startedMs)
  record.commitMs(committedMs - writtenMs)
  record.flushMs(committedMs - startedMs)
  return result
})

const pathOf = ({ options, quorumPath, store, log }: LaneState): CommitPath =>
  options.placement.kind === "quorum" && quorumPath !== undefined
    ? quorumPath
    : { write: store.write, submit: (command) => log.submit(command) }

/** A write that has returned without its quorum is still waiting for the buckets. */
const noteEndOfWrite = (state: LaneState, segment: OpenSegment, write: Exit.Exit<ReadyToCommit, unknown>) => {
  const note = (hasFailed: boolean): void => {
    state.writing.delete(segment)
    state.hasLastWriteFailed = hasFailed
  }
  const reached = write._tag === "Success" ? write.value.pendingQuorum?.reached : undefined
  if (reached === undefined) return Effect.sync(() => note(write._tag === "Failure"))
  const noted = Effect.map(reached, (ackedBuckets) => note(ackedBuckets === undefined))
  return Effect.asVoid(Effect.forkIn(noted, state.scope))
}

const failed = Effect.fnUntraced(function* (state: LaneState, segment: OpenSegment, error: BatchFailure) {
  state.metrics.counters.segmentsFailed++
  failFollowers(state, segment)
  releaseBuffers(segment)
  const others = state.failureLog.admit("", yield* monotonicMs)
  if (others !== undefined) {
    const batches = segment.waiting.length
    yield* logEvent("produce.segment_not_committed", { error: error.message, batches, ...others })
  }
  resolve(segment, () => error)
})

/**
 * The results with which the log refuses a whole segment, and the log event for each. They mean that this agent was
 * paused, or that the database's clock was changed. An operator must act.
 */
const REFUSALS: Partial<Record<BatchResult, EventName>> = {
  clockAhead: "produce.segment_from_future",
  tooLate: "produce.segment_too_old"
}

const logRefusal = Effect.fnUntraced(function* (
  state: LaneState,
  segment: OpenSegment,
  what: { readonly result: BatchResult | undefined; readonly segmentId: string; readonly createdAtMs: number }
) {
  const refusal = what.result === undefined ? undefined : REFUSALS[what.result]
  if (refusal === undefined) return
  state.metrics.counters.segmentsRefused++
  failFollowers(state, segment)
  const others = state.failureLog.admit("", yield* monotonicMs)
  if (others === undefined) return
  const { segmentId, createdAtMs } = what
  yield* logEvent(refusal, { segmentId, createdAtMs, batches: segment.waiting.length, ...others })
})

/**
 * Returns the definite, retriable error for a batch that follows a lost batch from the same producer. See
 * lost-batches.ts.
 */
export const behindLost = (): CommitLogError => unavailable("an earlier batch of the same producer was not committed")

const unavailable = (why: string): CommitLogError =>
  new CommitLogError({ reason: "Unavailable", outcome: "definite", cause: new Error(why) })

/**
 * Fails all later segments that contain batches from the producers of the `lost` segment. This is transitive: the
 * producers of those later segments are treated in the same way.
 *
 * All affected segments are marked as failed in this one call. When a marked segment completes later, it does not fail
 * any further segments. Its batches may have been retried by then, and the retries must not fail too. No affected
 * segment is missed, because a failed segment accepts no more batches, and `state.lost` refuses later batches from its
 * producers.
 */
const failFollowers = (state: LaneState, lost: OpenSegment): void => {
  if (lost.failure !== undefined) return
  const nowMs = monotonicMsOf(state.clock)
  const producers = new Set<string>()
  const lose = (segment: OpenSegment): void => {
    for (const { batch } of segment.waiting) state.lost.add(batch, nowMs)
    for (const producer of producersOf(segment)) producers.add(producer)
  }
  lose(lost)
  if (producers.size === 0) return
  let isBehind = false
  for (const segment of segmentsOf(state)) {
    const isConcerned = isBehind && segment.failure === undefined
    if (isConcerned && [...producersOf(segment)].some((producer) => producers.has(producer))) {
      segment.failure = behindLost()
      lose(segment)
    }
    if (segment === lost) isBehind = true
  }
}

const producersOf = ({ waiting }: OpenSegment): Set<string> => {
  const producers = new Set<string>()
  for (const { batch } of waiting) if (batch.summary.producerId >= 0) producers.add(keyOf(batch))
  return producers
}

const resolve = ({ waiting }: OpenSegment, outcomeOf: (ticket: number) => BatchOutcome): void =>
  waiting.forEach(({ pending, index }, ticket) => pending.resolve(index, outcomeOf(ticket)))
