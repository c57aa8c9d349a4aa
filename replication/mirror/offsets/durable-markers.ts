/**
 * Determines which committed offsets may depend on a transaction that an incomplete rebuild would abort.
 *
 * A commit marker is normally archived by the time it is packed. If the source had the transaction's offsets before that,
 * the group could skip input whose output is lost. A later commit covers the same input, so it has to wait too.
 *
 * Commits and markers are ordered by seq, because the database's clock can go back in a failover. The log state does not
 * store the seq of a commit, so an offset waits for all markers up to the seq at which this agent first read it.
 */
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { type CommittedOffset } from "#core/log/features/groups/group-offsets.ts"
import { type HeldPack, unpackedMarkersOf } from "#core/log/features/inline/inline-runs.ts"
import { type GroupPartition, groupPartitionKeyOf } from "#core/log/features/offset-writes/offset-writes.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { assert } from "#core/model/assert.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { decodeFooter } from "#core/segment/segment-format.ts"
import { mirrorLimits } from "../limits.ts"
import { awaitCondition } from "../ownership/holds.ts"

export interface ReadOffset extends GroupPartition, Pick<CommittedOffset, "offset" | "committedAtMs"> {
  /** The seq of the log state from which the offset was read. The offset was committed in that entry or before it. */
  readonly readAtSeq: number
}

/** What an agent has observed in its log state. Without an observation, an offset only waits longer. */
interface Observed {
  durableSeq: number
  /** The first read of each group's current offsets. */
  readonly firstReads: BoundedMap<string, Omit<ReadOffset, keyof GroupPartition>>
}

const observations = new WeakMap<LogState, Observed>()

const observedIn = (state: LogState): Observed => {
  if (!observations.has(state))
    observations.set(state, { durableSeq: 0, firstReads: new BoundedMap(mirrorLimits.mirrorComparedOffsetsMax) })
  return observations.get(state)!
}

/** Returns a seq such that the buckets have all markers up to and including that entry. */
export const findDurableSeq = (state: LogState): number => {
  const observed = observedIn(state)
  // The runs of a deferred pack look packed, but no quorum of buckets has them. The pack does not record their seqs.
  if (!state.unpacked.deferred.values().some(hasMarkers))
    observed.durableSeq = unpackedMarkersOf(state).reduce((lowest, { seq }) => Math.min(lowest, seq - 1), state.seq)
  return observed.durableSeq
}

/** Records a read of the offset, and returns the lowest seq at which this agent has read the same commit. */
export const noteRead = (state: LogState, read: ReadOffset): number => {
  const { firstReads } = observedIn(state)
  const { offset, committedAtMs } = read
  const key = groupPartitionKeyOf(read)
  const first = firstReads.get(key)
  const isSame = first?.offset === offset && first.committedAtMs === committedAtMs
  const readAtSeq = isSame ? Math.min(first.readAtSeq, read.readAtSeq) : read.readAtSeq
  firstReads.set(key, { offset, committedAtMs, readAtSeq })
  return readAtSeq
}

const searchedPacks = new WeakMap<HeldPack, boolean>()

const hasMarkers = (pack: HeldPack): boolean => {
  if (!searchedPacks.has(pack)) searchedPacks.set(pack, searchForMarkers(Buffer.from(pack.bytes)))
  return searchedPacks.get(pack)!
}

const searchForMarkers = (pack: Buffer): boolean => {
  const footer = decodeFooter(pack, pack.length)
  assert(footer.kind === "index", "a deferred pack has no complete footer")
  return footer.index.runs.some(({ byteOffset, byteLength }) =>
    batchHeader.someBatch(pack.subarray(byteOffset, byteOffset + byteLength), batchHeader.isControl)
  )
}

/** Gives the packer time to write the markers that have been appended so far. */
export const awaitDurableMarkers = (state: LogState): Effect.Effect<void> => {
  const lastSeq = unpackedMarkersOf(state).reduce((last, { seq }) => Math.max(last, seq), 0)
  const packed = awaitCondition(() => state.unpacked.firstSeq > lastSeq)
  return Effect.asVoid(Effect.timeoutOption(packed, logLimits.packIntervalMs + mirrorLimits.mirrorRequestMs))
}
