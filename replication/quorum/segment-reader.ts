/**
 * Reads a byte range of a segment from the nearest bucket that has a valid copy.
 *
 * Buckets that probably have the segment are tried first, nearest first. Buckets that failed recently come next, and
 * buckets that probably lack the segment come last. A healthy bucket in the reader's own region comes first even if it
 * did not acknowledge the write in time. Its copy nearly always arrives later. If the copy is missing, the reader
 * wastes only one small request, and caches the `NotFound` response. With tiering, young segments are probably in the
 * set's own buckets, and old ones in the targets.
 *
 * If a bucket is slow, the read is also sent to the next bucket (hedging, see hedge-pace.ts). Reads from a suspended
 * bucket are hedged regardless of the hedge budget.
 *
 * Invariants:
 * - The reader never returns bytes that fail the caller's check, are too short, or come from a truncated object.
 * - The caller gets the only reference to the winning attempt's buffer. The buffers of other attempts are released.
 * - A read fails only if every bucket that could have the segment has failed.
 * - A bad copy is counted, reported for repair, and logged once, together with other bad copies in its bucket.
 */
import { Cause, Clock, Effect, Exit, type Fiber, Latch, Option, type Scope } from "effect"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { limits } from "#core/model/limits.ts"
import { type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentCheck, type SegmentStore, SegmentUnreadable } from "#core/ports/segment-store.ts"
import { type SegmentAddress, segmentKey } from "#core/segment/segment-key.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type HealthEvent, nextHealth, mayTry } from "#regions/health.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type ReadPlace, distanceOf } from "./bucket-distance.ts"
import { type BucketSet, type BucketState, type QuorumCounters } from "./bucket-state.ts"
import { extraGetMs, extraHedgeMs } from "./timeouts.ts"
import { getPooled } from "./pooled-get.ts"
import { quorumLimits } from "./limits.ts"
import { type ReportMissing } from "./missing-copies.ts"
import { bucketsOf, isUnexpectedAbsence } from "./expected-buckets.ts"

interface ReaderOptions extends ReadPlace {
  readonly states: ReadonlyMap<string, BucketState>
  readonly sets: { readonly get: (name: string) => BucketSet | undefined }
  readonly counters: QuorumCounters
  readonly reportMissing: ReportMissing
  readonly getTimeoutMs: number
  readonly hedgeDelayMs: number
  readonly scope: Scope.Scope
}

type ReadAddress = SegmentAddress & { readonly ackedBuckets: ReadonlyArray<string> }
type ReadRange = { readonly offset: number; readonly length: number }

export const makeReader = (options: ReaderOptions): SegmentStore["Service"]["read"] => {
  const reader = openReader(options)
  return (address, range, isValid) => read(reader, address, range, isValid)
}

const openReader = (options: ReaderOptions) => ({
  ...options,
  /** The time until which a `NotFound` response is cached, by segment and bucket. */
  absentUntilMs: new BoundedMap<string, number>(quorumLimits.copiesAbsentRemembered),
  /** The segments whose bad copies have been logged. */
  logged: new LogLimiter({ pauseMs: Infinity, keysMax: limits.segmentsLogged }),
  /** The bad copies that are waiting to be logged, by bucket. */
  bad: new Map<string, BadCopies>()
})

type Reader = ReturnType<typeof openReader>

interface BadCopies {
  count: number
  readonly firstKey: string
  readonly reason: Failure["kind"]
  readonly detail: string
}

interface Failure {
  readonly kind: "notFound" | "failed" | "timedOut" | "corrupt"
  readonly message: string
}
type Outcome = { readonly kind: "bytes"; readonly bytes: Buffer } | Failure

interface Attempt {
  readonly state: BucketState
  readonly isHedge: boolean
  readonly startedAtMs: number
  endedAtMs: number
  fiber: Fiber.Fiber<Buffer, ObjectStoreError> | undefined
  outcome: Outcome | undefined
}

const openRead = (clock: Clock.Clock, address: ReadAddress, range: ReadRange, isValid: SegmentCheck) => ({
  clock,
  address,
  key: segmentKey(address),
  /** The wall-clock time of the read, which is accurate enough for the age of a segment. */
  atMs: clock.currentTimeMillisUnsafe(),
  range,
  isValid,
  /** Opens whenever an attempt finishes. */
  changed: Latch.makeUnsafe(false),
  /** The read's attempts, one for each bucket that was tried, whose outcome has not been processed yet. */
  attempts: [] as Array<Attempt>,
  /** The attempt that returned the bytes. */
  winner: undefined as Attempt | undefined,
  failures: [] as Array<string>
})

type Read = ReturnType<typeof openRead>

