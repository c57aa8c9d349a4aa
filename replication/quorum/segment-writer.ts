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
 * The writer knows nothing of commits. It reports its progress to an observer, which may *detach* the write in order to
 * commit the segment early. A detached write continues as before. Its PUTs are the segment's only redundancy, so they are
 * not late copies, and are never evicted.
 *
 * If the caller is interrupted, its copies continue. The segment then becomes an orphan, like any uncommitted segment.
 */
import { Cause, Clock, Effect, Exit, type Fiber, Latch, Option, type Scope } from "effect"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { isLocalSet } from "#core/model/topic-placement.ts"
import { type ObjectBody, type ObjectStoreError } from "#core/ports/object-store.ts"
import {
  ackedBucketsOf,
  type CopyProgress,
  type CopyStatus,
  domainsOf,
  QuorumNotReached,
  type SegmentStore,
  type SegmentWritten,
  type WriteOptions,
  type WriteProgress
} from "#core/ports/segment-store.ts"
import { type SegmentAddress, segmentKey } from "#core/segment/segment-key.ts"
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
  /** Returns whether a full segment would skip the bucket because of its unfinished PUTs, and has done so for a while. */
  readonly isStalled: (state: BucketState, nowMs: number) => boolean
}

export const makeWriter = (options: WriterOptions): SegmentWriter => {
  const writer: Writer = { ...options, late: new Set(), detached: new Set() }
  return {
    write: (address, chunks, writeOptions = {}) => write(writer, address, chunks, writeOptions),
    isStalled: (state, nowMs) =>
      overloadReason(writer, state, limits.segmentBytes) !== undefined &&
      nowMs - state.putStartedAtMs > limits.bucketSlowMs
  }
}

interface Writer extends WriterOptions {
  /** The copies that are still running after their write has returned, oldest first. */
  readonly late: Set<Copy>
  /** The detached writes that are still waiting for their quorum. */
  readonly detached: Set<Write>
}

interface Copy extends CopyProgress {
  readonly write: Write
  readonly state: BucketState
  status: CopyStatus
  /** The reason why the copy failed or was skipped. */
  failure: string
  /** True for a reserve copy, which is skipped for now but starts if the other buckets cannot form a quorum. */
  isReserve: boolean
  startedAtMs: number
  fiber: Fiber.Fiber<void, ObjectStoreError> | undefined
}

const openWrite = (address: SegmentAddress, chunks: ObjectBody, needed: number, options: WriteOptions) => ({
  address,
  chunks,
  key: segmentKey(address),
  byteLength: bytesOf(chunks),
  needed,
  options,
  copies: [] as ReadonlyArray<Copy>,
  phase: "open" as "open" | "acknowledged" | "failed",
  /** The result for the caller, once it is known. */
  result: undefined as Exit.Exit<SegmentWritten, QuorumNotReached> | undefined,
  /** Opens when the result is known, or when there are more copies to start. */
  changed: Latch.makeUnsafe(false),
  deadline: undefined as Fiber.Fiber<void> | undefined,
  isOverdue: false
})

type Write = ReturnType<typeof openWrite>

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
  const work = openWrite(address, chunks, set.declared.writes, options)
  planCopies(writer, work, set, monotonicMsOf(clock))
  failIfUnreachable(writer, work)
  while (true) {
    // Starting is uninterruptible: starting half of the copies without a deadline would be worse than starting all or
    // none.
    yield* startCopies(writer, work, clock).pipe(Effect.uninterruptible)
    if (work.result !== undefined) return yield* work.result
    yield* work.changed.await
    work.changed.closeUnsafe()
  }
})

const progressOf = (writer: Writer, work: Write): WriteProgress => ({
  region: writer.region,
  needed: work.needed,
  copies: work.copies,
  tryDetach: () => {
    if (work.phase === "open" && hasRoomToDetach(writer, work)) writer.detached.add(work)
    return writer.detached.has(work)
  },
  reportMissing: () => {
    for (const copy of work.copies) if (copy.status !== "acknowledged") reportMissing(writer, copy)
  }
})

