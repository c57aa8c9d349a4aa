/**
 * Writes a segment to its quorum of buckets. W is the number of acknowledgements that the bucket set requires. A late
 * copy is a PUT that is still running after the write has returned.
 *
 * Invariants:
 * - A write succeeds only after W buckets in distinct failure domains have acknowledged the whole segment (invariant
 *   2).
 * - The write succeeds as soon as it has those acknowledgements. It fails as soon as they have become impossible, or at
 *   the deadline. No slow or dead bucket adds further latency.
 * - Late copies are limited in three ways: the unfinished PUTs per bucket, the bytes that they hold, and their
 *   duration.
 * - Every copy of an acknowledged segment is either acknowledged or reported as missing. It can be both if the response
 *   came late.
 *
 * A PUT that passes its deadline is treated as failed, but is not interrupted, because an interrupted system call would
 * still hold its thread and its bytes without being accounted for. The PUT counts towards the bucket's limits on
 * unfinished PUTs and bytes until it finishes, or until `limits.putStuckMs` have passed. A hanging bucket therefore
 * reaches its limit on unfinished PUTs once, and is then skipped.
 *
 * Some stores release everything when a PUT is interrupted (`interruptFrees`). With those stores, the PUTs of a failed
 * write are interrupted at once. Otherwise their bytes would block writes for up to a minute after the bucket has
 * recovered.
 *
 * An async write is the same write, but may return early, once the writer's region has the segment. It then reports the
 * segment as at risk, and continues in the background. Until the quorum is reached, its PUTs are the segment's only
 * redundancy, so they are never evicted. If too many such writes are unfinished, the next one does not return early.
 * An async write that misses its quorum reports no missing copies, because its segment may never be committed. Repair
 * finds the committed ones in the log state (replication/repair/at-risk-repair.ts).
 *
 * If the caller is interrupted, its copies continue. The segment then becomes an orphan, like any uncommitted segment.
 */
import { Cause, Clock, Effect, Exit, Fiber, Latch, Option, type Scope } from "effect"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type ObjectBody, type ObjectStoreError } from "#core/ports/object-store.ts"
import {
  QuorumNotReached,
  type SegmentAddress,
  type SegmentStore,
  type SegmentWritten,
  type WriteOptions
} from "#core/ports/segment-store.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { mayTry } from "#regions/health.ts"
import { type PutOutcome, notePut, outcomeOfFailure } from "./put-health.ts"
import { type BucketSet, type BucketState, type QuorumCounters } from "./bucket-state.ts"
import { extraPutMs } from "./timeouts.ts"
import { putCopy } from "./copy-put.ts"
import { type ReportMissing } from "./missing-copies.ts"

interface WriterOptions {
  readonly sets: { readonly get: (name: string) => BucketSet | undefined }
  readonly counters: QuorumCounters
  readonly reportMissing: ReportMissing
  readonly region: string
  readonly putTimeoutMs: number
  /** The limits on the unfinished PUTs to one bucket, and on the bytes of all late copies. */
  readonly putsPerBucket: number
  readonly lateCopyBytes: number
  /** The scope in which copies continue in the background. */
  readonly scope: Scope.Scope
}

interface SegmentWriter extends Pick<SegmentStore["Service"], "write"> {
  /** Returns whether a full segment would skip the bucket, because of the number or the size of its unfinished PUTs. */
  readonly isOverloaded: (state: BucketState) => boolean
}

export const makeWriter = (options: WriterOptions): SegmentWriter => {
  const writer: Writer = { ...options, late: new Set(), early: new Set() }
  return {
    write: (address, chunks, writeOptions = {}) => write(writer, address, chunks, writeOptions),
    isOverloaded: (state) => overloadReason(writer, state, limits.segmentBytes) !== undefined
  }
}

interface Writer extends WriterOptions {
  /** The copies that are still running after their write has returned, oldest first. */
  readonly late: Set<Copy>
  /** The async writes that have returned, and that are still waiting for their quorum. */
  readonly early: Set<Write>
}

