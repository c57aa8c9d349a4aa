/**
 * Reads the 61-byte header of a Kafka RecordBatch v2 in place, without allocating an object per batch [pure].
 *
 * Accessors take the buffer and the offset of the batch's first byte. They require BATCH_HEADER_BYTES there, so
 * validate untrusted bytes with `walkBatches` first. Import this file as a namespace (`import * as batchHeader`),
 * because its functions are named after the fields.
 *
 *     off len field                          off len field
 *       0   8 baseOffset                      27   8 baseTimestamp
 *       8   4 batchLength (total - 12)        35   8 maxTimestamp
 *      12   4 partitionLeaderEpoch            43   8 producerId
 *      16   1 magic = 2                       51   2 producerEpoch
 *      17   4 crc, CRC-32C of 21..end         53   4 baseSequence
 *      21   2 attributes                      57   4 recordCount
 *      23   4 lastOffsetDelta                 61     records, as one block if compressed
 *
 * In attributes, bits 0-2 are the codec, 3 is LogAppendTime, 4 is transactional, 5 is control, and 6 means that
 * baseTimestamp is a delete horizon. The CRC does not cover baseOffset, batchLength, partitionLeaderEpoch and magic, so
 * a server may change them.
 */
import { crc32c } from "./crc32c.ts"
import { RecordError } from "./record-error.ts"

export const BATCH_HEADER_BYTES = 61
/** The size of baseOffset and batchLength, which batchLength does not include. */
export const BATCH_LENGTH_OVERHEAD_BYTES = 12
export const MAGIC_V2 = 2

export const AT_BASE_OFFSET = 0
export const AT_BATCH_LENGTH = 8
export const AT_LEADER_EPOCH = 12
export const AT_MAGIC = 16
export const AT_CRC = 17
/** The offset of the attributes, which are also the first bytes that the CRC covers. */
export const AT_ATTRIBUTES = 21
export const AT_LAST_OFFSET_DELTA = 23
export const AT_BASE_TIMESTAMP = 27
export const AT_MAX_TIMESTAMP = 35
export const AT_PRODUCER_ID = 43
export const AT_PRODUCER_EPOCH = 51
export const AT_BASE_SEQUENCE = 53
export const AT_RECORD_COUNT = 57

export const CODEC_MASK = 0x07
export const LOG_APPEND_TIME_BIT = 0x08
export const TRANSACTIONAL_BIT = 0x10
export const CONTROL_BIT = 0x20
export const DELETE_HORIZON_BIT = 0x40

/** The number of different sequence numbers. A producer's sequence wraps from 2^31 - 1 to 0. */
export const SEQUENCES = 2 ** 31

export type TimestampType = "create" | "append"

const TWO_TO_32 = 2 ** 32

/** Returns the total size of the batch, including its offset and length fields. */
export const batchBytes = (bytes: Buffer, at: number): number =>
  bytes.readInt32BE(at + AT_BATCH_LENGTH) + BATCH_LENGTH_OVERHEAD_BYTES

export const baseOffset = (bytes: Buffer, at: number): number => readInt64(bytes, at + AT_BASE_OFFSET)
export const leaderEpoch = (bytes: Buffer, at: number): number => bytes.readInt32BE(at + AT_LEADER_EPOCH)
export const magic = (bytes: Buffer, at: number): number => bytes.readInt8(at + AT_MAGIC)
export const crc = (bytes: Buffer, at: number): number => bytes.readUInt32BE(at + AT_CRC)
export const attributes = (bytes: Buffer, at: number): number => bytes.readInt16BE(at + AT_ATTRIBUTES)
export const codec = (bytes: Buffer, at: number): number => attributes(bytes, at) & CODEC_MASK
export const timestampType = (bytes: Buffer, at: number): TimestampType =>
  (attributes(bytes, at) & LOG_APPEND_TIME_BIT) === 0 ? "create" : "append"
export const isTransactional = (bytes: Buffer, at: number): boolean => (attributes(bytes, at) & TRANSACTIONAL_BIT) !== 0
/** Returns whether bytes that have not been validated start with the header of a transactional batch. */
export const startsWithTransactional = (bytes: Buffer | null): bytes is Buffer =>
  bytes !== null && bytes.length >= BATCH_HEADER_BYTES && magic(bytes, 0) === MAGIC_V2 && isTransactional(bytes, 0)