/** Detached writes have their own allowance of PUTs and bytes, so they never displace other writes. */
const hasRoomToDetach = ({ detached, putsPerBucket, lateCopyBytes }: Writer, work: Write): boolean =>
  detached.size === 0 ||
  (detached.size < putsPerBucket &&
    detached.values().reduce((bytes, other) => bytes + other.byteLength, work.byteLength) <= lateCopyBytes)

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
    const { bucket } = state
    return { write: work, state, bucket, domain, status, failure, isReserve, startedAtMs: nowMs, fiber: undefined }
  })
}

const SUSPENDED = "skipped: the bucket is suspended after earlier failures"

const overloadReason = (writer: Writer, state: BucketState, byteLength: number): string | undefined => {
  const { unfinishedPuts } = state
  if (unfinishedPuts >= writer.putsPerBucket + writer.detached.size)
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
  const { key, chunks, byteLength } = work
  const { mayExist = false, relayed } = work.options
  for (const copy of starting) {
    const { bucket, counters } = copy.state
    // The copy may outlive the caller's reference, and retries read the chunks again.
    const release = bufferPool.hold(chunks)
    const relayedPut = relayed?.bucket === bucket.name ? relayed.put : undefined
    const put = putCopy({ store: bucket.store, key, chunks, byteLength, counters, mayExist, relayedPut })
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
    if (work.options.observer === undefined) return
    work.options.observer.onProgress(progressOf(writer, work))
    // This may have been the last copy of a write that continues without a quorum.
    return failIfUnreachable(writer, work)
  }
  endWrite(writer, work, "acknowledged")
  for (const other of work.copies) {
    if (other.status === "failed" || other.status === "skipped") reportMissing(writer, other)
    else if (other.status === "running") holdLate(writer, other)
  }
  work.result = Exit.succeed({ ackedBuckets: ackedBucketsOf(work) })
  work.changed.openUnsafe()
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
  if (hasPendingCopies(work) && work.options.observer?.continuesWithoutQuorum?.(progressOf(writer, work))) return
  endWrite(writer, work, "failed")
  const failures = work.copies.flatMap((copy) =>
    copy.status === "failed" || copy.status === "skipped" ? [`${copy.bucket.name}: ${copy.failure}`] : []
  )
  const { segmentId } = work.address
  const error = new QuorumNotReached({ segmentId, needed: work.needed, acked: ackedBucketsOf(work), failures })
  work.result = Exit.fail(error)
  work.changed.openUnsafe()
  // The segment id is never used again, so finishing the other copies would only create garbage. After the deadline,
  // however, the PUTs are interrupted only in stores with `interruptFrees`. In other stores, an interrupted PUT would
  // no longer be counted, although its bytes and its system call would remain in use.
  for (const copy of work.copies) {
    if (!work.isOverdue || copy.state.bucket.store.interruptFrees === true) copy.fiber?.interruptUnsafe()
  }
}

/** Skipped copies are counted only here, because a reserve copy may start as long as the write is open. */
const endWrite = (writer: Writer, work: Write, phase: "acknowledged" | "failed"): void => {
  work.phase = phase
  writer.detached.delete(work)
  countWrite(writer, work.address, phase === "failed" ? "writesFailed" : "writesAcknowledged")
  for (const { status, state } of work.copies) if (status === "skipped") state.counters.putSkips++
}

/** Writes to a local set are not counted, because they do not show whether this agent reaches a quorum (write-check.ts). */
const countWrite = (
  { counters }: Writer,
  { bucketSet }: SegmentAddress,
  counter: "writesStarted" | "writesAcknowledged" | "writesFailed"
): void => {
  if (!isLocalSet(bucketSet)) counters[counter]++
}

const hasWriteFailed = ({ write: work }: Copy): boolean => work.phase === "failed"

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
  // A copy that was interrupted when its write failed holds no bytes.
  if (writer.late.has(copy) || (hasWriteFailed(copy) && copy.state.bucket.store.interruptFrees === true)) return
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
  writer.reportMissing({ segmentId: address.segmentId, objectKey: key, bucket: copy.bucket.name })
}

const hasPendingCopies = (work: Write): boolean =>
  work.copies.some((copy) => copy.status === "running" || copy.status === "waiting")

/** A copy that has passed its deadline is no longer pending, but its PUT may still be unfinished. */
const hasUnfinishedPuts = (work: Write): boolean =>
  work.copies.some(({ fiber }) => fiber !== undefined && fiber.pollUnsafe() === undefined)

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
