/**
 * Detects that the database has lost rows that agents have applied, and records such losses in the database.
 *
 * Acknowledged rows are lost if a lagging replica becomes the primary, or if the database is restored from a backup.
 * Agents that had applied those rows stop and record the loss. While a loss is recorded, no agent starts, acts as the
 * sequencer or acknowledges anything, because the history would fork. An operator accepts the loss with `meridian
 * metadata recover`.
 *
 * Losses are numbered, and a loss is accepted once the `accepted` counter reaches its number. An agent that was paused
 * may detect a loss only after it has been accepted. That agent sees that the counter has advanced, so it stops without
 * recording a new loss that would stop the other agents.
 */
import { Effect } from "effect"
import { type MetadataError, type MetadataStore, type ProgressNote } from "#core/ports/metadata-store.ts"
import { type MutableLogState, type LogState, LogStopped } from "#core/log/state/log-state.ts"
import { chainAfter, isNearEnd } from "./row-chain.ts"
import { firstOffsetAfter } from "#core/log/state/topic-state.ts"

type Store = Pick<MetadataStore["Service"], "progress" | "noteProgress" | "read" | "tail" | "verifyPrimary">
type Position = Pick<LogStopped, "shard" | "seq">

export const LOSS_FIX = "`meridian metadata recover --config FILE` shows what was lost and lets agents start again"

/** Returns the error with which an agent stops when it finds a recorded loss. */
export const lossError = (at: Position): LogStopped =>
  new LogStopped(at, `the database has lost acknowledged rows; ${LOSS_FIX}`)

/** Returns the error with which an agent stops when a recovery has continued the log in another database. */
export const replacedError = (at: Position): LogStopped =>
  new LogStopped(
    at,
    "the buckets belong to a later database. If the cluster was rebuilt in another database, correct metadata.url. " +
      "If this database was restored from a backup, run `meridian metadata recover --config FILE`"
  )

const unfinishedRebuildError = (at: Position): LogStopped =>
  new LogStopped(
    at,
    "the rebuild of this database has not finished. If it has stopped, run `meridian metadata rebuild --config FILE` again with the same flags"
  )

const LOSS_NOTES = "log-loss-"
const lostNote = (shard: number): string => `${LOSS_NOTES}found/${shard}`
const acceptedNote = (shard: number): string => `${LOSS_NOTES}accepted/${shard}`
/** The value is the number of the last loss that was caused by a later database. */
const replacedNote = (shard: number): string => `${LOSS_NOTES}replaced/${shard}`
/** The value is the number of the last loss that a rebuild has recorded. */
const rebuildNote = (shard: number): string => `${LOSS_NOTES}rebuild/${shard}`

export const isLossNote = ({ name }: ProgressNote): boolean => name.startsWith(LOSS_NOTES)

export interface LogLosses {
  /** The number of the last detected loss, or 0 if there has been none. */
  readonly found: number
  readonly accepted: number
}

export const isOpen = ({ found, accepted }: LogLosses): boolean => found > accepted

export const readLosses = (store: Store, shard: number): Effect.Effect<LogLosses, MetadataError> =>
  Effect.all(
    {
      found: store.progress(lostNote(shard)),
      accepted: store.progress(acceptedNote(shard))
    },
    { concurrency: "unbounded" }
  )

/**
 * Records a loss under the number `accepted + 1`. All agents that detect this loss therefore write the same number,
 * until an operator accepts the loss.
 */
const noteNext = (store: Store, shard: number, losses: LogLosses): Effect.Effect<LogLosses, MetadataError> => {
  const found = losses.accepted + 1
  const note = { name: lostNote(shard), value: found }
  return Effect.as(store.noteProgress(note), { ...losses, found })
}

/** Records a loss so that no agent starts or takes over. It does nothing if an unaccepted loss is already recorded. */
export const openLoss = (store: Store, shard: number): Effect.Effect<LogLosses, MetadataError> =>
  Effect.flatMap(readLosses(store, shard), (losses) =>
    isOpen(losses) ? Effect.succeed(losses) : noteNext(store, shard, losses)
  )

export const acceptLoss = (store: Store, shard: number, { found }: LogLosses): Effect.Effect<void, MetadataError> =>
  store.noteProgress({ name: acceptedNote(shard), value: found })

/** Accepts the losses up to a number. With `opensNext`, it first records the next loss, so that no agent can start. */
export const skipLosses = (
  store: Store,
  shard: number,
  { through, opensNext }: { readonly through: number; readonly opensNext: boolean }
): Effect.Effect<void, MetadataError> =>
  Effect.andThen(
    store.noteProgress({ name: lostNote(shard), value: opensNext ? through + 1 : through }),
    store.noteProgress({ name: acceptedNote(shard), value: through })
  )

