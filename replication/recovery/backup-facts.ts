/** Remembers facts about the restored log that the recovery's own entries change, so that a resumed recovery has them too. */
import { Effect } from "effect"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { isOpen, type LogLosses, readLosses } from "#core/log/tail/log-history.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { findFirstLossWithGap } from "./gap-notes.ts"
import { committableRange } from "./unknown-segments.ts"

type Store = MetadataStore["Service"]

/**
 * The point at which earlier recoveries left the logs that they replaced. The merged and moved segments of those logs
 * stay in the buckets, and agree with the backup only on the offsets that were assigned before the fork.
 */
export interface Fork {
  /** The last entry that the backup shares with the replaced logs. */
  readonly seq: number
  /** The replaced logs have created no segment after this time. It is 0 if none of their segments matters. */
  readonly untilMs: number
  /** True if a version before 0.4.0 has recovered the log. Those versions did not record where they left it. */
  readonly mayBeEarlier: boolean
}

export interface BackupFacts {
  /** The backup's last entry. Only up to this entry does the log have the same offsets as the lost log. */
  readonly backupSeq: number
  /** The `backupSeq` of the first recovery that has left a gap, or else of this one. */
  readonly firstBackupSeq: number
  /** The creation time of the oldest segments that the backup could still commit. */
  readonly committableFromMs: number
  /** The first producer id that the backup had not allocated. */
  readonly firstLostProducerId: number
  /** The backup's format level, before the recovery migrated it. */
  readonly backupLevel: number
}

const nameOf = ({ shard }: MutableLogState, fact: string, loss: number): string => `recovery/${fact}/${shard}/${loss}`

/** A recovery must call this before it appends its first entry. */
export const findBackupFacts = Effect.fnUntraced(function* (
  { store, state }: { readonly store: Store; readonly state: MutableLogState },
  isDryRun: boolean
): Effect.fn.Return<BackupFacts, MetadataError> {
  const losses = yield* readLosses(store, state.shard)
  const remember = Effect.fnUntraced(function* (fact: string, value: number) {
    const name = nameOf(state, fact, losses.found)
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
    firstBackupSeq: first === undefined ? backupSeq : (yield* store.progress(nameOf(state, "seq", first))) - 1,
    committableFromMs: yield* remember("time", committableRange(state).fromMs),
    firstLostProducerId: yield* remember("producer-ids", state.nextProducerId),
    backupLevel: yield* remember("level", state.formatLevel)
  }
})

/** Records that the log which this recovery replaces has ended. Later recoveries find their `Fork` from this note. */
export const noteFork = (store: Store, state: MutableLogState, loss: number): Effect.Effect<void, MetadataError> =>
  Effect.flatMap(store.now, (nowMs) =>
    store.noteProgress({ name: nameOf(state, "end", loss), value: Math.ceil(Math.max(nowMs, state.timeMs)) })
  )

/** Returns the fork of the recoveries that ended after `forgottenMs`, because the later outputs all are newer than that. */
export const findFork = Effect.fnUntraced(function* (
  store: Store,
  state: MutableLogState,
  { accepted }: LogLosses,
  backupLevel: number
): Effect.fn.Return<Fork, MetadataError> {
  const ends: Array<number> = []
  for (let loss = 1; loss <= accepted; loss += 1) ends.push(yield* store.progress(nameOf(state, "end", loss)))
  const mayBeEarlier = ends.includes(0) && backupLevel < FEATURE_LEVELS.archive
  const index = ends.findIndex((endMs) => endMs > Math.max(0, state.segments.forgottenMs))
  if (index < 0) return { seq: 0, untilMs: 0, mayBeEarlier }
  const seq = (yield* store.progress(nameOf(state, "seq", index + 1))) - 1
  return { seq, untilMs: Math.max(...ends), mayBeEarlier }
})
