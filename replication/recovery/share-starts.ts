/** The steps of a recovery that keep share groups from skipping jobs, if their start offsets were in the lost rows. */
import { Effect } from "effect"
import { SHARE_FLOORS_FORMAT, shareFloorsOf } from "#core/log/features/share-floors/feature.ts"
import { shareLogLimits } from "#core/log/features/shares/limits.ts"
import { buildLostStartsNote } from "#core/log/features/shares/lost-starts.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { type InspectionSources } from "./inspection.ts"
import { type ReplayError, type ReplayParts } from "./replay.ts"

type Parts = Pick<ReplayParts, "store" | "state" | "recovery" | "report"> & Pick<InspectionSources, "archiveEnd">

const NOT_NOTED =
  "share groups that have lost their start offsets may skip jobs, because the log has no room for further configs: " +
  "reset their offsets before you start their workers\n"

/**
 * Runs before and after the records are restored. Changes of configs wait for the archive, so a log that continues one
 * has each group's `share.auto.offset.reset`, and floors are enough. Otherwise only the log start offset is safe.
 */
export const protectShareStarts = Effect.fnUntraced(function* (
  { store, state, recovery, report, archiveEnd }: Parts,
  when: "before" | "after"
): Effect.fn.Return<void, ReplayError> {
  const nowMs = Math.ceil(yield* store.now)
  if (archiveEnd?.hasGap === false && hasFeature(state, SHARE_FLOORS_FORMAT)) {
    const neededMs = nowMs + shareLogLimits.lostStartsMs
    if (state.storedTopics().every(({ topicId }) => shareFloorsOf(state, topicId, neededMs) !== undefined)) return
    const untilMs = neededMs + shareLogLimits.lostStartsMarginMs
    const isAtEnd = when === "before" && !recovery.isResumed
    return yield* Effect.asVoid(recovery.submit({ kind: "set-share-floors", nowMs, untilMs, isAtEnd }))
  }
  // The note is needed at every format level, because the lost entries may have raised the level.
  const note = when === "after" ? buildLostStartsNote(state, nowMs) : undefined
  if (note !== undefined && (yield* recovery.submit(note)).result !== "configured") yield* report(NOT_NOTED)
})
