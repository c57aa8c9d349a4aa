/**
 * Encodes and decodes segment lists [pure]. A window is a range of log entries whose runs are flushed to index pages
 * together. A list contains the segments that one window refers to, for one bucket set and one period of creation time.
 *
 * Together, a shard's lists and the in-memory runs define which segments should exist. Repair, scrub and garbage
 * collection compare the buckets against them.
 *
 * Invariants: lists are split by time alone (`periodOf`), so every attempt to flush a window splits it in the same way.
 * Segments are in key order. A list that is truncated, damaged, from a newer version, or stored under the wrong key
 * throws EntryError and returns none of its segments.
 *
 *     list     version u8 = 1 · bucket set · period ms · through seq · count · segments
 *              · crc u32 (big-endian, CRC-32C of all preceding bytes)
 *     segment  created at ms - previous created at ms (for the first segment: - period ms)
 *              · segment id (16 bytes) · segment bytes
 *
 * Numbers without a size are varints. A string is its length followed by UTF-8 (entry-bytes.ts).
 */
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type SegmentList } from "#core/ports/metadata-store.ts"
import { EntryWriter, openSealed } from "./entry-bytes.ts"

const SEGMENT_LIST_VERSION = 1

/** The smallest encoded segment is a varint, an id and another varint. */
const SEGMENT_BYTES_MIN = 1 + 16 + 1

export interface ListedSegment {
  readonly segmentId: Uuid
  readonly createdAtMs: number
  readonly segmentBytes: number
}

export type SegmentListKey = Omit<SegmentList, "segmentCount" | "list">

/**
 * Returns the marker that is written when the first entries of a log are flushed. The marker shows that the segment
 * lists are complete from the start of the log. A log that an older version created has no marker, and may refer to
 * segments that are in no segment list.
 */
export const listsBegin = (shard: number): SegmentList =>
  encodeSegmentList({ shard, bucketSet: "", periodMs: 0, throughSeq: 1 }, [])

/** Returns the start of the period that contains this creation time. */
export const periodOf = (createdAtMs: number): number => createdAtMs - (createdAtMs % limits.segmentListPeriodMs)

/** The segments may be in any order, but must not contain duplicates. */
export const encodeSegmentList = (key: SegmentListKey, segments: Iterable<ListedSegment>): SegmentList => {
  const sorted = [...segments].sort(byKey)
  const writer = new EntryWriter()
  writer.u8(SEGMENT_LIST_VERSION)
  writer.string(key.bucketSet)
  writer.varint(key.periodMs)
  writer.varint(key.throughSeq)
  writer.varint(sorted.length)
  let beforeMs = key.periodMs
  for (const { createdAtMs, segmentId, segmentBytes } of sorted) {
    assert(periodOf(createdAtMs) === key.periodMs, "a list must contain only segments of its period")
    writer.varint(createdAtMs - beforeMs)
    writer.uuid(segmentId)
    writer.varint(segmentBytes)
    beforeMs = createdAtMs
  }
  const list = writer.sealed()
  return { ...key, segmentCount: sorted.length, list }
}

/** Returns the segments in key order. Throws EntryError if the list is invalid. */
export const decodeSegmentList = (row: SegmentList): ReadonlyArray<ListedSegment> => {
  const reader = openSealed(row.list, "segment list", [SEGMENT_LIST_VERSION])
  const key = `${reader.string("bucket set")} ${reader.varint("period")} ${reader.varint("through seq")}`
  if (key !== `${row.bucketSet} ${row.periodMs} ${row.throughSeq}`)
    reader.fail(`it is stored under the wrong key: it belongs to ${key}`)
  const segments: Array<ListedSegment> = []
  let createdAtMs = row.periodMs
  for (let left = reader.count("segments", SEGMENT_BYTES_MIN); left > 0; left -= 1) {
    createdAtMs += reader.varint("creation time")
    const segment = { createdAtMs, segmentId: reader.uuid("segment id"), segmentBytes: reader.varint("segment bytes") }
    const before = segments.at(-1)
    if (periodOf(createdAtMs) !== row.periodMs) reader.fail(`invalid segment creation time ${createdAtMs}`)
    if (before !== undefined && byKey(before, segment) >= 0) reader.fail("segments are not in the order of their keys")
    segments.push(segment)
  }
  reader.finish()
  if (segments.length !== row.segmentCount) reader.fail(`${segments.length} segments, not ${row.segmentCount}`)
  return segments
}

const byKey = (left: ListedSegment, right: ListedSegment): number =>
  left.createdAtMs - right.createdAtMs || compareIds(left.segmentId, right.segmentId)

const compareIds = (left: Uuid, right: Uuid): number => (left === right ? 0 : left < right ? -1 : 1)
