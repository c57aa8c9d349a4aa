/** Decides whether the archive provably has every acknowledged commit (docs/internals/decisions/0062). */
import { Effect } from "effect"
import { type LogState } from "#core/log/state/log-state.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { type ArchiveUnavailable } from "./archive-buckets.ts"
import { readClosedAtMs } from "./close-marks.ts"
import { type OpenedArchive } from "./open-archive.ts"

export type Completeness =
  | {
      readonly kind: "complete"
      /** The log's time of the clean stop, or undefined if the proof is a final statement. */
      readonly closedAtMs: number | undefined
      /** The rows that follow the end of the archive, and that an agent may have acknowledged. A rebuild commits them. */
      readonly rowsInFlight: ReadonlyArray<LogRow>
    }
  | { readonly kind: "incomplete"; readonly why: string }

/** `end` is the log state at the last row that the rebuild has. */
export const findCompleteness = Effect.fnUntraced(function* (
  archive: OpenedArchive,
  end: LogState
): Effect.fn.Return<Completeness, ArchiveUnavailable> {
  const closedAtMs = yield* readClosedAtMs(archive, end.seq)
  if (closedAtMs !== undefined) return { kind: "complete", closedAtMs, rowsInFlight: [] }
  return { kind: "incomplete", why: "the last sequencer did not stop in order" }
})
