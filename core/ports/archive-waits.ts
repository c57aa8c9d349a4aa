/** Port: waits for the archive of the log (replication/archive). Without an archive, the waits end at once. */
import { Context, Effect } from "effect"

export interface ArchiveWaits {
  /**
   * Completes when the archive has every change of topics, configs, access or start offsets that this agent has applied.
   * It also completes after a few seconds, and the status then reports that a change is not archived.
   */
  readonly forChanges: Effect.Effect<void>
  /** Waits until the archive has every entry that this agent has applied. Returns false if that takes too long. */
  readonly forEntries: Effect.Effect<boolean>
  /** Returns a seq such that the archive has the end of every transaction that has ended up to that entry. */
  readonly settledSeq: () => number
}

export const ArchiveWaits = Context.Reference<ArchiveWaits>("meridian/core/ports/ArchiveWaits", {
  defaultValue: () => ({ forChanges: Effect.void, forEntries: Effect.succeed(true), settledSeq: () => Infinity })
})