interface Copy {
  readonly write: Write
  readonly state: BucketState
  readonly domain: string
  status: "waiting" | "running" | "acknowledged" | "failed" | "skipped"
  /** The reason why the copy failed or was skipped. */
  failure: string
  /** True for a reserve copy, which is skipped for now but starts if the other buckets cannot form a quorum. */
  isReserve: boolean
  startedAtMs: number
  fiber: Fiber.Fiber<void, ObjectStoreError> | undefined
}

interface Write {
  readonly address: SegmentAddress
  readonly key: string
  readonly chunks: ObjectBody
  readonly byteLength: number
  readonly needed: number
  readonly relayed: WriteOptions["relayed"]
  readonly mayExist: boolean
  /** True once the relayed copy was the only one that a quorum lacked. The sequencer may know that it exists. */
  mayBeCommitted: boolean
  copies: ReadonlyArray<Copy>
  phase: "open" | "acknowledged" | "failed"
  /** The result for the caller, once it is known. */
  result: Exit.Exit<SegmentWritten, QuorumNotReached> | undefined
  /** Opens when the result is known, or when there are more copies to start. */
  readonly changed: Latch.Latch
  /** Present for an async write. It opens when the writer's region has the segment. */
  readonly inRegion: Latch.Latch | undefined
  deadline: Fiber.Fiber<void> | undefined
  isOverdue: boolean
}

const write = Effect.fnUntraced(function* (
  writer: Writer,
  address: SegmentAddress,
  chunks: ObjectBody,
  options: WriteOptions
): Effect.fn.Return<SegmentWritten, QuorumNotReached> {
  countWrite(writer, address, "writesStarted")
  const set = writer.sets.get(address.bucketSet)
  if (set === undefined) {
    countWrite(writer, address, "writesFailed")
    const failures = [`bucket set ${address.bucketSet} is not in the topology`]
    return yield* new QuorumNotReached({ segmentId: address.segmentId, needed: 1, acked: [], failures })
  }
  const clock = yield* Clock.Clock
  const work: Write = {
    address,
    chunks,
    key: segmentKey(address),
    byteLength: bytesOf(chunks),
    needed: set.declared.writes,
    relayed: options.relayed,
    mayExist: options.mayExist === true,
    mayBeCommitted: false,
    copies: [],
    phase: "open",
    result: undefined,
    changed: Latch.makeUnsafe(false),
    inRegion: options.isAsync === true ? Latch.makeUnsafe(false) : undefined,
    deadline: undefined,
    isOverdue: false
  }
  planCopies(writer, work, set, monotonicMsOf(clock))
  failIfUnreachable(writer, work)
  const quorum = awaitQuorum(writer, work, clock)
  return yield* work.inRegion === undefined ? quorum : returnEarly(writer, work, work.inRegion, quorum)
})

const awaitQuorum = Effect.fnUntraced(function* (writer: Writer, work: Write, clock: Clock.Clock) {
  while (true) {
    // Starting is uninterruptible: starting half of the copies without a deadline would be worse than starting all or
    // none.
    yield* startCopies(writer, work, clock).pipe(Effect.uninterruptible)
    if (work.result !== undefined) return yield* work.result
    yield* work.changed.await
    work.changed.closeUnsafe()
  }
})

/** Runs `quorum` in the background, and returns as soon as the writer's region has the segment, if there is room. */
const returnEarly = Effect.fnUntraced(function* (
  writer: Writer,
  work: Write,
  inRegion: Latch.Latch,
  quorum: Effect.Effect<SegmentWritten, QuorumNotReached>
): Effect.fn.Return<SegmentWritten, QuorumNotReached> {
  const start = Effect.suspend(() => {
    // A reserve copy may start after the caller has released its reference.
    const release = bufferPool.hold(work.chunks)
    const onEnd = (): void => {
      release()
      writer.early.delete(work)
    }
    const fork = Effect.forkIn(quorum, writer.scope, { startImmediately: true })
    return Effect.tap(fork, (fiber) => Effect.sync(() => fiber.addObserver(onEnd)))
  })
  const background = yield* Effect.uninterruptible(start)
  const ended = Fiber.await(background)
  yield* Effect.raceFirst(inRegion.await, ended)
  if (work.phase === "open" && hasRoomForEarly(writer, work)) writer.early.add(work)
  else yield* ended
  if (work.phase === "acknowledged" || !inRegion.isOpen()) return yield* Fiber.join(background)
  const buckets = Effect.map(ended, (exit) => (Exit.isSuccess(exit) ? exit.value.ackedBuckets : undefined))
  const atRisk = { region: writer.region, quorum: buckets }
  return { ackedBuckets: namesOf(work, "acknowledged"), atRisk }
})

