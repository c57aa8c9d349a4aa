/**
 * Implements the port `WriteCheck`, which reports whether this agent's writes reach enough buckets.
 *
 * An acknowledged segment proves that writes succeed. If there is no such segment, the agent writes a small test object
 * to the quorum, because only a write reveals a revoked permission or a full disk. An idle agent writes the object once
 * a minute, and immediately if a bucket stops responding.
 *
 * The object's key is `meridian-write-check/<node id>`. It always has the same few bytes, and is deleted before it is
 * written again.
 *
 * Invariant: only a few test PUTs can hang in a bucket. A PUT is interrupted at its deadline if that releases its
 * resources. A system call on a directory cannot be interrupted, so in that case the next PUT starts only after
 * `limits.writeCheckHangMs`, while the first may still be running.
 */
import { Clock, Deferred, Effect, FiberSet, Layer, Result, type Scope } from "effect"
import { limits } from "#core/model/limits.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { WriteCheck } from "#core/ports/write-check.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { failureDomainOf, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { type PutOutcome, outcomeOfFailure } from "./put-health.ts"
import { within } from "./timeouts.ts"
import { quorumLimits } from "./limits.ts"
import { QuorumStatus } from "./quorum.ts"

interface WriteCheckOptions {
  readonly buckets: ReadonlyArray<Bucket>
  /** Returns the set that this agent writes its segments to. The set's buckets may change. */
  readonly bucketSet: () => TopologyBucketSet
}

export const WRITE_CHECK_PREFIX = "meridian-write-check/"
const BODY = Buffer.from("{}\n")

export const layer = (options: WriteCheckOptions): Layer.Layer<WriteCheck, never, QuorumStatus | PeerDirectory> =>
  Layer.effect(WriteCheck, make(options))

interface Member {
  readonly bucket: Bucket
  /** While the previous PUT is still running, no other PUT starts before this time. */
  busyUntilMs: number
  /** Why the latest test write failed. */
  failure: string | undefined
}

const openState = Effect.fnUntraced(function* ({ buckets, bucketSet }: WriteCheckOptions) {
  const clock = yield* Clock.Clock
  return {
    quorum: yield* QuorumStatus,
    bucketSet,
    /** The buckets of all sets. */
    members: buckets.map((bucket): Member => ({ bucket, busyUntilMs: 0, failure: undefined })),
    key: `${WRITE_CHECK_PREFIX}${(yield* PeerDirectory).self.nodeId}`,
    clock,
    fork: yield* FiberSet.makeRuntime<never, void>(),
    isWriting: true,
    /** The time at which `isWriting` last became false. */
    failingSinceMs: 0,
    /** The time of the last successful write. `seen` holds the quorum's write counters at that time. */
    provenAtMs: monotonicMsOf(clock),
    seen: { acknowledged: 0, started: 0, failed: 0 },
    triedAtMs: Number.NEGATIVE_INFINITY,
    /** Whether a segment write was unfinished at the previous check. */
    wasUnfinished: false,
    /** The test write that is in progress. */
    trial: undefined as Deferred.Deferred<boolean> | undefined
  }
})

type State = Effect.Success<ReturnType<typeof openState>>

export const make = Effect.fnUntraced(function* (
  options: WriteCheckOptions
): Effect.fn.Return<WriteCheck["Service"], never, QuorumStatus | PeerDirectory | Scope.Scope> {
  const state = yield* openState(options)
  const { clock } = state
  const check = Effect.suspend(() => (isTrialDue(state) ? Effect.asVoid(runTestWrite(state)) : Effect.void))
  yield* startBackgroundTask({ work: check, pauseMs: limits.writeCheckIntervalMs })
  return WriteCheck.of({
    isWriting: () => {
      noteSegments(state)
      return state.isWriting
    },
    isWritable: state.quorum.isWritable,
    failureOf: (name) =>
      state.isWriting || monotonicMsOf(clock) - state.failingSinceMs < quorumLimits.writeCheckReportMs
        ? undefined
        : state.members.find(({ bucket }) => bucket.name === name)?.failure,
    ask: Effect.suspend(() => {
      noteSegments(state)
      const isFresh = state.isWriting && monotonicMsOf(clock) - state.provenAtMs < quorumLimits.writeCheckFreshMs
      return isFresh ? Effect.succeed(true) : runTestWrite(state)
    })
  })
})

/** A segment that was acknowledged since the last check proves that writes succeed. */
const noteSegments = (state: State): void => {
  const { writesAcknowledged, writesFailed } = state.quorum.counters
  if (writesAcknowledged > state.seen.acknowledged) proven(state, writesAcknowledged + writesFailed)
}

const proven = (state: State, started: number): void => {
  const { writesAcknowledged, writesFailed } = state.quorum.counters
  state.isWriting = true
  state.provenAtMs = monotonicMsOf(state.clock)
  state.seen = { acknowledged: writesAcknowledged, failed: writesFailed, started }
}

