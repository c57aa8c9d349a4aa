/** Remembers facts about the restored log that the recovery's own entries change, so that a resumed recovery has them too. */
import { Effect } from "effect"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { isOpen, readLosses } from "#core/log/tail/log-history.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { findFirstLossWithGap } from "./gap-notes.ts"
import { committableRange } from "./unknown-segments.ts"

export interface BackupFacts {
  /** The backup's last entry. Only up to this entry does the log have the same offsets as the lost log. */
  readonly backupSeq: number
  /** The `backupSeq` of the first recovery that has left a gap, or else of this one. */
  readonly firstBackupSeq: number
  /** The creation time of the oldest segments that the backup could still commit. */
  readonly committableFromMs: number
  /** The first producer id that the backup had not allocated. */
  readonly firstLostProducerId: number
}

/** A recovery must call this before it appends its first entry. */
export const findBackupFacts = Effect.fnUntraced(function* (
  { store, state }: { readonly store: MetadataStore["Service"]; readonly state: MutableLogState },
  isDryRun: boolean
): Effect.fn.Return<BackupFacts, MetadataError> {
  const losses = yield* readLosses(store, state.shard)
  const nameOf = (fact: string, loss: number): string => `recovery/${fact}/${state.shard}/${loss}`
  const remember = Effect.fnUntraced(function* (fact: string, value: number) {
    const name = nameOf(fact, losses.found)
    // A progress value of 0 means that none is stored, so the stored value is one higher.
    const stored = isOpen(losses) ? yield* store.progress(name) : 0
    if (stored > 0) return stored - 1
    if (!isDryRun) yield* store.noteProgress({ name, value: value + 1 })
    return value
  })
  const backupSeq = yield* remember("seq", state.seq)
  const first = yield* findFirstLossWithGap(store, state.shard)
  return {
    backupSeq,
    firstBackupSeq: first === undefined ? backupSeq : (yield* store.progress(nameOf("seq", first))) - 1,
    committableFromMs: yield* remember("time", committableRange(state).fromMs),
    firstLostProducerId: yield* remember("producer-ids", state.nextProducerId)
  }
})
