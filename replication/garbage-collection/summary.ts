/**
 * A summary holds the extents (extents.ts) of one group of partitions [pure]. It shows two things without a read of
 * any index page: which pages may refer to the segments of a time range, and which time ranges have lost references
 * since the summary was made.
 *
 * Invariant: every reference from the group's partitions to a segment within the summary's coverage is at an offset
 * whose extent includes the segment's creation time. This stays true however old the summary becomes, because such a
 * segment never gets a reference at another offset.
 *
 *     summary    version u8 = 1 · group · group count · seq · indexed seq · pending from ms · [partition]
 *                · crc u32 (big-endian, CRC-32C of all preceding bytes)
 *     partition  topic id (16 bytes) · partition · [extent]
 *     extent     generation · base offset - previous next offset · offset count
 *                · first period - previous first period (signed) · period count · weight
 *
 * `[x]` is a count followed by that many x. Numbers without a size are varints (entry-bytes.ts). Periods are those of
 * segment lists.
 */
import { type EntryReader, EntryWriter, openSealed } from "#core/log/format/entry-bytes.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { seedOf } from "#core/model/rendezvous.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Extent } from "./extents.ts"
import { gcLimits } from "./limits.ts"
import { type OffsetRange } from "./page-walk.ts"
import { ALL_TIME, type TimeRange } from "./time-range.ts"

const SUMMARY_VERSION = 1
const PARTITION_BYTES_MIN = 18
const EXTENT_BYTES_MIN = 6

/** The segments about which a scan of the index can decide. A segment must satisfy both conditions. */
export interface Coverage {
  /** The segment's list must cover log entries up to this seq at most. Later entries may not have had pages yet. */
  readonly indexedSeq: number
  /** The segment must be older than this time. Newer segments may have had references that were not in pages yet. */
  readonly pendingFromMs: number
}

export interface SummaryHeader extends Coverage {
  readonly group: number
  /** The seq of the log state when the scan ended. */
  readonly seq: number
}

export interface StoredSummary extends SummaryHeader {
  readonly bytes: Uint8Array
}

export interface PartitionExtents {
  readonly topicId: Uuid
  readonly partition: number
  readonly extents: ReadonlyArray<Extent>
}

/** Returns the stored partitions of each group. The assignment is part of the stored format. */
export const groupPartitions = (state: LogState): ReadonlyArray<ReadonlyArray<PartitionState>> => {
  const groups = Array.from({ length: gcLimits.gcGroups }, (): Array<PartitionState> => [])
  for (const { topicId, partitions } of state.storedTopics()) {
    const first = seedOf(topicId)
    for (const each of partitions) {
      groups[(first + Math.floor(each.partition / gcLimits.gcAdjacentPartitions)) % groups.length]!.push(each)
    }
  }
  return groups
}

export const encodeSummary = (header: SummaryHeader, partitions: ReadonlyArray<PartitionExtents>): StoredSummary => {
  const { group, seq, indexedSeq, pendingFromMs } = header
  const periodMs = limits.segmentListPeriodMs
  const writer = new EntryWriter()
  writer.u8(SUMMARY_VERSION)
  for (const field of [group, gcLimits.gcGroups, seq, indexedSeq, pendingFromMs, partitions.length])
    writer.varint(field)
  for (const { topicId, partition, extents } of partitions) {
    writer.uuid(topicId)
    writer.varint(partition)
    writer.varint(extents.length)
    let previous: Extent | undefined
    for (const extent of extents) {
      writer.varint(extent.generation)
      writer.varint(extent.baseOffset - (previous?.nextOffset ?? 0))
      writer.varint(extent.nextOffset - extent.baseOffset)
      writer.signed((extent.fromMs - (previous?.fromMs ?? 0)) / periodMs)
      writer.varint((extent.beforeMs - extent.fromMs) / periodMs)
      writer.varint(extent.weight)
      previous = extent
    }
  }
  const bytes = writer.sealed()
  return { ...header, bytes }
}

/** Checks a summary and reads its header. Throws EntryError if the summary is damaged or has another format. */
export const openSummary = (bytes: Uint8Array): StoredSummary => ({ ...openBody(bytes).header, bytes })

const openBody = (bytes: Uint8Array): { readonly header: SummaryHeader; readonly reader: EntryReader } => {
  const reader = openSealed(bytes, "index summary", [SUMMARY_VERSION])
  const group = reader.varint("group")
  if (reader.varint("group count") !== gcLimits.gcGroups) reader.fail("it belongs to another division into groups")
  const seq = reader.varint("seq")
  const indexedSeq = reader.varint("indexed seq")
  return { header: { group, seq, indexedSeq, pendingFromMs: reader.varint("pending from ms") }, reader }
}

/** Returns the summary's extents that overlap the time range. */
export const decodeSummary = ({ bytes }: StoredSummary, within = ALL_TIME): ReadonlyArray<PartitionExtents> => {
  const { reader } = openBody(bytes)
  const partitions = reader.list("partitions", PARTITION_BYTES_MIN, () => ({
    topicId: reader.uuid("topic id"),
    partition: reader.varint("partition"),
    extents: readExtents(reader, within)
  }))
  reader.finish()
  return partitions
}

const readExtents = (reader: EntryReader, within: TimeRange): ReadonlyArray<Extent> => {
  const periodMs = limits.segmentListPeriodMs
  const extents: Array<Extent> = []
  let nextOffset = 0
  let fromMs = 0
  for (let left = reader.count("extents", EXTENT_BYTES_MIN); left > 0; left -= 1) {
    const generation = reader.varint("generation")
    const baseOffset = nextOffset + reader.varint("base offset")
    nextOffset = baseOffset + reader.varint("offset count")
    fromMs += reader.signed("first period") * periodMs
    const beforeMs = fromMs + reader.varint("period count") * periodMs
    const weight = reader.varint("weight")
    if (fromMs < within.beforeMs && beforeMs > within.fromMs) {
      extents.push({ generation, baseOffset, nextOffset, fromMs, beforeMs, weight })
    }
  }
  return extents
}

/**
 * Returns the offset ranges that may refer to segments of the time range. The extents' generations are ignored, because
 * a join may have moved the references to a higher generation since the summary was made.
 */
export const offsetRangesIn = (
  state: LogState,
  summary: StoredSummary,
  created: TimeRange
): ReadonlyArray<OffsetRange> => {
  const ranges: Array<OffsetRange> = []
  for (const { topicId, partition: index, extents } of decodeSummary(summary, created)) {
    const partition = state.storedTopicById(topicId)?.partitions[index]
    if (partition === undefined) continue
    for (const { baseOffset, nextOffset } of extents) {
      const last = ranges.at(-1)
      const continuesLast = last?.partition === partition && last.nextOffset === baseOffset
      ranges.push({ partition, baseOffset: continuesLast ? ranges.pop()!.baseOffset : baseOffset, nextOffset })
    }
  }
  return ranges
}