const read = Effect.fnUntraced(function* (
  reader: Reader,
  address: ReadAddress,
  range: ReadRange,
  isValid: SegmentCheck
): Effect.fn.Return<Buffer, SegmentUnreadable> {
  const clock = yield* Clock.Clock
  reader.counters.reads++
  const work = openRead(clock, address, range, isValid)
  const order = orderOfBuckets(reader, work, monotonicMsOf(clock))
  const stop = Effect.sync(() => stopAttempts(reader, work))
  const bytes = yield* Effect.ensuring(readFirstValid(reader, work, order), stop)
  if (bytes !== undefined) return bytes
  reader.counters.readsFailed++
  if (order.length === 0) work.failures.push("no bucket in the topology is expected to have the segment")
  return yield* new SegmentUnreadable({ segmentId: address.segmentId, failures: work.failures })
})

/**
 * Tries the buckets in order, and hedges to the next one if a bucket is slow. Returns undefined if all of them failed.
 */
const readFirstValid = Effect.fnUntraced(function* (reader: Reader, work: Read, order: ReadonlyArray<BucketState>) {
  const { clock } = work
  let next = 0
  while (true) {
    const valid = yield* takeOutcomes(reader, work)
    if (valid !== undefined) return valid
    // Another attempt may have ended while a copy was being checked.
    if (!work.attempts.every(isRunning)) continue
    const waited = work.attempts.findLast(isRunning)
    if (waited === undefined && next === order.length) return undefined
    if (waited === undefined || (next < order.length && mayHedge(work, waited, monotonicMsOf(clock)))) {
      if (waited !== undefined) reader.counters.hedgedReads++
      yield* startAttempt(reader, work, order[next++]!, waited !== undefined)
      continue
    }
    const wait = work.changed.await
    if (next === order.length) yield* wait
    else yield* Effect.timeoutOption(wait, msUntilHedge(work, waited, monotonicMsOf(clock)))
  }
})

const isRunning = (attempt: Attempt): boolean => attempt.outcome === undefined

/**
 * Returns the time after which the attempt may be hedged. Large reads get more time, unless the bucket is suspended.
 */
const hedgeDelayMs = ({ range }: Read, { state }: Attempt): number =>
  state.hedgePace.delayMs(range.length) + (state.getHealth.status === "suspended" ? 0 : extraHedgeMs(range.length))

const msUntilHedge = (work: Read, attempt: Attempt, nowMs: number): number => {
  const dueMs = attempt.startedAtMs + hedgeDelayMs(work, attempt)
  // The wait is capped, because other reads may find out meanwhile that the bucket hangs, which shortens the hedge
  // delay.
  return dueMs > nowMs ? Math.min(dueMs - nowMs, limits.readHedgeDelayMaxMs) : quorumLimits.readHedgeAgainMs
}

const mayHedge = (work: Read, attempt: Attempt, nowMs: number): boolean => {
  const { state, startedAtMs } = attempt
  const waitedMs = nowMs - startedAtMs
  if (waitedMs < hedgeDelayMs(work, attempt)) return false
  return state.getHealth.status === "suspended" || state.hedgePace.take(waitedMs)
}

const startAttempt = Effect.fnUntraced(function* (reader: Reader, work: Read, state: BucketState, isHedge: boolean) {
  const { clock } = work
  const startedAtMs = monotonicMsOf(clock)
  const attempt: Attempt = { state, isHedge, startedAtMs, endedAtMs: Infinity, fiber: undefined, outcome: undefined }
  work.attempts.push(attempt)
  noteHealth(state, { kind: "started" }, clock)
  state.hedgePace.noteRead()
  const get = getPooled(state.bucket, work.key, work.range, reader.getTimeoutMs)
  attempt.fiber = yield* Effect.forkIn(get, reader.scope, { startImmediately: true })
  // An observer is called even if the scope is already closed and the effect never starts.
  attempt.fiber.addObserver((exit) => {
    attempt.outcome = outcomeOf(exit)
    attempt.endedAtMs = monotonicMsOf(clock)
    work.changed.openUnsafe()
  })
})

const outcomeOf = (exit: Exit.Exit<Buffer, ObjectStoreError>): Outcome => {
  if (Exit.isSuccess(exit)) return { kind: "bytes", bytes: exit.value }
  const error = Option.getOrUndefined(Cause.findErrorOption(exit.cause))
  if (error === undefined) return { kind: "failed", message: Cause.pretty(exit.cause) }
  const { reason, message } = error
  if (reason === "NotFound") return { kind: "notFound", message }
  if (reason === "TimedOut") return { kind: "timedOut", message }
  return { kind: reason === "Corrupt" || reason === "RangeNotSatisfiable" ? "corrupt" : "failed", message }
}