/** Writes that have returned early have their own allowance of PUTs and bytes, so they never displace other writes. */
const hasRoomForEarly = ({ early, putsPerBucket, lateCopyBytes }: Writer, work: Write): boolean =>
  early.size === 0 ||
  (early.size < putsPerBucket &&
    early.values().reduce((bytes, other) => bytes + other.byteLength, work.byteLength) <= lateCopyBytes)

/** Returns whether the copies with these statuses cover a majority of the set's failure domains in the writer's region. */
const coversRegion = ({ region }: Writer, work: Write, ...statuses: ReadonlyArray<Copy["status"]>): boolean => {
  const copies = work.copies.filter(({ state }) => state.bucket.region === region)
  return 2 * domainsOf({ copies }, ...statuses).size > new Set(copies.map(({ domain }) => domain)).size
}

/**
 * Plans one copy for each bucket. An overloaded bucket is always skipped. A suspended or slow bucket is skipped only
 * while the other buckets can form a quorum.
 */
const planCopies = (writer: Writer, work: Write, set: BucketSet, nowMs: number): void => {
  work.copies = set.members.map(({ state, domain }): Copy => {
    const refusal = overloadReason(writer, state, work.byteLength)
    const doubt = mayTry(state.putHealth, nowMs) ? lateReason(writer, state, work.byteLength) : SUSPENDED
    const failure = refusal ?? doubt ?? ""
    const status = failure === "" ? "waiting" : "skipped"
    const isReserve = refusal === undefined && doubt !== undefined
    return { write: work, state, domain, status, failure, isReserve, startedAtMs: nowMs, fiber: undefined }
  })
}

const SUSPENDED = "skipped: the bucket is suspended after earlier failures"

const overloadReason = (writer: Writer, state: BucketState, byteLength: number): string | undefined => {
  const { unfinishedPuts } = state
  if (unfinishedPuts >= writer.putsPerBucket + writer.early.size)
    return `skipped: ${unfinishedPuts} PUTs are still unfinished`
  const late = lateReason(writer, state, byteLength)
  if (late === undefined) return undefined
  // Only the late copies of failed writes can block this copy. Late copies of acknowledged segments would be evicted to
  // make room for it (`holdLate`).
  let stuckBytes = 0
  for (const { write: other } of writer.late) if (other.phase === "failed") stuckBytes += other.byteLength
  return stuckBytes > 0 && stuckBytes + byteLength > writer.lateCopyBytes ? late : undefined
}

const lateReason = ({ counters, lateCopyBytes }: Writer, state: BucketState, byteLength: number): string | undefined =>
  state.lateBytes > 0 && counters.lateBytes + byteLength > lateCopyBytes
    ? `skipped: late copies hold ${counters.lateBytes} bytes`
    : undefined

/**
 * Checks the load again, because other writes may have brought a bucket to its limit on unfinished PUTs since the copy
 * was planned. That is most likely for a reserve copy (`isReserve`), which starts later than the others.
 */
const skipOverloaded = (writer: Writer, work: Write): void => {
  for (const copy of work.copies) {
    const refusal = copy.status === "waiting" ? overloadReason(writer, copy.state, work.byteLength) : undefined
    if (refusal === undefined) continue
    copy.status = "skipped"
    copy.failure = refusal
    if (work.phase === "acknowledged") {
      copy.state.counters.putSkips++
      reportMissing(writer, copy)
    }
  }
  failIfUnreachable(writer, work)
}

