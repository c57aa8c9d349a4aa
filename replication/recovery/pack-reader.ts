/**
 * Reads the lost log's packs in the order of their creation.
 *
 * A pack is never committed again. The recovery appends its records (inline-commits.ts) and writes new markers
 * (transaction-replay.ts) instead. It does not matter whether the lost log accepted a pack, because a pack contains only
 * batches that committed log entries have accepted.
 */
import { Effect } from "effect"
import { type LogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentSummary } from "#core/segment/segment-summary.ts"
import { type EndedTransaction, transactionsInPack } from "./ended-transactions.ts"
import { groupLengthOf, readValidCopy } from "./segment-loader.ts"
import { committableRange, openListing, segmentStatusOf, type StoredSegment } from "./unknown-segments.ts"

export interface StoredPack {
  readonly stored: StoredSegment
  /** A valid copy, or the reason why the pack cannot be read. */
  readonly copy: OrProblem<{ readonly bytes: Buffer; readonly summary: SegmentSummary }>
}

/** A batch needs more memory after it is decoded, so fewer bytes are read at once than for other segments. */
const PACK_BYTES_AT_ONCE = 4 * 1024 * 1024

/** Returns an effect that reads the next pack, or returns undefined after the last one. */
export const openPacks = Effect.fnUntraced(function* (
  buckets: ReadonlyArray<Bucket>,
  state: Pick<LogState, "segments" | "abandoned">
): Effect.fn.Return<Effect.Effect<StoredPack | undefined, ObjectStoreError>, ObjectStoreError> {
  const listNext = yield* openListing(buckets, committableRange(state))
  let unread: Array<StoredSegment> = []
  let read: Array<StoredPack> = []
  return Effect.gen(function* () {
    while (read.length + unread.length === 0) {
      const listed = yield* listNext
      if (listed === undefined) return undefined
      unread = listed.filter(({ address }) => segmentStatusOf(state, address) === "pack")
    }
    if (read.length === 0) {
      const group = unread.splice(0, groupLengthOf(unread, PACK_BYTES_AT_ONCE))
      read = yield* Effect.forEach(group, readPack, { concurrency: "unbounded" })
    }
    return read.shift()
  })
})

const readPack = (stored: StoredSegment): Effect.Effect<StoredPack, ObjectStoreError> =>
  Effect.map(readValidCopy(stored), (copy) => ({ stored, copy }))

export interface ReadPack {
  readonly key: string
  /** The pack's transactions, or the reason why the pack cannot be read. */
  readonly transactions: OrProblem<ReadonlyArray<EndedTransaction>>
}

/** Returns the next pack, or undefined after the last one. */
export type NextPack = Effect.Effect<ReadPack | undefined, ObjectStoreError>

/**
 * Reads the markers of the lost log's packs ahead of the other segments. The replay then knows where a transaction ends
 * before it reaches the producer's next batch. The recovery writes new markers (transaction-replay.ts).
 */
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
