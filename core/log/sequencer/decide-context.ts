import { type BatchSummary } from "#core/log/format/command.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { type StateOverlay } from "#core/log/state/state-overlay.ts"

/** The state that the rules for all commands share while one entry is being decided (decide.ts). */
export interface DecideContext {
  readonly overlay: StateOverlay
  /** The entry's effects so far. A rule that adds an effect must also make the same change to the overlay. */
  readonly effects: Array<LogEffect>
  /** The number of transaction markers among the effects. */
  markerCount: number
  /** The size and the number of the batches of inline commits among the effects. */
  inlineBytes: number
  inlineBatches: number
  readonly nowMs: number
  readonly databaseMs: number
  readonly reportedMs: number
  readonly entries: ReadonlyMap<number, Uint8Array>
  /** The limit on the committed offsets of all groups. */
  readonly offsetsMax: number
  readonly isRecovery: boolean
  /** The batches that a recovery does not restore. */
  readonly omitted: ReadonlySet<BatchSummary> | undefined
}
