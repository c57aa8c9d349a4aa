/**
 * Keeps agents from scanning the end of a busy log on CockroachDB, where each scan makes the later appends wait for the
 * earlier ones (docs/internals/decisions/0007-the-commit-path.md#reading-the-end-of-the-log).
 *
 * A barrier sends a command that changes nothing, and waits until this agent has applied that command's entry. The
 * entry's slot was empty when the barrier began, so every write that was acknowledged by then is in an earlier slot.
 *
 * Invariants:
 * - A barrier relies only on a command that was sent after the barrier began.
 * - A barrier succeeds only if the database has responded to this agent too.
 * - A barrier that gets no entry in time scans the log, so it never depends on the sequencer.
 */
import { type Clock, Deferred, Effect, FiberSet, Latch, type Scope } from "effect"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type CommitLog, type CommitLogError } from "./commit-log.ts"
import { type Configure } from "./features/configs/format.ts"
import { logLimits } from "./limits.ts"
import { type Sequencer } from "./sequencer/sequencer.ts"
import { effectOf, type Submitter } from "./sequencer/submitter.ts"
import { type LogTail } from "./tail/log-tail.ts"

export type Barrier = Effect.Effect<void, CommitLogError>
export type Barriers = Pick<CommitLog["Service"], "barrier" | "ownBarrier">

interface Parts {
  readonly tail: LogTail
  readonly sequencer: Pick<Sequencer, "isActing">
  readonly submitter: Pick<Submitter, "submit">
  readonly clock: Clock.Clock
}

/** A command that changes nothing. Sequencers of all versions still append an entry before they respond. */
const NO_CHANGE: Configure = { kind: "configure", resource: { type: "topic", name: UUID_ZERO }, before: [], after: [] }

/** A barrier that needs only the sequencer. */
export const awaitNewEntry = (submitter: Parts["submitter"]): Barrier =>
  Effect.callback((resume) => {
    const withdraw = submitter.submit(NO_CHANGE, (outcome) => resume(Effect.asVoid(effectOf(outcome))))
    return Effect.sync(withdraw)
  })

/** Suspends the routine polls while the log is busy, and returns barriers that avoid scans during that time. */
export const avoidScans = Effect.fnUntraced(function* (parts: Parts): Effect.fn.Return<Barriers, never, Scope.Scope> {
  const { tail, submitter } = parts
  const isBusy = watchLoad(parts)
  tail.skipPollsWhile(isBusy)
  const requested = Latch.makeUnsafe()
  /** Whether the next command has served the barriers that wait for it. That command has not been sent yet. */
  let next = Deferred.makeUnsafe<boolean>()
  let waitingCount = 0
  // Any small read shows that this agent reaches the database.
  const round = Effect.all([awaitNewEntry(submitter), tail.store.shardNotes], { concurrency: "unbounded" }).pipe(
    Effect.timeout(logLimits.entryBarrierWaitMs),
    Effect.isSuccess
  )
  const rounds = yield* FiberSet.make()
  const startRound = Effect.gen(function* () {
    yield* requested.await
    requested.closeUnsafe()
    const served = next
    next = Deferred.makeUnsafe()
    yield* FiberSet.run(rounds, Deferred.complete(served, round))
    yield* Effect.sleep(logLimits.entryBarrierIntervalMs)
  })
  yield* Effect.forkScoped(Effect.forever(startRound))
  const insteadOf = (scan: Barrier): Barrier =>
    Effect.suspend(() => {
      if (!isBusy() || waitingCount >= logLimits.barriersWaiting) return scan
      const served = next
      waitingCount += 1
      requested.openUnsafe()
      return Deferred.await(served).pipe(
        Effect.ensuring(Effect.sync(() => (waitingCount -= 1))),
        Effect.flatMap((isServed) => (isServed ? Effect.void : scan))
      )
    })
  return { barrier: insteadOf(tail.barrier), ownBarrier: insteadOf(tail.ownBarrier) }
})

/**
 * Returns whether clients have written recently, and this agent gets the rows without reading them. The barriers' own
 * entries do not count, because they would keep the log busy forever.
 */
const watchLoad = ({ tail, sequencer, clock }: Parts): (() => boolean) => {
  let writtenAtMs = Number.NEGATIVE_INFINITY
  tail.onApplied(({ grown, groupCommits }) => {
    if (grown.length + groupCommits.length > 0) writtenAtMs = monotonicMsOf(clock)
  })
  return () =>
    tail.ended === undefined &&
    monotonicMsOf(clock) - writtenAtMs < logLimits.logBusyMs &&
    (sequencer.isActing || tail.isReceivingUpdates())
}
