/**
 * Decides which records an acquisition locks, and whether a settlement still holds its locks [pure].
 *
 * Invariants:
 * - An offset has at most one lock, and only the holder of that lock finishes a record.
 * - A lock that expires here leaves the delivery count unchanged. Only its agent knows whether it has delivered the
 *   records, and an agent that is alive releases them before then.
 */
import { shareGroupConfigOf } from "#core/config/share-config.ts"
import { EFFECT_BYTES_MAX, stringBytesMax, VARINT_BYTES_MAX } from "#core/log/format/checks.ts"
import {
  type Acquisition,
  type SettledRange,
  type Settlement,
  type SettlementResult,
  type WantedShare
} from "./format.ts"
import { emitShareEffect, type ShareContext } from "./group-rules.ts"
import { shareLogLimits } from "./limits.ts"
import { offsetCountOf, splitRanges } from "./offset-ranges.ts"
import {
  availableOf,
  deletedRangesOf,
  isLocked,
  lockedBy,
  type PendingRange,
  type SharePartition,
  type ShareUpdate,
  UNLOCKED,
  updated
} from "./share-partition.ts"

export const settle = (context: ShareContext, settlement: Settlement): SettlementResult => {
  const share = context.overlay.hasPartition(settlement) ? context.overlay.shares.partition(settlement) : undefined
  if (share === undefined) return "lock-lost"
  const lost = findLostRanges(share, settlement.ranges)
  if (lost.values().some(({ outcome }) => outcome === "finished" || outcome === "renewed")) return "lock-lost"
  const ranges = settlement.ranges.filter((range) => !lost.has(range))
  if (ranges.length === 0) return "settled"
  const lockedUntilMs = context.databaseMs + settlement.lockMs
  const isStored = update(context, share, {
    endOffset: Math.max(share.endOffset, ranges.at(-1)!.nextOffset),
    turns: share.turns,
    finished: ranges
      .filter((range) => !staysPending(range))
      .map(({ baseOffset, nextOffset }) => ({ baseOffset, nextOffset })),
    changed: ranges.filter(staysPending).map(({ outcome, baseOffset, nextOffset, deliveryCount, lockId }) => ({
      baseOffset,
      nextOffset,
      deliveryCount,
      ...(outcome === "renewed" ? { lockId, lockedUntilMs } : UNLOCKED)
    }))
  })
  return isStored ? "settled" : "full"
}

const staysPending = ({ outcome }: SettledRange): boolean => outcome === "renewed" || outcome === "released"

/** Finished offsets do not count, so a repeated settlement succeeds. A range beyond the end is from before a reset. */
const findLostRanges = (share: SharePartition, ranges: ReadonlyArray<SettledRange>): ReadonlySet<SettledRange> => {
  const lost = new Set(
    ranges.filter((range) => (range.outcome === "skipped" ? range.baseOffset : range.nextOffset) > share.endOffset)
  )
  for (const [{ lockId }, range] of splitRanges(share.pending, ranges))
    if (range !== undefined && range.outcome !== "skipped" && range.lockId !== lockId) lost.add(range)
  return lost
}

