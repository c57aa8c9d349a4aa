/** The step of a recovery that keeps share groups from skipping jobs (core/log/features/shares/lost-starts.ts). */
import { Effect } from "effect"
import { buildLostStartsNote } from "#core/log/features/shares/lost-starts.ts"
import { type ReplayError, type ReplayParts } from "./replay.ts"

const NOT_NOTED =
  "share groups that have lost their start offsets may skip jobs, because the log has no room for further configs: " +
  "reset their offsets before you start their workers\n"

/** The note is needed at every format level, because the lost entries may have raised the level. */
export const noteLostShareStarts = Effect.fnUntraced(function* (
  parts: Pick<ReplayParts, "store" | "state" | "recovery" | "report">
): Effect.fn.Return<void, ReplayError> {
  const { store, state, recovery, report } = parts
  const note = buildLostStartsNote(state, yield* store.now)
  if (note === undefined) return
  const { result } = yield* recovery.submit(note)
  if (result !== "configured") yield* report(NOT_NOTED)
})
