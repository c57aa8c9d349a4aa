/**
 * Writes the offset and leader epoch into a client's batch [pure]. The CRC does not cover these fields. For
 * LogAppendTime topics it also writes the append time and a new CRC. Nothing else in a stored batch is ever changed.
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
  changeHeader(bytes, at, () => {
    bytes.writeInt16BE(after, at + batchHeader.AT_ATTRIBUTES)
    batchHeader.writeInt64(bytes, maxTimestampMs, at + batchHeader.AT_MAX_TIMESTAMP)
  })
}

export interface ProducerFields {
  readonly producerId: number
  readonly producerEpoch: number
  readonly baseSequence: number
}

/** Sets the producer of a batch that is sent to another cluster. It derives the new CRC as `setTimestamps` does. */
export const setProducer = (bytes: Buffer, at: number, fields: ProducerFields): void =>
  changeHeader(bytes, at, () => {
    batchHeader.writeInt64(bytes, fields.producerId, at + batchHeader.AT_PRODUCER_ID)
    bytes.writeInt16BE(fields.producerEpoch, at + batchHeader.AT_PRODUCER_EPOCH)
    bytes.writeInt32BE(fields.baseSequence, at + batchHeader.AT_BASE_SEQUENCE)
  })

/**
 * Turns a stored batch into one that a producer outside a transaction may send. It clears what a broker has set, and
 * the mark of a transaction.
 */
export const unstampBatch = (bytes: Buffer, at: number): void => {
  stampBatch(bytes, at, { baseOffset: 0, leaderEpoch: -1 })
  const codec = batchHeader.codec(bytes, at)
  if (batchHeader.attributes(bytes, at) === codec) return
  changeHeader(bytes, at, () => bytes.writeInt16BE(codec, at + batchHeader.AT_ATTRIBUTES))
}

const changeHeader = (bytes: Buffer, at: number, change: () => void): void => {
  const changed = bytes.subarray(at + batchHeader.AT_ATTRIBUTES, at + batchHeader.AT_RECORD_COUNT)
  const crcBefore = crc32c(changed)
  change()
  // A CRC is linear, so the difference between the two headers carries over to the whole batch.
  const restBytes = batchHeader.batchBytes(bytes, at) - batchHeader.AT_RECORD_COUNT
  const crc = combineCrc32c(crcBefore ^ crc32c(changed), batchHeader.crc(bytes, at), restBytes)
  bytes.writeUInt32BE(crc, at + batchHeader.AT_CRC)
}