export const acquire = (context: ShareContext, acquisition: Acquisition): void => {
  const { overlay, databaseMs } = context
  const { groupId, lockId, lockMs, pendingMax, partitions } = acquisition
  const shareOf = (wanted: WantedShare) => overlay.shares.partition({ groupId, ...wanted })
  if (partitions.some((wanted) => lockedBy(shareOf(wanted), lockId).length > 0)) return
  const { lockMsMax } = shareGroupConfigOf(overlay.applied, groupId)
  const taken: Array<PendingRange> = []
  for (const wanted of partitions) {
    const share = shareOf(wanted)
    const stored = overlay.topic(wanted.topicId)?.partition(wanted.partition)
    if (share === undefined || stored === undefined || isComplete(acquisition, taken)) continue
    const { logStartOffset } = stored
    const readableOffset = Math.min(wanted.readableOffset, stored.nextOffset)
    const ranges = takeRanges(
      acquisition,
      taken,
      availableOf(share, { logStartOffset, readableOffset, pendingMax, lockMsMax, databaseMs })
    )
    // A region that has lost the race for the records gets a turn, unless it already has one.
    if (ranges.length === 0 && share.turns.includes(acquisition.region)) continue
    const waiting = share.turns.slice(wanted.hasYielded && ranges.length > 0 ? 1 : 0)
    update(context, share, {
      endOffset: Math.max(share.endOffset, logStartOffset, ranges.at(-1)?.nextOffset ?? 0),
      turns: [...waiting.filter((each) => each !== acquisition.region), acquisition.region].slice(
        -shareLogLimits.turnsMax
      ),
      finished: deletedRangesOf(share, logStartOffset),
      changed: ranges.map((range) => ({ ...range, lockId, lockedUntilMs: databaseMs + lockMs }))
    })
  }
}

/** Adds ranges to `taken`, and returns them. */
const takeRanges = (
  acquisition: Acquisition,
  taken: Array<PendingRange>,
  available: ReadonlyArray<PendingRange>
): ReadonlyArray<PendingRange> => {
  const from = taken.length
  for (const range of available) {
    const isAlone = isLastAttempt(acquisition, range)
    if (isComplete(acquisition, taken) || (isAlone && taken.length > 0)) break
    const count = isAlone ? 1 : acquisition.recordsMax - offsetCountOf(taken)
    taken.push({ ...range, nextOffset: Math.min(range.nextOffset, range.baseOffset + count) })
  }
  return taken.slice(from)
}

/** As in Kafka, such a record is delivered alone, so that a record that crashes its worker takes no others with it. */
const isLastAttempt = ({ deliveryLimit }: Acquisition, { deliveryCount }: PendingRange): boolean =>
  deliveryLimit > 2 && deliveryCount + 1 >= deliveryLimit

const isComplete = (acquisition: Acquisition, taken: ReadonlyArray<PendingRange>): boolean =>
  taken.length >= shareLogLimits.lockRangesMax ||
  offsetCountOf(taken) >= acquisition.recordsMax ||
  (taken.length > 0 && isLastAttempt(acquisition, taken[0]!))

/** Returns false, and changes nothing, if the update would exceed the limit on ranges. */
const update = (context: ShareContext, share: SharePartition, change: ShareUpdate): boolean => {
  const { groupId, topicId, partition, pending } = share
  if (context.overlay.shares.usage.ranges >= shareLogLimits.rangesMax) {
    const { lockMsMax } = shareGroupConfigOf(context.overlay.applied, groupId)
    // An acquisition may have to split a range before anything can be finished.
    const isIdle = pending.every((range) => !isLocked(range, context.databaseMs, lockMsMax))
    const allowed = Math.max(pending.length + Number(isIdle), shareLogLimits.rangesAssured)
    if (updated(share, change).pending.length > allowed) return false
  }
  emitShareEffect(context, { kind: "share-updated", groupId, topicId, partition, ...change })
  return true
}

const RANGE_BYTES_MAX = 5 * VARINT_BYTES_MAX
/** A region's name has at most 64 ASCII characters. */
const REGION_BYTES_MAX = 65

const updateBytesMax = (groupId: string): number =>
  EFFECT_BYTES_MAX + stringBytesMax(groupId) + shareLogLimits.turnsMax * REGION_BYTES_MAX

export const settlementBytesMax = ({ groupId, ranges }: Settlement): number =>
  updateBytesMax(groupId) + ranges.length * RANGE_BYTES_MAX

export const acquisitionBytesMax = ({ groupId, partitions }: Acquisition): number =>
  partitions.length * updateBytesMax(groupId) + shareLogLimits.lockRangesMax * RANGE_BYTES_MAX