const startCopies = Effect.fnUntraced(function* (writer: Writer, work: Write, clock: Clock.Clock) {
  skipOverloaded(writer, work)
  const starting = work.copies.filter((copy) => copy.status === "waiting")
  if (work.phase === "failed" || starting.length === 0) return
  // All copies are marked as running before the first starts. Otherwise one that fails at once could make the quorum
  // look unreachable.
  for (const copy of starting) {
    copy.status = "running"
    copy.startedAtMs = monotonicMsOf(clock)
    copy.state.unfinishedPuts++
    copy.state.putStartedAtMs = copy.startedAtMs
    notePut(copy.state, { event: { kind: "started" } }, copy.startedAtMs)
  }
  for (const copy of starting) {
    const { bucket, counters } = copy.state
    // The copy may outlive the caller's reference, and retries read the chunks again.
    const release = bufferPool.hold(work.chunks)
    const put = putCopy({
      store: bucket.store,
      key: work.key,
      chunks: work.chunks,
      byteLength: work.byteLength,
      counters,
      mayExist: work.mayExist,
      relayedPut: work.relayed?.bucket === bucket.name ? work.relayed.put : undefined
    })
    const fiber = yield* Effect.forkIn(put, writer.scope, { startImmediately: true })
    copy.fiber = fiber
    // This is an observer and not a finalizer, because an observer is called even if the scope is already closed and
    // the effect never starts.
    fiber.addObserver((exit) => {
      release()
      endCopy(writer, copy, exit, clock)
    })
    // The write may have failed while this copy was being started.
    if (hasWriteFailed(copy)) fiber.interruptUnsafe()
  }
  if (!hasPendingCopies(work) || work.deadline !== undefined) return
  work.deadline = yield* Effect.forkIn(watchDeadlines(writer, work, clock), writer.scope, { startImmediately: true })
})

/** Handles the deadline of the write, and later interrupts its stuck PUTs. One timer serves all copies. */
const watchDeadlines = Effect.fnUntraced(function* (writer: Writer, work: Write, clock: Clock.Clock) {
  const deadlineMs = timeoutMs(writer, work)
  yield* Effect.sleep(deadlineMs)
  passDeadline(writer, work, clock)
  if (!hasUnfinishedPuts(work)) return
  yield* Effect.sleep(limits.putStuckMs - deadlineMs)
  for (const copy of work.copies) copy.fiber?.interruptUnsafe()
})

/**
 * Returns the deadline of a write. Whatever the value of `putTimeoutMs`, the deadline expires before the write's PUTs
 * are interrupted.
 */
const timeoutMs = ({ putTimeoutMs }: Writer, { byteLength }: Write): number =>
  Math.min(putTimeoutMs + extraPutMs(byteLength), limits.putStuckMs - 1)

const endCopy = (writer: Writer, copy: Copy, exit: Exit.Exit<void, ObjectStoreError>, clock: Clock.Clock): void => {
  const { state } = copy
  state.unfinishedPuts--
  assert(state.unfinishedPuts >= 0, "a copy ends once")
  releaseLate(writer, copy)
  if (copy.status === "running") {
    if (Exit.isSuccess(exit)) acknowledgeCopy(writer, copy, clock)
    else failCopy(writer, copy, failureOfCause(copy.write, exit.cause), clock)
  } else if (Exit.isSuccess(exit)) {
    // The copy was already reported as missing. Repair will find it in place.
    state.counters.putAcks++
    state.counters.putLateAcks++
  }
  if (!hasPendingCopies(copy.write) && !hasUnfinishedPuts(copy.write)) copy.write.deadline?.interruptUnsafe()
}

const acknowledgeCopy = (writer: Writer, copy: Copy, clock: Clock.Clock): void => {
  const { write: work, state } = copy
  copy.status = "acknowledged"
  state.counters.putAcks++
  const nowMs = monotonicMsOf(clock)
  const durationMs = nowMs - copy.startedAtMs - extraPutMs(work.byteLength)
  notePut(state, { event: { kind: "responded", durationMs } }, nowMs)
  if (work.phase !== "open") {
    state.counters.putLateAcks++
    return
  }
  if (domainsOf(work, "acknowledged").size < work.needed) {
    if (work.inRegion === undefined) return noteOnlyRelayedMissing(work)
    if (coversRegion(writer, work, "acknowledged")) work.inRegion.openUnsafe()
    return failIfUnreachable(writer, work)
  }
  work.phase = "acknowledged"
  countWrite(writer, work.address, "writesAcknowledged")
  countSkips(work)
  for (const other of work.copies) {
    if (other.status === "failed" || other.status === "skipped") reportMissing(writer, other)
    else if (other.status === "running") holdLate(writer, other)
  }
  work.result = Exit.succeed({ ackedBuckets: namesOf(work, "acknowledged") })
  work.changed.openUnsafe()
}

