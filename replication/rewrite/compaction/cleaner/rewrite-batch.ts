/**
 * Builds a batch from a subset of another batch's records [pure].
 *
 * Invariants:
 * - The batch header keeps its first and last offset, producer, epoch, sequence and flags. Records keep their offset,
 *   timestamp, key, value and headers. Only `trimmedBatch` changes the first offset, and it adjusts the sequence to
 *   match.
 * - The same arguments produce the same bytes on every agent. Meridian's own encoders therefore compress the records.
 * - A batch keeps its codec, because its consumers may know no other. If the codec saves nothing, it is uncompressed.
 */
import { copyInto } from "#core/model/memory/copy-bytes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { CODEC_GZIP, CODEC_LZ4, CODEC_NONE, CODEC_SNAPPY, CODEC_ZSTD } from "#core/records/codec-id.ts"
import { encodeGzip } from "#core/records/gzip-encoder.ts"
import { encodeSnappy } from "#core/records/snappy-encoder.ts"
import { encodeZstd } from "#core/records/zstd-encoder.ts"
import { encodeLz4Frame } from "#core/records/lz4-encoder.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { RecordError } from "#core/records/record-error.ts"
import { writeVarlong } from "#core/records/build-batch.ts"

const ENCODERS: Readonly<Record<number, (plain: Buffer) => Buffer>> = {
  [CODEC_GZIP]: encodeGzip,
  [CODEC_SNAPPY]: encodeSnappy,
  [CODEC_LZ4]: encodeLz4Frame,
  [CODEC_ZSTD]: encodeZstd
}

export interface KeptRecords {
  /** The batch's records, uncompressed. */
  readonly bytes: Buffer
  /** Half-open ranges of `bytes` that contain whole records, as a flat list: start, end, start, end, and so on. */
  readonly ranges: ReadonlyArray<number>
  readonly count: number
  readonly maxTimestampMs: number
}

/**
 * Builds the new batch. If `deleteHorizonMs` is given, it replaces the batch's base timestamp and marks when the
 * tombstones may be removed (KIP-534).
 */
export const rewriteBatch = (batch: Buffer, kept: KeptRecords, deleteHorizonMs: number | undefined): Buffer => {
  const plain =
    deleteHorizonMs === undefined
      ? joinRanges(kept)
      : shiftTimestamps(
          joinRanges(kept),
          kept.count,
          batch.readBigInt64BE(batchHeader.AT_BASE_TIMESTAMP) - BigInt(deleteHorizonMs)
        )
  const codec = batchHeader.codec(batch, 0)
  const frame = ENCODERS[codec]?.(plain) ?? plain
  const isCompressed = frame.length < plain.length
  const bytes = Buffer.concat([batch.subarray(0, batchHeader.BATCH_HEADER_BYTES), isCompressed ? frame : plain])
  let attributes = (batchHeader.attributes(batch, 0) & ~batchHeader.CODEC_MASK) | (isCompressed ? codec : CODEC_NONE)
  if (deleteHorizonMs !== undefined) {
    attributes |= batchHeader.DELETE_HORIZON_BIT
    batchHeader.writeInt64(bytes, deleteHorizonMs, batchHeader.AT_BASE_TIMESTAMP)
  }
  return seal(bytes, { attributes, count: kept.count, maxTimestampMs: kept.maxTimestampMs })
}

/**
 * Returns the batch header without records. The batch's max timestamp is replaced by `maxTimestampMs`, because a search
 * for the largest timestamp could otherwise stop at the empty batch.
 */
export const emptiedBatch = (batch: Buffer, maxTimestampMs: number): Buffer => {
  const bytes = Buffer.from(batch.subarray(0, batchHeader.BATCH_HEADER_BYTES))
  const attributes = batchHeader.attributes(batch, 0) & ~(batchHeader.CODEC_MASK | batchHeader.DELETE_HORIZON_BIT)
  batchHeader.writeInt64(bytes, -1, batchHeader.AT_BASE_TIMESTAMP)
  return seal(bytes, { attributes, count: 0, maxTimestampMs })
}

