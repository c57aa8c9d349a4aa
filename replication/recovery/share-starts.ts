/** The step of a recovery that keeps share groups from skipping jobs (core/log/features/shares/lost-starts.ts). */
import { Effect } from "effect"
import { SHARES_FORMAT } from "#core/log/features/shares/format.ts"
import { buildLostStartsNote } from "#core/log/features/shares/lost-starts.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { type ReplayError, type ReplayParts } from "./replay.ts"

const NOT_NOTED =
  "share groups that have lost their start offsets may skip jobs, because the log has no room for further configs: " +
  "reset their offsets before you start their workers\n"

export const noteLostShareStarts = Effect.fnUntraced(function* (
  parts: Pick<ReplayParts, "store" | "state" | "recovery" | "report">
): Effect.fn.Return<void, ReplayError> {
  const { store, state, recovery, report } = parts
  if (!hasFeature(state, SHARES_FORMAT)) return
  const note = buildLostStartsNote(state, yield* store.now)
  if (note === undefined) return
  const { result } = yield* recovery.submit(note)
  if (result !== "configured") yield* report(NOT_NOTED)
})