export const isControl = (bytes: Buffer, at: number): boolean => (attributes(bytes, at) & CONTROL_BIT) !== 0
export const lastOffsetDelta = (bytes: Buffer, at: number): number => bytes.readInt32BE(at + AT_LAST_OFFSET_DELTA)
export const baseTimestamp = (bytes: Buffer, at: number): number => readInt64(bytes, at + AT_BASE_TIMESTAMP)
export const maxTimestamp = (bytes: Buffer, at: number): number => readInt64(bytes, at + AT_MAX_TIMESTAMP)
export const producerId = (bytes: Buffer, at: number): number => readInt64(bytes, at + AT_PRODUCER_ID)
export const producerEpoch = (bytes: Buffer, at: number): number => bytes.readInt16BE(at + AT_PRODUCER_EPOCH)
export const baseSequence = (bytes: Buffer, at: number): number => bytes.readInt32BE(at + AT_BASE_SEQUENCE)
/** After compaction, a batch may have fewer records than offsets. */
export const recordCount = (bytes: Buffer, at: number): number => bytes.readInt32BE(at + AT_RECORD_COUNT)

/** Returns the number of offsets that the batch covers. */
export const offsetCount = (bytes: Buffer, at: number): number => lastOffsetDelta(bytes, at) + 1
export const lastOffset = (bytes: Buffer, at: number): number => baseOffset(bytes, at) + lastOffsetDelta(bytes, at)
/** Returns the offset after the batch. */
export const nextOffset = (bytes: Buffer, at: number): number => baseOffset(bytes, at) + lastOffsetDelta(bytes, at) + 1

/** Computes the CRC of the batch's bytes, which may differ from the one in its header. */
export const computeCrc = (bytes: Buffer, at: number): number =>
  crc32c(bytes.subarray(at + AT_ATTRIBUTES, at + batchBytes(bytes, at)))

export const writeCrc = (bytes: Buffer, at: number): void => {
  bytes.writeUInt32BE(computeCrc(bytes, at), at + AT_CRC)
}

/** A value beyond 2^53 is rounded to the nearest double. Check it with Number.isSafeInteger if that matters. */
export const readInt64 = (bytes: Buffer, at: number): number =>
  bytes.readInt32BE(at) * TWO_TO_32 + bytes.readUInt32BE(at + 4)

/**
 * Writes an int64. `readInt64` rounds the largest values up to 2^63, which does not fit into an int64, so 2^63 is
 * written as 2^63 - 1.
 */
export const writeInt64 = (bytes: Buffer, value: number, at: number): void => {
  const high = Math.min(Math.floor(value / TWO_TO_32), 0x7fffffff)
  bytes.writeInt32BE(high, at)
  bytes.writeUInt32BE(Math.min(value - high * TWO_TO_32, 0xffffffff), at + 4)
}

/**
 * Visits concatenated batches in order, until `visit` returns false. Throws RecordError unless each visited batch lies
 * inside the buffer and has a complete header with magic 2. The CRC is not checked.
 */
export const walkBatches = (bytes: Buffer, visit: (at: number, batchLength: number) => boolean | void): void => {
  let at = 0
  while (at < bytes.length) {
    const length = checkedBatchBytes(bytes, at)
    if (visit(at, length) === false) return
    at += length
  }
}

/** Returns a view of each batch. Like `walkBatches`, it checks their framing. */
export const splitBatches = (bytes: Buffer): ReadonlyArray<Buffer> => {
  const batches: Array<Buffer> = []
  walkBatches(bytes, (at, length) => void batches.push(bytes.subarray(at, at + length)))
  return batches
}

/** Returns whether any batch matches. Like `walkBatches`, it checks the framing of all of them. */
export const someBatch = (bytes: Buffer, matches: (bytes: Buffer, at: number) => boolean): boolean => {
  let isFound = false
  walkBatches(bytes, (at) => void (isFound ||= matches(bytes, at)))
  return isFound
}

/** Returns the total size of the batch, after checking that it lies inside the buffer and has magic 2. */
export const checkedBatchBytes = (bytes: Buffer, at: number): number => {
  const rest = bytes.length - at
  if (rest < BATCH_HEADER_BYTES) {
    throw new RecordError("truncated", `${rest} bytes at ${at} are too few for a batch header (${BATCH_HEADER_BYTES})`)
  }
  const found = magic(bytes, at)
  if (found !== MAGIC_V2) throw new RecordError("malformed", `batch at ${at} has magic ${found}, only 2 is supported`)
  const length = batchBytes(bytes, at)
  if (length < BATCH_HEADER_BYTES) {
    throw new RecordError("malformed", `batch at ${at} states ${length} bytes, less than its header`)
  }
  if (length > rest) throw new RecordError("truncated", `batch at ${at} states ${length} bytes, only ${rest} are left`)
  return length
}