/** Processes the outcomes of finished attempts, up to the first one with valid bytes. */
const takeOutcomes = Effect.fnUntraced(function* (reader: Reader, work: Read): Effect.fn.Return<Buffer | undefined> {
  const { clock } = work
  work.changed.closeUnsafe()
  const ended = work.attempts.filter((attempt) => attempt.outcome !== undefined)
  for (const attempt of ended) {
    const { state } = attempt
    const durationMs = attempt.endedAtMs - attempt.startedAtMs
    const received = attempt.outcome!
    const outcome = yield* validateOutcome(work, received)
    // No yield may separate these two steps, because `stopAttempts` releases the bytes of all listed attempts.
    work.attempts.splice(work.attempts.indexOf(attempt), 1)
    if (received.kind === "bytes" && outcome.kind !== "bytes") bufferPool.release(received.bytes)
    const hasResponded = outcome.kind !== "failed" && outcome.kind !== "timedOut"
    const responded = { kind: "responded", durationMs: durationMs - extraGetMs(work.range.length) } as const
    noteHealth(state, hasResponded ? responded : { kind: "failed" }, clock)
    if (outcome.kind === "bytes" || outcome.kind === "timedOut") {
      state.hedgePace.noteTime(work.range.length, durationMs)
    }
    if (outcome.kind === "bytes") {
      state.counters.readsOk++
      if (attempt.isHedge) reader.counters.hedgesWon++
      const isLocal = state.bucket.region === reader.region
      reader.counters[isLocal ? "localReads" : "remoteReads"]++
      reader.counters[isLocal ? "localReadBytes" : "remoteReadBytes"] += outcome.bytes.length
      work.winner = attempt
      return outcome.bytes
    }
    yield* noteFailure(reader, work, state, outcome)
  }
  return undefined
})

/** The caller's check runs in the caller's own fiber, so that a defect in the check reaches the caller. */
const validateOutcome = Effect.fnUntraced(function* (work: Read, outcome: Outcome): Effect.fn.Return<Outcome> {
  const { range, isValid } = work
  if (outcome.kind !== "bytes") return outcome
  const { bytes } = outcome
  const isComplete = bytes.length === range.length
  const check = isComplete && isValid(bytes)
  if (typeof check === "boolean" ? check : yield* check) return outcome
  const message = isComplete ? "the bytes failed validation" : `${bytes.length} bytes where ${range.length} should be`
  return { kind: "corrupt", message }
})

/**
 * Cancels the remaining attempts. The health tracker must learn how every attempt ended. Otherwise it would consider a
 * trial request to a suspended bucket to be in flight forever.
 */
const stopAttempts = (reader: Reader, work: Read): void => {
  const { attempts, winner, clock } = work
  for (const attempt of attempts) {
    const isOvertaken = winner !== undefined && isRunning(attempt) && attempt.startedAtMs < winner.startedAtMs
    if (isOvertaken) noteOvertaken(reader, work, attempt)
    else noteHealth(attempt.state, { kind: "abandoned" }, clock)
    attempt.fiber?.interruptUnsafe()
    attempt.fiber?.addObserver((exit) => {
      if (Exit.isSuccess(exit)) bufferPool.release(exit.value)
    })
  }
}

/**
 * Records an attempt that started before the winning attempt and was therefore slower. For a healthy bucket, such an
 * attempt is a failure only if it exceeded the configured hedge delay. Exceeding the p95 latency is not enough, because
 * one read in twenty does that, and three failures in a row suspend a bucket. For a suspended bucket it is always a
 * failure, so the bucket recovers only if it is as fast as it was before.
 */
const noteOvertaken = (reader: Reader, { range, clock }: Read, { state, startedAtMs }: Attempt): void => {
  const waitedMs = monotonicMsOf(clock) - startedAtMs
  state.counters.readsOvertaken++
  state.hedgePace.noteTime(range.length, waitedMs)
  const isSlow = waitedMs - extraHedgeMs(range.length) >= reader.hedgeDelayMs
  const isFailure = isSlow || state.getHealth.status === "suspended"
  noteHealth(state, { kind: isFailure ? "failed" : "abandoned" }, clock)
}

const FAILURE_COUNTERS = {
  notFound: "readsNotFound",
  failed: "readsFailed",
  timedOut: "readsTimedOut",
  corrupt: "readsCorrupt"
} as const

