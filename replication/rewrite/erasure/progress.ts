/** Reports how far erasure has come, and what can delay it. `meridian status` and `meridian storage status` share it. */
import { Effect } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { bytesText, firstItemsText, isoSeconds, isoTime } from "#core/model/text/formatting.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { rewriteLimits } from "../limits.ts"
import { movesOf, sharedBytesOf } from "../move/move-progress.ts"

/** The names of the rows of `progress` that have the `ErasureTimes`. */
export const ERASURE_BEGUN = "erasure/begun"
export const ERASED_THROUGH = "erasure/through"

/** Both times are 0 before the eraser's first round with this database. */
export interface ErasureTimes {
  /** The time of that round. All earlier deletions count from it. */
  readonly begunAtMs: number
  /** The deletions that count from before this time are in no segment that the log lists. It starts at `begunAtMs`. */
  readonly erasedThroughMs: number
}

/** Reads the times in the reverse order of their writes. */
export const readErasureTimes = (store: MetadataStore["Service"]): Effect.Effect<ErasureTimes, MetadataError> =>
  Effect.all({ erasedThroughMs: store.progress(ERASED_THROUGH), begunAtMs: store.progress(ERASURE_BEGUN) })

export interface ErasureFacts extends ErasureTimes {
  readonly state: LogState
  readonly settings: Settings
  /** The names of the buckets that do not accept writes. */
  readonly unavailableBuckets: ReadonlyArray<string>
  readonly evacuatedBuckets: ReadonlyArray<string>
  /** The database's time. */
  readonly nowMs: number
}

export interface ErasureProgress {
  readonly deadlineMs: number
  readonly erasedThrough: string | null
  readonly isOverdue: boolean
  readonly delays: ReadonlyArray<string>
}

export const erasureProgressOf = (facts: ErasureFacts): ErasureProgress => {
  const { settings, begunAtMs, erasedThroughMs, nowMs } = facts
  const isOverdue = erasedThroughMs > 0 && nowMs - erasedThroughMs > settings.erasureDeadlineMs
  const delays = delaysOf(facts)
  // The eraser dates a deletion when it is noticed, but a reader compares the time with that of the deletion itself.
  const deletedBeforeMs = erasedThroughMs - rewriteLimits.erasureNoticeMs - 3 * settings.freeIntervalMs
  return {
    deadlineMs: settings.erasureDeadlineMs,
    erasedThrough: deletedBeforeMs > begunAtMs ? isoTime(deletedBeforeMs) : null,
    isOverdue,
    delays: isOverdue ? [...delays, slowStepText(facts.state)] : delays
  }
}

const delaysOf = ({ state, settings, unavailableBuckets, evacuatedBuckets }: ErasureFacts): ReadonlyArray<string> => {
  const paused = movesOf(state).flatMap(({ topic, phase }) => (phase === "paused" ? topic : []))
  const snapshots = state.snapshots.taken.map(({ name, expiresAtMs }) => `"${name}" (until ${isoSeconds(expiresAtMs)})`)
  const naming = (names: ReadonlyArray<string>, text: string): ReadonlyArray<string> =>
    names.length === 0
      ? []
      : [`${text}: ${firstItemsText(names.slice(0, rewriteLimits.erasureNamesMax), names.length)}`]
  return [
    ...(settings.freeEnabled ? [] : ["nothing is erased while storage.free.enable is false"]),
    ...(settings.scrubIntervalMs > 0 ? [] : ["old orphans are not erased while scrub.interval.ms is 0"]),
    ...naming(
      unavailableBuckets.filter((name) => !evacuatedBuckets.includes(name)),
      "no segment is deleted while a bucket is unavailable"
    ),
    ...naming(evacuatedBuckets, "nothing is erased from an evacuated bucket"),
    ...naming(snapshots, "snapshots keep their records from retention and compaction"),
    ...naming(paused, "deleted topics whose moves are paused keep their segments until they are purged")
  ]
}

const slowStepText = (state: LogState): string => {
  const bytes = sharedBytesOf(state)
  return bytes > 0
    ? `${bytesText(bytes)} of live records have yet to be rewritten, and the events rewrite.* report any failure`
    : "segments have yet to be checked or deleted, and the events gc.failed and erasure.failed report any failure"
}
