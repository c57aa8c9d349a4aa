/**
 * Determines which committed offsets may depend on a transaction that an incomplete rebuild would abort.
 *
 * It aborts every transaction whose end is not archived. If the source had the transaction's offsets before that, the
 * group could skip input whose output is lost. A later commit covers the same input, so it has to wait too.
 *
 * Commits and markers are ordered by seq, because the database's clock can go back in a failover. The log state does not
 * store the seq of a commit, so an offset waits for all markers up to the seq at which this agent first read it.
 */
import { type Effect } from "effect"
import { type CommittedOffset } from "#core/log/features/groups/group-offsets.ts"
import { type GroupPartition, groupPartitionKeyOf } from "#core/log/features/offset-writes/offset-writes.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { mirrorLimits } from "../limits.ts"
import { type MirrorServices } from "../mirror-services.ts"
import { awaitConditionFor } from "../ownership/holds.ts"

export interface ReadOffset extends GroupPartition, Pick<CommittedOffset, "offset" | "committedAtMs"> {
  /** The seq of the log state from which the offset was read. The offset was committed in that entry or before it. */
  readonly readAtSeq: number
}

/** The first read of each group's current offsets on this agent. Without one, an offset only waits longer. */
const observations = new WeakMap<LogState, BoundedMap<string, Omit<ReadOffset, keyof GroupPartition>>>()

/** Records a read of the offset, and returns the lowest seq at which this agent has read the same commit. */
export const noteRead = (state: LogState, read: ReadOffset): number => {
  const firstReads = observations.getOrInsertComputed(
    state,
    () => new BoundedMap(mirrorLimits.mirrorComparedOffsetsMax)
  )
  const { offset, committedAtMs } = read
  const key = groupPartitionKeyOf(read)
  const first = firstReads.get(key)
  const isSame = first?.offset === offset && first.committedAtMs === committedAtMs
  const readAtSeq = isSame ? Math.min(first.readAtSeq, read.readAtSeq) : read.readAtSeq
  firstReads.set(key, { offset, committedAtMs, readAtSeq })
  return readAtSeq
}

/** Gives the archive time to get the markers that have been appended so far. */
export const awaitDurableMarkers = ({ log, archive }: Pick<MirrorServices, "log" | "archive">): Effect.Effect<void> => {
  const { seq } = log.state
  const { mirrorSettleMs, mirrorRequestMs } = mirrorLimits
  return awaitConditionFor(() => archive.settledSeq() >= seq, mirrorSettleMs + mirrorRequestMs)
}
