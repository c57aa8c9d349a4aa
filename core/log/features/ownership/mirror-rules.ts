/**
 * The sequencer's rules for commands from mirrors [pure]. A mirror may act on a stale log state, and several agents may
 * do the same work, so only the sequencer can enforce these rules.
 */
import { copiedAtSeqOf, copiedMarkOf } from "#core/model/copied-offset.ts"
import { decodeOwnership } from "#core/model/mirror-config.ts"
import { isSuspended, linkIn } from "#core/model/ownership.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type SharedOverlay } from "../feature.ts"
import { type Configure } from "../configs/format.ts"
import { feedProgressInEntry } from "../feeds/feed-progress.ts"
import { type OffsetToCommit } from "#core/log/format/partition.ts"
import { type RunSummary } from "#core/segment/run-summary.ts"

/** Returns the reason for rejecting the run, or undefined if it may be appended at `nextOffset`. */
export const mirrorRefusal = (
  overlay: SharedOverlay,
  { topicId, copied, batches }: RunSummary,
  nextOffset: number
): "mirrored" | "held" | "notNext" | undefined => {
  const isMirrored = overlay.isMirrored(topicId)
  if (copied === undefined && !isMirrored) return undefined
  // After a rollback, the retry of a late batch may be forwarded to the source.
  if (copied === undefined) return wasRolledBack(overlay, topicId) ? "held" : "mirrored"
  if (!isMirrored || copied.expectedOffset !== nextOffset) return "notNext"
  if (overlay.ownershipOf(topicId).kind !== "sealed") return undefined
  const offsets = batches.reduce((sum, { offsetCount }) => sum + offsetCount, 0)
  const aborts = copied.transactions.filter(({ kind }) => kind === "aborted").length
  return aborts === offsets ? undefined : "notNext"
}

const wasRolledBack = (overlay: SharedOverlay, topicId: Uuid): boolean =>
  (linkIn(overlay.ownershipOf(topicId))?.term ?? 0) > 0

const isHeld = (overlay: SharedOverlay, { topicId }: { readonly topicId: Uuid }): boolean =>
  isSuspended(overlay.ownershipOf(topicId))

/**
 * Returns whether a rollback forbids this producer to write to the topic. A transaction that already includes a held
 * partition may write to all topics, because the rollback waits for it to end.
 */
export const isHeldByRollback = (
  overlay: SharedOverlay,
  place: { readonly topicId: Uuid },
  producerId: number
): boolean =>
  isHeld(overlay, place) &&
  overlay.transactions
    .ofProducer(producerId)
    ?.open?.partitions()
    .some((each) => isHeld(overlay, each)) !== true

/**
 * Returns whether a change of a topic's configs is a rollback that does not state the topic's current end offsets. Its
 * shifts would then be wrong, and the source would lack records.
 */
export const isOutdatedRollback = (overlay: SharedOverlay, { resource, after }: Configure): boolean => {
  const resumed = linkIn(decodeOwnership(new Map(after)))?.termStarts ?? []
  if (resumed.length === 0 || overlay.isMirrored(resource.name)) return false
  const topic = overlay.topic(resource.name)!
  if (resumed.length !== topic.partitionCount) return true
  return resumed.some((offset, index) => offset !== topic.partition(index)!.nextOffset)
}

/**
 * Returns the offsets of a mirror's commit that take effect (core/model/copied-offset.ts). After the topic is promoted,
 * no offset takes effect, unless the topic is fed back.
 *
 * A mirrored offset is replaced by an offset that was read from the source cluster later. An offset that is not marked
 * as mirrored can only move forward. A commit without `readAtSeq` comes from a promotion. Such a
 * commit can also only move an offset forward, and does not mark the offset as mirrored.
 *
 * If the topic is fed back or was rolled back, an offset that is not marked is on its way to the source, and the source's
 * offset never replaces it (replication/mirror/offsets/two-way-topics.ts).
 */
export const dueCopiedOffsets = (
  overlay: SharedOverlay,
  { groupId, readAtSeq }: { readonly groupId: string; readonly readAtSeq: number | undefined },
  offsets: ReadonlyArray<OffsetToCommit>
): ReadonlyArray<OffsetToCommit> => {
  const mark = copiedMarkOf(overlay.seq)
  return offsets.flatMap((copy) => {
    const { topicId, partition, offset } = copy
    const isFedBack = feedProgressInEntry(overlay, copy) !== undefined
    if (!overlay.isMirrored(topicId) && !(isFedBack && readAtSeq !== undefined)) return []
    const current = overlay.groups.get(groupId)?.offsets.get(topicId, partition)
    const currentOffset = current?.offset ?? -1
    if (readAtSeq === undefined) return offset >= currentOffset ? [copy] : []
    const marked = { ...copy, expiresAtMs: mark }
    if (current === undefined) return [marked]
    const copiedAtSeq = copiedAtSeqOf(current)
    if (copiedAtSeq !== undefined) return copiedAtSeq <= readAtSeq ? [marked] : []
    if (currentOffset >= 0 && (isFedBack || wasRolledBack(overlay, topicId))) return []
    // If the mirror's commit changes only the metadata, an offset that a client committed is not marked as mirrored.
    if (offset === currentOffset) return [copy]
    return offset > currentOffset ? [marked] : []
  })
}
