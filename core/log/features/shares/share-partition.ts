/**
 * The progress of one share group in one partition [pure]. Only the unfinished offsets are stored:
 *
 *     offset    0 ......... 40 ...... 45 ........ 90 ...... 120 ............
 *               finished    released  finished    locked    never acquired
 *                           ^ start offset                  ^ endOffset
 *
 * Here `pending` is 40-44 and 90-119. An offset is *finished* if it was accepted or rejected, has reached the delivery
 * limit, or has no record for the group.
 *
 * Invariant: no update makes a finished offset pending again. Only a reset of the start offset does that.
 */
import { type OffsetRange, type TopicPartition } from "#core/log/format/partition.ts"
import { shareLogLimits } from "./limits.ts"
import { areTouching, joinRanges, offsetCountOf, rangesOutside, splitRanges } from "./offset-ranges.ts"

export interface PendingRange extends OffsetRange {
  /** The deliveries that agents have reported. The delivery under the current lock is not among them. */
  readonly deliveryCount: number
  /** The random id of the acquisition that holds the records, or 0. */
  readonly lockId: number
  /** The database's time from which another acquisition may take the records. */
  readonly lockedUntilMs: number
}

export const UNLOCKED = { lockId: 0, lockedUntilMs: 0 }

/** A lock must not last until a clock that was set back has caught up. */
export const isLocked = ({ lockedUntilMs }: PendingRange, databaseMs: number, lockMsMax: number): boolean =>
  databaseMs < lockedUntilMs && lockedUntilMs <= databaseMs + lockMsMax + shareLogLimits.lockAheadMarginMs

export interface SharePlace extends TopicPartition {
  readonly groupId: string
}

export interface SharePartition extends SharePlace {
  readonly endOffset: number
  readonly pending: ReadonlyArray<PendingRange>
  /** The regions that compete for records. The first one has waited longest (core/groups/shares/share-queues.ts). */
  readonly turns: ReadonlyArray<string>
}

export interface ShareUpdate extends Pick<SharePartition, "endOffset" | "turns"> {
  readonly finished: ReadonlyArray<OffsetRange>
  /** The new state of those offsets in these ranges that are pending. */
  readonly changed: ReadonlyArray<PendingRange>
}

interface LogBounds {
  readonly logStartOffset: number
  readonly highWatermark: number
}

export const updated = (
  share: SharePartition,
  { endOffset, turns, finished, changed }: ShareUpdate
): SharePartition => {
  const parts = splitRanges(unfinishedOf(share, endOffset, finished), changed).map(([part, change]) =>
    change === undefined ? part : { ...change, baseOffset: part.baseOffset, nextOffset: part.nextOffset }
  )
  return { ...share, endOffset, turns, pending: joinRanges(parts, areAlike) }
}

/** Returns the pending ranges and the new offsets below `endOffset`, except for `excluded`. */
const unfinishedOf = (
  share: SharePartition,
  endOffset: number,
  excluded: ReadonlyArray<OffsetRange>
): ReadonlyArray<PendingRange> => rangesOutside([...share.pending, newRange(share.endOffset, endOffset)], excluded)

const newRange = (baseOffset: number, nextOffset: number): PendingRange => ({
  baseOffset,
  nextOffset,
  deliveryCount: 0,
  ...UNLOCKED
})

const areAlike = (left: PendingRange, right: PendingRange): boolean =>
  areTouching(left, right) &&
  left.deliveryCount === right.deliveryCount &&
  left.lockId === right.lockId &&
  left.lockedUntilMs === right.lockedUntilMs

/** The offsets that retention has deleted count as finished, although only the next acquisition stores that. */
export const deletedRangesOf = (share: SharePartition, logStartOffset: number): ReadonlyArray<OffsetRange> =>
  (share.pending[0]?.baseOffset ?? share.endOffset) < logStartOffset
    ? [{ baseOffset: 0, nextOffset: logStartOffset }]
    : []

/** Returns the lowest offset that is not finished. */
export const startOffsetOf = (share: SharePartition, { logStartOffset }: Pick<LogBounds, "logStartOffset">): number =>
  unfinishedOf(share, Infinity, deletedRangesOf(share, logStartOffset))[0]!.baseOffset

/** Returns the number of offsets that are not finished. */
export const lagOf = (share: SharePartition, { logStartOffset, highWatermark }: LogBounds): number =>
  offsetCountOf(unfinishedOf(share, highWatermark, deletedRangesOf(share, logStartOffset)))

interface Availability {
  readonly logStartOffset: number
  /** The high watermark, or the last stable offset. */
  readonly readableOffset: number
  /** New offsets are available only while fewer than this are pending. */
  readonly pendingMax: number
  readonly lockMsMax: number
  readonly databaseMs: number
}

/** Returns the ranges that an acquisition may lock. */
export const availableOf = (
  share: SharePartition,
  { logStartOffset, readableOffset, pendingMax, lockMsMax, databaseMs }: Availability
): ReadonlyArray<PendingRange> => {
  const pending = rangesOutside(share.pending, deletedRangesOf(share, logStartOffset))
  const baseOffset = Math.max(share.endOffset, logStartOffset)
  const unlocked = pending.filter((range) => !isLocked(range, databaseMs, lockMsMax))
  const added = newRange(baseOffset, baseOffset + pendingMax - offsetCountOf(pending))
  return rangesOutside([...unlocked, added], [{ baseOffset: readableOffset, nextOffset: Infinity }])
}

export const lockedBy = (share: SharePartition | undefined, lockId: number): ReadonlyArray<PendingRange> =>
  share?.pending.filter((range) => range.lockId === lockId) ?? []
