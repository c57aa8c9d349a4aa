/**
 * Reads the lost log's packs in the order of their creation.
 *
 * A pack is never committed again. The recovery appends its records (inline-commits.ts) and writes new markers
 * (transaction-replay.ts) instead. It does not matter whether the lost log accepted a pack, because a pack contains only
 * batches that committed log entries have accepted.
 */
import { Effect } from "effect"
import { type LogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentSummary } from "#core/segment/segment-summary.ts"
import { type BackupFacts } from "./backup-facts.ts"
import { type EndedTransaction, transactionsInPack } from "./ended-transactions.ts"
import { recoveryLimits } from "./limits.ts"
import { groupLengthOf, readValidCopy } from "./segment-loader.ts"
import {
  committableRange,
  openListing,
  segmentStatusOf,
  type StoredSegment,
  type TimeRange
} from "./unknown-segments.ts"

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
  state: Pick<LogState, "segments" | "abandoned">,
  range: TimeRange = committableRange(state)
): Effect.fn.Return<Effect.Effect<StoredPack | undefined, ObjectStoreError>, ObjectStoreError> {
  const listNext = yield* openListing(buckets, range)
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

interface MarkerParts extends Pick<BackupFacts, "committableFromMs"> {
  readonly buckets: ReadonlyArray<Bucket>
  readonly state: MutableLogState
}

/**
 * Returns the creation times of the packs whose markers may still be needed. The replay can be `lagMs` past a pack before
 * it ends the pack's transactions (`commitDue`). At a high commit rate, the pack leaves the committable range sooner, so
 * a resumed recovery must start before that range.
 */
const markerRangeOf = ({ state, committableFromMs }: MarkerParts): TimeRange => {
  const lagMs = limits.commandResolveMs + recoveryLimits.recoveryClockSkewMs + recoveryLimits.recoveryGroupMs
  return { fromMs: Math.max(committableFromMs, committableRange(state).fromMs - lagMs), untilMs: Infinity }
}

/**
 * Reads the markers of the lost log's packs ahead of the other segments. The replay then knows where a transaction ends
 * before it reaches the producer's next batch. The recovery writes new markers (transaction-replay.ts).
 */
export const openMarkers = (parts: MarkerParts): Effect.Effect<NextPack, ObjectStoreError> =>
  Effect.map(
    openPacks(parts.buckets, parts.state, markerRangeOf(parts)),
    Effect.map((pack) => pack && transactionsOf(pack))
  )

const transactionsOf = ({ stored, copy }: StoredPack): ReadPack => ({
  key: stored.key,
  transactions:
    typeof copy === "string" ? copy : transactionsInPack(copy.bytes, copy.summary.runs, stored.address.createdAtMs)
})
