/** Port: records in a bucket that this agent is the sequencer of a new epoch (replication/archive/epoch-markers.ts). */
import { Context, Effect } from "effect"

export interface EpochMarker {
  /** Returns whether an epoch that begins in the current log state needs a marker. */
  readonly isRequired: () => boolean
  /** Makes one attempt to write the marker of the current epoch, and returns whether a bucket has it. */
  readonly write: Effect.Effect<boolean>
  /** Returns why the last attempt has failed, unless some sequencer has appended since. */
  readonly failure: () => string | undefined
}

export const EpochMarker = Context.Reference<EpochMarker>("meridian/core/ports/EpochMarker", {
  defaultValue: () => ({ isRequired: () => false, write: Effect.succeed(true), failure: () => undefined })
})