const noteOnlyRelayedMissing = (work: Write): void => {
  const copy = work.copies.find(({ state }) => state.bucket.name === work.relayed?.bucket)
  if (copy?.status !== "running" || domainsOf(work, "acknowledged").add(copy.domain).size < work.needed) return
  work.mayBeCommitted = true
  work.relayed?.onOnlyMissing(namesOf(work, "acknowledged"))
}

const failCopy = (writer: Writer, copy: Copy, failure: CopyFailure, clock: Clock.Clock): void => {
  markFailed(copy, failure, clock)
  if (copy.write.phase === "acknowledged") reportMissing(writer, copy)
  else failIfUnreachable(writer, copy.write)
}

const markFailed = (copy: Copy, failure: CopyFailure, clock: Clock.Clock): void => {
  copy.status = "failed"
  copy.failure = failure.text
  copy.state.counters.putFailures++
  notePut(copy.state, failure.outcome, monotonicMsOf(clock))
}

/**
 * Handles the deadline. Running copies count as failed, although their PUTs may continue. Copies that have not started
 * are skipped.
 */
const passDeadline = (writer: Writer, work: Write, clock: Clock.Clock): void => {
  work.isOverdue = true
  const overdue = work.copies.filter((copy) => copy.status === "running")
  // All copies are marked before the write fails, so that the error lists each of them.
  for (const copy of overdue) markFailed(copy, failureOf(`no response in ${timeoutMs(writer, work)} ms`), clock)
  for (const copy of work.copies) {
    if (copy.status !== "waiting") continue
    copy.status = "skipped"
    copy.failure = `skipped: the PUT had not started within ${timeoutMs(writer, work)} ms`
  }
  failIfUnreachable(writer, work)
  for (const copy of overdue) {
    if (work.phase === "acknowledged") reportMissing(writer, copy)
    else countLate(writer, copy)
  }
}

/**
 * If the acknowledged and pending copies can no longer reach the required number of failure domains, starts the reserve
 * copies, whose buckets were suspended or slow but may have recovered. If those are not enough either, it fails the
 * write.
 */
const failIfUnreachable = (writer: Writer, work: Write): void => {
  if (work.phase !== "open") return
  const possible = domainsOf(work, "acknowledged", "running", "waiting")
  if (possible.size >= work.needed) return
  const reserve = work.isOverdue ? [] : work.copies.filter((copy) => copy.isReserve)
  if (new Set([...possible, ...reserve.map((copy) => copy.domain)]).size >= work.needed) {
    for (const copy of reserve) {
      copy.status = "waiting"
      copy.failure = ""
      copy.isReserve = false
    }
    work.changed.openUnsafe()
    return
  }
  // Even without a quorum, an async write can succeed in its own region, and each further copy makes it safer.
  const mayReturnEarly = work.inRegion !== undefined && coversRegion(writer, work, "acknowledged", "running", "waiting")
  if (mayReturnEarly && hasPendingCopies(work)) return
  work.phase = "failed"
  countWrite(writer, work.address, "writesFailed")
  countSkips(work)
  for (const copy of work.copies) if (work.mayBeCommitted && copy.status !== "acknowledged") reportMissing(writer, copy)
  const failures = work.copies.flatMap((copy) =>
    copy.status === "failed" || copy.status === "skipped" ? [`${copy.state.bucket.name}: ${copy.failure}`] : []
  )
  const { segmentId } = work.address
  const error = new QuorumNotReached({ segmentId, needed: work.needed, acked: namesOf(work, "acknowledged"), failures })
  work.result = Exit.fail(error)
  work.changed.openUnsafe()
  // The segment id is never used again, so finishing the other copies would only create garbage. After the deadline,
  // however, the PUTs are interrupted only in stores with `interruptFrees`. In other stores, an interrupted PUT would
  // no longer be counted, although its bytes and its system call would remain in use.
  for (const copy of work.copies) {
    if (!work.isOverdue || copy.state.bucket.store.interruptFrees === true) copy.fiber?.interruptUnsafe()
  }
}

/**
 * Counts the skipped copies. The function must be called only after the write has succeeded or failed, because until
 * then a reserve copy may still be started.
 */