/**
 * Returns an empty batch that has the offsets of a transactional batch, but belongs to no producer. The transaction's
 * marker may be removed later, and a reader could then take a transactional header for an open transaction.
 */
export const detachedHeader = (batch: Buffer, maxTimestampMs: number): Buffer => {
  const bytes = Buffer.from(batch.subarray(0, batchHeader.BATCH_HEADER_BYTES))
  const attributes = batchHeader.attributes(batch, 0) & ~(batchHeader.TRANSACTIONAL_BIT | batchHeader.CONTROL_BIT)
  bytes.writeInt16BE(attributes, batchHeader.AT_ATTRIBUTES)
  // The producer id, epoch and sequence are all -1.
  bytes.fill(0xff, batchHeader.AT_PRODUCER_ID, batchHeader.AT_RECORD_COUNT)
  return emptiedBatch(bytes, maxTimestampMs)
}

/** Returns a transaction marker with the given delete horizon, or without a horizon if it is undefined. */
export const withMarkerHorizon = (marker: Buffer, deleteHorizonMs: number | undefined): Buffer => {
  const bytes = marker.subarray(batchHeader.BATCH_HEADER_BYTES)
  const maxTimestampMs = batchHeader.maxTimestamp(marker, 0)
  const kept = { bytes, ranges: [0, bytes.length], count: 1, maxTimestampMs }
  const rewritten = rewriteBatch(marker, kept, deleteHorizonMs ?? maxTimestampMs)
  if (deleteHorizonMs !== undefined) return rewritten
  return seal(rewritten, { ...kept, attributes: batchHeader.attributes(marker, 0) & ~batchHeader.DELETE_HORIZON_BIT })
}

/**
 * Returns the part of a batch from `offset` onwards. The offset must be within the batch. Throws RecordError if the
 * batch cannot be decoded.
 */
export const trimmedBatch = (batch: Buffer, offset: number): Buffer => {
  const skipped = offset - batchHeader.baseOffset(batch, 0)
  const records: Array<Buffer> = []
  let maxTimestampMs = -1
  const cursor = new RecordCursor()
  cursor.open(batch)
  for (let start = cursor.endIndex; cursor.next(); start = cursor.endIndex) {
    if (cursor.offset < offset) continue
    records.push(withOffsetDelta(cursor.bytes.subarray(start, cursor.endIndex), cursor.offset - offset))
    maxTimestampMs = Math.max(maxTimestampMs, cursor.timestamp)
  }
  const header = Buffer.from(batch.subarray(0, batchHeader.BATCH_HEADER_BYTES))
  batchHeader.writeInt64(header, offset, batchHeader.AT_BASE_OFFSET)
  header.writeInt32BE(batchHeader.lastOffsetDelta(batch, 0) - skipped, batchHeader.AT_LAST_OFFSET_DELTA)
  const sequence = batchHeader.baseSequence(batch, 0)
  if (sequence >= 0) header.writeInt32BE((sequence + skipped) % batchHeader.SEQUENCES, batchHeader.AT_BASE_SEQUENCE)
  if (records.length === 0) return emptiedBatch(header, -1)
  const bytes = Buffer.concat(records)
  return rewriteBatch(header, { bytes, ranges: [0, bytes.length], count: records.length, maxTimestampMs }, undefined)
}

/**
 * Returns the part of consecutive batches from `offset` onwards. A batch that contains the offset stays whole if it cannot
 * be decoded, which only a topic without record validation allows.
 */
export const batchesFrom = (batches: Buffer, offset: number): Buffer => {
  let at = 0
  while (at < batches.length && batchHeader.nextOffset(batches, at) <= offset) at += batchHeader.batchBytes(batches, at)
  if (at === batches.length || batchHeader.baseOffset(batches, at) >= offset) return batches.subarray(at)
  const end = at + batchHeader.batchBytes(batches, at)
  try {
    return Buffer.concat([trimmedBatch(batches.subarray(at, end), offset), batches.subarray(end)])
  } catch (error) {
    if (error instanceof RecordError) return batches.subarray(at)
    throw error
  }
}

