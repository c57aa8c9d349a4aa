/**
 * Enforces the limits on the number and size of groups [pure]. Every agent holds all groups in memory, and they are
 * stored in checkpoints.
 *
 * Invariant: a group that has reached a limit can continue to work as long as it does not grow. It can commit new
 * offsets for partitions that already have a committed offset, shrink its records, and be deleted.
 */
import { limits } from "#core/model/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { bytesOfRecord, type GroupChanged, type GroupLogs } from "./group-log.ts"
import { type OffsetToCommit } from "#core/log/format/partition.ts"

export const hasRoomForRecords = (
  groups: GroupLogs,
  { groupId, records, ends }: Pick<GroupChanged, "groupId" | "records" | "ends">
): boolean => {
  if (ends) return true
  const group = groups.get(groupId)
  let added = group === undefined ? groupId.length : 0
  for (const [key, value] of records) added += bytesOfRecord(key, value) - bytesOfRecord(key, group?.records.get(key))
  if (added <= 0) return true
  if (group === undefined && groups.count >= limits.groupsMax) return false
  return (
    (group?.recordBytes ?? 0) + added <= limits.groupRecordsBytesMax &&
    groups.bytes + added <= logLimits.groupLogsBytesMax
  )
}

export const hasRoomForOffsets = (
  groups: GroupLogs,
  offsetsMax: number,
  groupId: string,
  offsets: ReadonlyArray<OffsetToCommit>
): boolean => {
  const group = groups.get(groupId)
  if (group === undefined && groups.count >= limits.groupsMax) return false
  const size = group?.offsets.size ?? 0
  let bytes = group === undefined ? groupId.length : 0
  for (const { metadata } of offsets) bytes += metadata.length
  const hasRoomFor = (added: number, addedBytes: number): boolean =>
    (added <= 0 || (size + added <= logLimits.groupOffsetsMax && groups.offsetCount + added <= offsetsMax)) &&
    (addedBytes <= 0 || groups.bytes + addedBytes <= logLimits.groupLogsBytesMax)
  // This fast check almost always succeeds: there is room even if every offset is new.
  if (hasRoomFor(offsets.length, bytes)) return true
  let added = offsets.length
  for (const { topicId, partition } of offsets) {
    const known = group?.offsets.get(topicId, partition)
    if (known === undefined) continue
    added -= 1
    bytes -= known.metadata.length
  }
  return hasRoomFor(added, bytes)
}
