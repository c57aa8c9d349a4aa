/**
 * Reads the markers of the lost log's packs ahead of the other segments. The replay then knows where a transaction ends
 * before it reaches the producer's next batch. The recovery writes new markers (transaction-replay.ts).
 */
import { Effect } from "effect"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { isOpen, readLosses } from "#core/log/tail/log-history.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { noteProgress, readProgress } from "../copies/progress.ts"
import { type EndedTransaction, transactionsInPack } from "./ended-transactions.ts"
import { openPacks, type StoredPack } from "./pack-reader.ts"

export interface ReadPack {
  readonly key: string
  /** The pack's transactions, or the reason why the pack cannot be read. */
  readonly transactions: OrProblem<ReadonlyArray<EndedTransaction>>
}

/** Returns the next pack, or undefined after the last one. */
export type NextPack = Effect.Effect<ReadPack | undefined, ObjectStoreError>

export const openMarkers = (
  buckets: ReadonlyArray<Bucket>,
  state: MutableLogState
): Effect.Effect<NextPack, ObjectStoreError> =>
  Effect.map(
    openPacks(buckets, state),
    Effect.map((pack) => pack && transactionsOf(pack))
  )

const transactionsOf = ({ stored, copy }: StoredPack): ReadPack => ({
  key: stored.key,
  transactions:
    typeof copy === "string" ? copy : transactionsInPack(copy.bytes, copy.summary.runs, stored.address.createdAtMs)
})

/**
 * Returns the first producer id that the backup had not allocated. It must be called before the recovery skips producer
 * ids. The value is stored in the database, so that a resumed recovery gets the same one.
 */
export const findFirstLostProducerId = Effect.fnUntraced(function* (
  { store, state }: { readonly store: MetadataStore["Service"]; readonly state: MutableLogState },
  isDryRun: boolean
): Effect.fn.Return<number, MetadataError> {
  const losses = yield* readLosses(store, state.shard)
  const name = `recovery/producer-ids/${state.shard}/${losses.found}`
  // A progress value of 0 means that none is stored, so the stored value is one higher than the id.
  const stored = isOpen(losses) ? yield* readProgress(store, name) : 0
  if (stored > 0) return stored - 1
  if (!isDryRun) yield* noteProgress(store, name, state.nextProducerId + 1)
  return state.nextProducerId
})