/** Records a loss, and that its cause is a later database. The cause comes first, so that no agent sees the loss without it. */
export const noteReplaced = (store: Store, shard: number): Effect.Effect<void, MetadataError> =>
  Effect.flatMap(readLosses(store, shard), (losses) => {
    const cause = { name: replacedNote(shard), value: isOpen(losses) ? losses.found : losses.accepted + 1 }
    return Effect.asVoid(Effect.andThen(store.noteProgress(cause), openLoss(store, shard)))
  })

/** Records that this loss only keeps agents from starting during a rebuild. */
export const noteRebuild = (store: Store, shard: number, loss: number): Effect.Effect<void, MetadataError> =>
  store.noteProgress({ name: rebuildNote(shard), value: loss })

/** Returns the error for the open loss. */
export const readLossError = (
  store: Store,
  state: Position,
  { found }: LogLosses
): Effect.Effect<LogStopped, MetadataError> =>
  Effect.zipWith(
    store.progress(replacedNote(state.shard)),
    store.progress(rebuildNote(state.shard)),
    (replaced, rebuilt) => {
      if (rebuilt === found) return unfinishedRebuildError(state)
      return replaced === found ? replacedError(state) : lossError(state)
    },
    { concurrent: true }
  )

/** Records a loss, unless a loss has been accepted since `known` was read. */
export const noteLoss = (store: Store, shard: number, known: LogLosses): Effect.Effect<void, MetadataError> =>
  Effect.flatMap(readLosses(store, shard), (losses) =>
    losses.accepted > known.accepted ? Effect.void : Effect.asVoid(noteNext(store, shard, losses))
  )

/**
 * Runs a read that may show a loss. A replaced primary also lacks the newest rows, so a result that shows a loss counts
 * only if the verified primary returns it too.
 */
export const readVerified = <A, E>(
  store: Pick<Store, "verifyPrimary">,
  read: Effect.Effect<A, E>,
  showsLoss: (result: A) => boolean
): Effect.Effect<A, E | MetadataError> =>
  Effect.flatMap(read, (result) =>
    showsLoss(result) ? Effect.andThen(store.verifyPrimary, read) : Effect.succeed(result)
  )

export type AppliedRow = Pick<MutableLogState, "shard" | "seq" | "nonce" | "formatLevel">

/** Returns whether the database has lost one of these rows, or has a different row in its slot. */
export const hasLostRows = Effect.fnUntraced(function* (
  store: Store,
  rows: ReadonlyArray<AppliedRow>
): Effect.fn.Return<boolean, MetadataError> {
  for (const applied of rows) {
    const { shard, seq, nonce } = applied
    if (seq === 0) continue
    const [row] = yield* store.read({ shard, after: seq - 1, limit: 1 })
    if (row === undefined) return true
    // A missing row with enough rows after it was trimmed, and does not count as lost.
    if (row.seq === seq ? row.nonce !== nonce : isNearEnd(applied, (yield* store.tail(shard)).seq)) return true
  }
  return false
})

/** Returns whether the log ends with this row, although its table has later rows. */
export const isBeforeHole = Effect.fnUntraced(function* (
  store: Store,
  last: AppliedRow
): Effect.fn.Return<boolean, MetadataError> {
  const rows = yield* store.read({ shard: last.shard, after: last.seq, limit: 1 })
  if (rows.length === chainAfter(last, rows).length) return false
  return isNearEnd(last, (yield* store.tail(last.shard)).seq)
})

const PARTITIONS_LISTED = 20

/** Describes the records that were committed after this seq, for the log message. */
export const lostAfter = (state: LogState, seq: number): string => {
  const lost: Array<string> = []
  let records = 0
  for (const { name, partitions } of state.topics()) {
    for (const partition of partitions) {
      const { highWatermark } = partition
      const from = firstOffsetAfter(partition, seq)
      if (from === highWatermark) continue
      records += highWatermark - from
      lost.push(`${name}/${partition.partition} offsets ${from} to ${highWatermark - 1}`)
    }
  }
  if (lost.length === 0) return "no records"
  const more = lost.length > PARTITIONS_LISTED ? ` and ${lost.length - PARTITIONS_LISTED} more partitions` : ""
  // Runs that have already moved to index pages are not counted.
  return `${state.indexedSeq > seq ? "at least " : ""}${records} records: ${lost.slice(0, PARTITIONS_LISTED).join(", ")}${more}`
}