const countSkips = ({ copies }: Write): void => {
  for (const { status, state } of copies) if (status === "skipped") state.counters.putSkips++
}

/** Writes to a local set are not counted, because they do not show whether this agent reaches a quorum (write-check.ts). */
const countWrite = (
  { counters }: Writer,
  { bucketSet }: SegmentAddress,
  counter: "writesStarted" | "writesAcknowledged" | "writesFailed"
): void => {
  if (regionOfLocalSet(bucketSet) === undefined) counters[counter]++
}

const hasWriteFailed = ({ write: work }: Copy): boolean => work.phase === "failed"

/** Returns whether the copy was interrupted when its write failed, and no longer holds any bytes. */
const isCopyReleased = (copy: Copy): boolean => hasWriteFailed(copy) && copy.state.bucket.store.interruptFrees === true

/**
 * Accounts for a copy that holds the segment's bytes after the write has returned. If that exceeds the limit, the
 * oldest late copies are evicted.
 */
const holdLate = (writer: Writer, copy: Copy): void => {
  countLate(writer, copy)
  for (const oldest of writer.late) {
    // The new copy is never evicted, although a single segment may exceed the limit for all late copies.
    if (writer.counters.lateBytes <= writer.lateCopyBytes || oldest === copy) break
    if (oldest.write.phase === "failed") continue
    releaseLate(writer, oldest)
    writer.counters.lateCopiesAbandoned++
    // `endCopy` then reports the copy as missing.
    oldest.fiber?.interruptUnsafe()
  }
}

/**
 * Counts a copy's bytes as late. Copies of writes that failed at their deadline are never evicted, so their bytes can
 * cause new copies to be skipped (`overloadReason`).
 */
const countLate = (writer: Writer, copy: Copy): void => {
  if (writer.late.has(copy) || isCopyReleased(copy)) return
  writer.late.add(copy)
  copy.state.lateBytes += copy.write.byteLength
  writer.counters.lateBytes += copy.write.byteLength
}

const releaseLate = (writer: Writer, copy: Copy): void => {
  if (!writer.late.delete(copy)) return
  copy.state.lateBytes -= copy.write.byteLength
  writer.counters.lateBytes -= copy.write.byteLength
}

const reportMissing = (writer: Writer, copy: Copy): void => {
  const { address, key } = copy.write
  copy.state.copiesMissed++
  writer.reportMissing({ segmentId: address.segmentId, objectKey: key, bucket: copy.state.bucket.name })
}

const hasPendingCopies = (work: Write): boolean =>
  work.copies.some((copy) => copy.status === "running" || copy.status === "waiting")

/** A copy that has passed its deadline is no longer pending, but its PUT may still be unfinished. */
const hasUnfinishedPuts = (work: Write): boolean =>
  work.copies.some(({ fiber }) => fiber !== undefined && fiber.pollUnsafe() === undefined)

const domainsOf = (work: Pick<Write, "copies">, ...statuses: ReadonlyArray<Copy["status"]>): Set<string> =>
  new Set(work.copies.filter((copy) => statuses.includes(copy.status)).map((copy) => copy.domain))

const namesOf = (work: Write, status: Copy["status"]): ReadonlyArray<string> =>
  work.copies.filter((copy) => copy.status === status).map((copy) => copy.state.bucket.name)

interface CopyFailure {
  readonly text: string
  readonly outcome: PutOutcome
}

const failureOf = (text: string): CopyFailure => ({ text, outcome: { event: { kind: "failed" }, why: text } })

const failureOfCause = (work: Write, cause: Cause.Cause<ObjectStoreError>): CopyFailure => {
  const error = Option.getOrUndefined(Cause.findErrorOption(cause))
  if (error === undefined) {
    if (!Cause.hasInterruptsOnly(cause)) return failureOf(Cause.pretty(cause))
    // The bucket's health is unaffected, because the PUT was interrupted by the writer, either after other buckets had
    // failed the write or to limit the bytes of late copies.
    const text = work.phase === "failed" ? "abandoned" : "cancelled: late copies held too many bytes"
    return { text, outcome: { event: { kind: "abandoned" } } }
  }
  return { text: error.message, outcome: outcomeOfFailure(error) }
}
