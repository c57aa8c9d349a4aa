/**
 * Runs a piece of background work periodically, until the scope closes.
 *
 * A failure does not end the task. A failure that persists is logged once, and `task.recovered` is logged when the work
 * succeeds again. A defect counts as a failure, but the first one since the last success is logged at once.
 *
 * If only one agent in the cluster needs to do the work, the task has an owner. Every agent starts the task, and before
 * each pass it checks whether it is the owner. While agents disagree about the membership there may be two owners, so
 * the work must be safe to do twice.
 */
import { Cause, Effect, Result, type Scope } from "effect"
import { type Backoff, pauseAfter } from "#core/model/backoff.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { isOwner, type OwnerCandidate } from "#core/model/rendezvous.ts"
import { PersistentFailure } from "#core/telemetry/log-limiter.ts"
import { type EventName, logEvent } from "#core/telemetry/log-events.ts"
import { monotonicMs } from "./monotonic.ts"

type BackgroundTask<A, R> = TaskTiming<A> & (ReportedWork<A, R> | QuietWork<A, R>)

interface TaskTiming<A> {
  /**
   * The pause after a pass that took `passMs`. `result` is undefined if the pass failed or was skipped. `failures` is the
   * number of passes that have failed since the last success.
   */
  readonly pauseMs: number | ((passMs: number, result: A | undefined, failures: number) => number)
  /** Runs during each pause. The pause ends early if this effect completes. */
  readonly wakeOn?: Effect.Effect<unknown> | undefined
  /** Whether the task also pauses before its first pass. */
  readonly pausesFirst?: boolean
  /** Without an owner, every agent does the work. */
  readonly owner?: TaskOwner
}

interface ReportedWork<A, R> {
  readonly work: Effect.Effect<A, { readonly message: string }, R>
  readonly failureEvent: EventName
  /** The event that reports the end of the failure. The default is `task.recovered`. */
  readonly recoveryEvent?: EventName
  readonly fields?: object
  /**
   * Tracks how long the task has been failing. Tasks that fail together share one tracker, so that their failure is
   * logged once.
   */
  readonly failure?: PersistentFailure
}

/** Work that handles its own failures needs no event. Only its defects are logged. */
interface QuietWork<A, R> extends Partial<Record<"failureEvent" | "recoveryEvent" | "fields" | "failure", undefined>> {
  readonly work: Effect.Effect<A, never, R>
}

interface TaskOwner {
  /** The name determines the owner, so it must be the same in all versions. */
  readonly taskName: string
  readonly agents: { readonly self: OwnerCandidate; readonly members: () => ReadonlyArray<OwnerCandidate> }
}

export const startBackgroundTask = <A, R>(task: BackgroundTask<A, R>): Effect.Effect<void, never, R | Scope.Scope> =>
  Effect.asVoid(Effect.forkScoped(repeat(task, "never")))

/**
 * Runs the task in the caller's fiber, and does not catch its defects. This is for a task whose defect must stop its
 * owner, such as the sequencer or a mirror, because the owner's state may be inconsistent afterwards.
 */
export const runUntilDefect = <A, R>(task: BackgroundTask<A, R>): Effect.Effect<never, never, R> =>
  Effect.andThen(repeat(task, "defect"), Effect.never)

/** Repeats the work until it succeeds, and logs its failures like those of a background task. */
export const retryUntilDone = <A>({
  backoff,
  work,
  ...reporting
}: ReportedWork<A, never> & { readonly backoff: Backoff }): Effect.Effect<A> =>
  repeat({ ...reporting, work, pauseMs: (_passMs, _result, failures) => pauseAfter(failures, backoff) }, "success")

const repeat = Effect.fnUntraced(function* <A, R>(
  task: BackgroundTask<A, R>,
  endsAt: "success" | "defect" | "never"
): Effect.fn.Return<A, never, R> {
  const { pauseMs, wakeOn, failureEvent, recoveryEvent = "task.recovered", fields } = task
  const failure = task.failure ?? new PersistentFailure()
  let failures = 0
  const pause = (passMs: number, result?: A): Effect.Effect<unknown> => {
    const ms = typeof pauseMs === "number" ? pauseMs : pauseMs(passMs, result, failures)
    return wakeOn === undefined ? Effect.sleep(ms) : Effect.timeoutOption(wakeOn, ms)
  }
  let isDefectLogged = false
  const failWithDefect = Effect.fnUntraced(function* (defect: unknown) {
    if (!isDefectLogged) yield* logEvent("task.internal_error", { failureEvent, ...fields, cause: Cause.die(defect) })
    isDefectLogged = true
    return yield* Effect.fail({ message: causeText(defect) })
  })
  if (task.pausesFirst === true) yield* pause(0)
  while (true) {
    const startedAtMs = yield* monotonicMs
    const work = workIfOwner(task)
    const pass = yield* Effect.result(
      endsAt === "defect" ? work : Effect.catchDefect(dieIfAborted(work), failWithDefect)
    )
    failures = Result.isSuccess(pass) ? 0 : failures + 1
    if (Result.isSuccess(pass)) isDefectLogged = false
    const nowMs = yield* monotonicMs
    const lastedMs = Result.isFailure(pass) ? failure.failed(nowMs) : failure.ended(nowMs)
    if (failureEvent !== undefined && lastedMs !== undefined) {
      yield* Result.isFailure(pass)
        ? logEvent(failureEvent, { ...fields, lastedMs, why: pass.failure.message })
        : logEvent(recoveryEvent, { failureEvent, ...fields, lastedMs })
    }
    if (endsAt === "success" && Result.isSuccess(pass)) return pass.success!
    yield* pause(nowMs - startedAtMs, Result.getOrUndefined(pass))
  }
})

/**
 * Work that waits for an interrupted fiber ends with that interruption, which would stop the task silently. An
 * interruption of the task's own fiber skips this handler.
 */
const dieIfAborted = <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.catchCauseIf(work, Cause.hasInterruptsOnly, () => Effect.die("the work was interrupted, but its task was not"))

const workIfOwner = <A, R>({ work, owner }: BackgroundTask<A, R>): ReportedWork<A | undefined, R>["work"] => {
  const isDue = owner === undefined || isOwner(owner.agents.self, owner.agents.members(), owner.taskName)
  return isDue ? work : Effect.undefined
}