const withOffsetDelta = (record: Buffer, offsetDelta: number): Buffer => {
  const attributesAt = varintEnd(record, 0)
  const deltaAt = varintEnd(record, attributesAt + 1)
  const rest = record.subarray(varintEnd(record, deltaAt))
  const body = Buffer.concat([record.subarray(attributesAt, deltaAt), encodeVarint(offsetDelta), rest])
  return Buffer.concat([encodeVarint(body.length), body])
}

const encodeVarint = (value: number): Buffer => {
  const bytes = Buffer.allocUnsafe(10)
  return bytes.subarray(0, writeVarlong(bytes, BigInt(value), 0))
}

const seal = (
  bytes: Buffer,
  header: { readonly attributes: number; readonly count: number; readonly maxTimestampMs: number }
): Buffer => {
  bytes.writeInt32BE(bytes.length - batchHeader.BATCH_LENGTH_OVERHEAD_BYTES, batchHeader.AT_BATCH_LENGTH)
  bytes.writeInt16BE(header.attributes, batchHeader.AT_ATTRIBUTES)
  bytes.writeInt32BE(header.count, batchHeader.AT_RECORD_COUNT)
  batchHeader.writeInt64(bytes, header.maxTimestampMs, batchHeader.AT_MAX_TIMESTAMP)
  batchHeader.writeCrc(bytes, 0)
  return bytes
}

const joinRanges = ({ bytes, ranges }: KeptRecords): Buffer => {
  let length = 0
  for (let index = 0; index < ranges.length; index += 2) length += ranges[index + 1]! - ranges[index]!
  const records = Buffer.allocUnsafe(length)
  for (let index = 0, at = 0; index < ranges.length; index += 2) {
    at = copyInto(records, at, bytes.subarray(ranges[index], ranges[index + 1]))
  }
  return records
}

/**
 * The most that one record grows when its timestamp delta changes. Both the delta and the record's length are varints,
 * which may then need more bytes.
 */
const RECORD_GROWTH_BYTES_MAX = 10

/**
 * Adds `shiftMs` to each record's timestamp delta. It uses 64-bit arithmetic, as clients do, so that every timestamp is
 * preserved.
 */
const shiftTimestamps = (records: Buffer, count: number, shiftMs: bigint): Buffer => {
  const bytes = Buffer.allocUnsafe(records.length + count * RECORD_GROWTH_BYTES_MAX)
  const delta = Buffer.allocUnsafe(10)
  let out = 0
  for (let at = 0; at < records.length;) {
    const attributesAt = varintEnd(records, at)
    const restAt = varintEnd(records, attributesAt + 1)
    const end = attributesAt + Number(readVarint(records, at, 32))
    const deltaBytes = writeVarlong(delta, readVarint(records, attributesAt + 1, 64) + shiftMs, 0)
    out = writeVarlong(bytes, BigInt(1 + deltaBytes + end - restAt), out)
    bytes[out++] = records[attributesAt]!
    out += delta.copy(bytes, out, 0, deltaBytes)
    out += records.copy(bytes, out, restAt, end)
    at = end
  }
  return bytes.subarray(0, out)
}

const varintEnd = (bytes: Buffer, start: number): number => {
  let at = start
  while (bytes[at]! >= 0x80) at++
  return at + 1
}

/** Reads a signed varint. It drops any bits beyond `bits`, as `RecordCursor` did when it validated these records. */
const readVarint = (bytes: Buffer, start: number, bits: 32 | 64): bigint => {
  let raw = 0n
  for (let at = varintEnd(bytes, start) - 1; at >= start; at--) raw = (raw << 7n) | BigInt(bytes[at]! & 0x7f)
  raw = BigInt.asUintN(bits, raw)
  return (raw >> 1n) ^ -(raw & 1n)
}