const noteFailure = Effect.fnUntraced(function* (reader: Reader, work: Read, state: BucketState, outcome: Failure) {
  const nowMs = monotonicMsOf(work.clock)
  const { counters, bucket } = state
  const { address } = work
  work.failures.push(`${bucket.name}: ${outcome.message}`)
  counters[FAILURE_COUNTERS[outcome.kind]]++
  if (outcome.kind !== "notFound" && outcome.kind !== "corrupt") return
  if (outcome.kind === "notFound") {
    reader.absentUntilMs.set(absenceKey(address, state), nowMs + quorumLimits.copiesAbsentMs)
    if (!isMissing(reader, work, bucket.name)) return
    // The segment's writer may still be sending this copy. If that PUT fails, the writer reports the copy as missing.
    const mayStillCome = work.atMs - address.createdAtMs < limits.putStuckMs
    const hadIt = address.ackedBuckets.includes(bucket.name)
    if (mayStillCome && !hadIt) return
    reader.reportMissing({ segmentId: address.segmentId, objectKey: work.key, bucket: bucket.name })
    // A copy that the bucket never acknowledged is not logged here, because repair logs all such copies in one event.
    if (!hadIt) return
  } else {
    reader.reportMissing({ segmentId: address.segmentId, objectKey: work.key, bucket: bucket.name, isDamaged: true })
  }
  if (reader.logged.admit(address.segmentId, nowMs) === undefined) return
  const bad = reader.bad.get(bucket.name)
  if (bad !== undefined) return void bad.count++
  reader.bad.set(bucket.name, { count: 1, firstKey: work.key, reason: outcome.kind, detail: outcome.message })
  yield* Effect.forkIn(Effect.delay(logBad(reader, bucket.name), quorumLimits.badCopiesGatherMs), reader.scope)
})

const logBad = (reader: Reader, bucket: string): Effect.Effect<void> =>
  Effect.suspend(() => {
    const bad = reader.bad.get(bucket)
    reader.bad.delete(bucket)
    return logEvent("segment.bad_copies_read", { bucket, ...bad })
  })

/**
 * Returns whether the bucket should have had the segment. The result is false if tiering has removed the segment from
 * the bucket or has not moved it there yet, or if the bucket is no longer in the set.
 */
const isMissing = (reader: Reader, { address: { bucketSet, createdAtMs }, atMs }: Read, bucket: string): boolean => {
  const set = reader.sets.get(bucketSet)?.declared
  return set === undefined || isUnexpectedAbsence(set, bucket, { createdAtMs, nowMs: atMs })
}

/**
 * Returns the healthy buckets that probably have the segment, then failing buckets, then those that probably lack it.
 * Each group is sorted by distance.
 */
const orderOfBuckets = (reader: Reader, work: Read, nowMs: number): ReadonlyArray<BucketState> => {
  const { address } = work
  const candidates = new Set<BucketState>()
  for (const name of address.ackedBuckets) {
    const state = reader.states.get(name)
    if (state !== undefined) candidates.add(state)
  }
  const set = reader.sets.get(address.bucketSet)
  for (const member of set?.members ?? []) candidates.add(member.state)
  for (const state of [...(set?.moveTargets ?? []), ...(set?.leaving ?? [])]) candidates.add(state)
  const unlikely = set === undefined ? [] : bucketsOf(set.declared, address.createdAtMs, work.atMs).may
  return [...candidates]
    .map((state) => ({
      state,
      place: unlikely.includes(state.bucket.name)
        ? UNLIKELY
        : placeOf(reader, address, state, set?.moveTargets.includes(state) ?? false, nowMs),
      distance: distanceOf(reader, state.bucket)
    }))
    .toSorted((left, right) => left.place - right.place || left.distance - right.distance)
    .map((candidate) => candidate.state)
}

const LIKELY = 0
const FAILING = 1
const UNLIKELY = 2

const placeOf = (
  reader: Reader,
  address: ReadAddress,
  state: BucketState,
  isTarget: boolean,
  nowMs: number
): number => {
  if ((reader.absentUntilMs.get(absenceKey(address, state)) ?? 0) > nowMs) return UNLIKELY
  const isHealthy = mayTry(state.getHealth, nowMs)
  // Writers do not write to tiering targets, so those are never in `ackedBuckets`.
  if (isTarget || address.ackedBuckets.includes(state.bucket.name)) return isHealthy ? LIKELY : FAILING
  const isLocal = state.bucket.region === reader.region
  return isLocal && isHealthy && state.putHealth.status === "healthy" ? LIKELY : UNLIKELY
}

const absenceKey = (address: SegmentAddress, state: BucketState): string => `${address.segmentId}/${state.bucket.name}`

const noteHealth = (state: BucketState, event: HealthEvent, clock: Clock.Clock): void => {
  state.getHealth = nextHealth(state.getHealth, event, monotonicMsOf(clock))
}
