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
import { causeText } from "#core/model/text/cause-text.ts"
import { isOwner, type OwnerCandidate } from "#core/model/rendezvous.ts"
import { PersistentFailure } from "#core/telemetry/lasting-failure.ts"
import { type EventName, logEvent } from "#core/telemetry/log-events.ts"
import { monotonicMs } from "./monotonic.ts"

interface BackgroundTask<A> {
  readonly work: Effect.Effect<A, { readonly message: string }>
  /** Returns the pause after a pass that took `passMs`. `result` is undefined if the pass failed or was skipped. */
  readonly pauseMs: (passMs: number, result: A | undefined) => number
  readonly startDelayMs?: number
  /** Without an owner, every agent does the work. */
  readonly owner?: TaskOwner
  readonly failureEvent: EventName
  readonly fields?: object
  /**
   * Tracks how long the task has been failing. Tasks that fail together share one tracker, so that their failure is
   * logged once.
   */
  readonly failure?: PersistentFailure
}

interface TaskOwner {
  /** The name determines the owner, so it must be the same in all versions. */
  readonly taskName: string
  readonly agents: { readonly self: OwnerCandidate; readonly members: () => ReadonlyArray<OwnerCandidate> }
  /** Called instead of the work while another agent is the owner. */
  readonly onSkipped?: () => void
}

export const startBackgroundTask = <A>(task: BackgroundTask<A>): Effect.Effect<void, never, Scope.Scope> => {
  const { startDelayMs } = task
  return Effect.asVoid(
    Effect.forkScoped(startDelayMs === undefined ? repeat(task) : Effect.delay(repeat(task), startDelayMs))
  )
}

const repeat = Effect.fnUntraced(function* <A>(task: BackgroundTask<A>): Effect.fn.Return<never> {
  const { failureEvent, fields, failure = new PersistentFailure() } = task
  let isDefectLogged = false
  const failWithDefect = Effect.fnUntraced(function* (defect: unknown) {
    if (!isDefectLogged) yield* logEvent("task.internal_error", { failureEvent, ...fields, cause: Cause.die(defect) })
    isDefectLogged = true
    return yield* Effect.fail({ message: causeText(defect) })
  })
  while (true) {
    const startedAtMs = yield* monotonicMs
    const pass = yield* Effect.result(Effect.catchDefect(workIfOwner(task), failWithDefect))
    if (Result.isSuccess(pass)) isDefectLogged = false
    const nowMs = yield* monotonicMs
    const lastedMs = Result.isFailure(pass) ? failure.failed(nowMs) : failure.ended(nowMs)
    if (lastedMs !== undefined) {
      yield* Result.isFailure(pass)
        ? logEvent(failureEvent, { ...fields, lastedMs, why: pass.failure.message })
        : logEvent("task.recovered", { failureEvent, ...fields, lastedMs })
    }
    yield* Effect.sleep(task.pauseMs(nowMs - startedAtMs, Result.getOrUndefined(pass)))
  }
})

const workIfOwner = <A>({
  work,
  owner
}: BackgroundTask<A>): Effect.Effect<A | undefined, { readonly message: string }> => {
  if (owner === undefined || isOwner(owner.agents.self, owner.agents.members(), owner.taskName)) return work
  owner.onSkipped?.()
  return Effect.undefined
}
