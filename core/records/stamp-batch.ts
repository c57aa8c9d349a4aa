/**
 * Writes the offset and leader epoch into a client's batch [pure]. The CRC does not cover these fields. For
 * LogAppendTime topics it also writes the append time and a new CRC. Nothing else in a validated batch is ever changed.
 *
 * The batch is changed in place, so copy a shared buffer first.
 */
import { assertCount } from "#core/model/assert.ts"
import * as batchHeader from "./batch-header.ts"
import { combineCrc32c } from "./crc32c-combine.ts"
import { crc32c } from "./crc32c.ts"

interface BatchStamp {
  readonly baseOffset: number
  readonly leaderEpoch: number
  /** For LogAppendTime topics: the timestamp of every record. */
  readonly appendTimeMs?: number
}

export const stampBatch = (bytes: Buffer, at: number, stamp: BatchStamp): void => {
  assertCount(stamp.baseOffset, "baseOffset")
  batchHeader.writeInt64(bytes, stamp.baseOffset, at + batchHeader.AT_BASE_OFFSET)
  bytes.writeInt32BE(stamp.leaderEpoch, at + batchHeader.AT_LEADER_EPOCH)
  if (stamp.appendTimeMs !== undefined) setTimestamps(bytes, at, "append", stamp.appendTimeMs)
}

/**
 * Sets the timestamp type and maxTimestamp. The new CRC is derived from the old one without reading the records, so a
 * corrupt batch stays recognizable.
 */
export const setTimestamps = (
  bytes: Buffer,
  at: number,
  timestampType: batchHeader.TimestampType,
  maxTimestampMs: number
): void => {
  const before = batchHeader.attributes(bytes, at)
  const bit = timestampType === "append" ? batchHeader.LOG_APPEND_TIME_BIT : 0
  const after = (before & ~batchHeader.LOG_APPEND_TIME_BIT) | bit
  if (after === before && batchHeader.maxTimestamp(bytes, at) === maxTimestampMs) return
  const changed = bytes.subarray(at + batchHeader.AT_ATTRIBUTES, at + batchHeader.AT_PRODUCER_ID)
  const crcBefore = crc32c(changed)
  bytes.writeInt16BE(after, at + batchHeader.AT_ATTRIBUTES)
  batchHeader.writeInt64(bytes, maxTimestampMs, at + batchHeader.AT_MAX_TIMESTAMP)
  // A CRC is linear, so the difference between the two headers carries over to the whole batch.
  const restBytes = batchHeader.batchBytes(bytes, at) - batchHeader.AT_PRODUCER_ID
  const crc = combineCrc32c(crcBefore ^ crc32c(changed), batchHeader.crc(bytes, at), restBytes)
  bytes.writeUInt32BE(crc, at + batchHeader.AT_CRC)
}
