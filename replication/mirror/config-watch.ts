/** Repeats a check of a mirror periodically, and immediately after topics or configs have changed in the log. */
import { Effect, Latch, type Scope } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { mirrorLimits } from "./limits.ts"
import { isShareNoteResource } from "./mirrors-in-log.ts"

const KINDS = new Set<LogEffect["kind"]>([
  "configured",
  "topic-created",
  "topic-restored",
  "topic-deleted",
  "partitions-created"
])

const isChange = (effect: LogEffect): boolean =>
  KINDS.has(effect.kind) && !(effect.kind === "configured" && isShareNoteResource(effect.resource))

/** Returns a latch that opens whenever a matching effect is applied. */
export const watchEffects = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  isMatch: (effect: LogEffect) => boolean
): Effect.fn.Return<Latch.Latch, never, Scope.Scope> {
  const applied = Latch.makeUnsafe()
  const stop = log.onApplied(({ effects }) => {
    if (effects.some(isMatch)) applied.openUnsafe()
  })
  yield* Effect.addFinalizer(() => Effect.sync(stop))
  return applied
})

/** Returns a task for the runner (core/runtime/background-task.ts). The task watches the log until the scope closes. */
export const makeChangeTask = Effect.fnUntraced(function* <R>(
  log: CommitLog["Service"],
  check: Effect.Effect<void, never, R>
) {
  const { mirrorWorkCheckMs, mirrorGatherMs } = mirrorLimits
  const changed = yield* watchEffects(log, isChange)
  return {
    work: Effect.andThen(changed.close, check),
    pauseMs: mirrorWorkCheckMs + mirrorGatherMs,
    wakeOn: Effect.andThen(changed.await, Effect.sleep(mirrorGatherMs))
  }
})