const failed = (state: State): void => {
  if (state.isWriting) state.failingSinceMs = monotonicMsOf(state.clock)
  state.isWriting = false
}

const isTrialDue = (state: State): boolean => {
  noteSegments(state)
  const { quorum, bucketSet, isWriting, provenAtMs, seen, triedAtMs } = state
  const nowMs = monotonicMsOf(state.clock)
  // A write that has just started after a pause, such as a pack, is not suspicious yet.
  const { wasUnfinished } = state
  state.wasUnfinished = quorum.counters.writesStarted > seen.started
  if (nowMs - triedAtMs < quorumLimits.writeCheckRetryMs) return false
  const silentMs = nowMs - provenAtMs
  const isWaiting = wasUnfinished && state.wasUnfinished && silentMs >= quorumLimits.writeCheckSuspectMs
  const hasFailed = quorum.counters.writesFailed > seen.failed
  return (
    !isWriting ||
    isWaiting ||
    hasFailed ||
    silentMs >= quorumLimits.writeCheckIdleMs ||
    !quorum.isWritable(bucketSet().name)
  )
}

/** Runs a test write. Concurrent callers share its result. */
const runTestWrite = (state: State): Effect.Effect<boolean> =>
  Effect.suspend(() => {
    if (state.trial !== undefined) return Deferred.await(state.trial)
    const trial = Deferred.makeUnsafe<boolean>()
    state.trial = trial
    state.triedAtMs = monotonicMsOf(state.clock)
    const tried = Effect.map(putToEnough(state), (isEnough) => {
      if (isEnough) proven(state, state.quorum.counters.writesStarted)
      else failed(state)
      state.trial = undefined
      Deferred.doneUnsafe(trial, Effect.succeed(isEnough))
    })
    state.fork(tried)
    return Deferred.await(trial)
  })

/** Writes the test object to the set's buckets. Completes as soon as the result is known, or at the deadline. */
const putToEnough = (state: State): Effect.Effect<boolean> => {
  const { name, failureDomain, writes } = state.bucketSet()
  const usable = state.quorum.usableBucketsOf(name)
  const members = state.members.filter(({ bucket }) => usable.includes(bucket.name))
  const acknowledged = new Set<string>()
  const decided = Deferred.makeUnsafe<boolean>()
  const nowMs = monotonicMsOf(state.clock)
  const idle = members.filter(({ busyUntilMs }) => busyUntilMs <= nowMs)
  if (idle.length === 0) return Effect.succeed(false)
  let pending = idle.length
  for (const member of idle) {
    member.busyUntilMs = nowMs + limits.writeCheckHangMs
    const put = Effect.map(putTo(state, member), (isAccepted) => {
      member.busyUntilMs = 0
      pending -= 1
      if (isAccepted) acknowledged.add(failureDomainOf(member.bucket, failureDomain))
      if (acknowledged.size >= writes) Deferred.doneUnsafe(decided, Effect.succeed(true))
      else if (pending === 0) Deferred.doneUnsafe(decided, Effect.succeed(false))
    })
    state.fork(put)
  }
  return Effect.map(Effect.timeoutOption(Deferred.await(decided), quorumLimits.writeCheckMs), (result) => {
    if (result._tag === "Some") return result.value
    for (const member of idle)
      if (member.busyUntilMs > 0) member.failure = `no response to a test write within ${quorumLimits.writeCheckMs} ms`
    return false
  })
}

/**
 * Writes the test object to one bucket. For a suspended bucket, this is a trial PUT that can end the suspension. For a
 * healthy bucket, only a refused write affects its health, so that an idle agent notices a full disk.
 */
const putTo = Effect.fnUntraced(function* ({ quorum, key, clock }: State, member: Member) {
  const { bucket } = member
  const { name, store } = bucket
  const note = quorum.tryPut(name)
  const startedMs = monotonicMsOf(clock)
  const replaced = Effect.andThen(Effect.ignore(store.deleteMany([key])), store.put(key, [BODY]))
  const timeoutMs = store.interruptFrees === true ? quorumLimits.writeCheckMs : limits.putStuckMs
  const put = yield* Effect.result(within(bucket, key, "put", timeoutMs, replaced))
  const durationMs = monotonicMsOf(clock) - startedMs
  // `AlreadyExists` means that the deletion failed or that another process was faster. In both cases the bucket accepts
  // writes.
  const isAccepted = Result.isSuccess(put) || put.failure.reason === "AlreadyExists"
  const outcome: PutOutcome = isAccepted ? { event: { kind: "responded", durationMs } } : outcomeOfFailure(put.failure)
  note?.(outcome)
  member.failure = isAccepted ? undefined : put.failure.message
  const { isWriteRefused, why = "" } = outcome
  if (isWriteRefused === true) quorum.probed(name, { kind: "failed", why, isWriteRefused })
  return isAccepted
})
