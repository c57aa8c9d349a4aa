/**
 * Builds one batch from records of other batches [pure]. The records get consecutive offsets, and keep their keys,
 * values, headers and timestamps byte for byte.
 */
import { KiB } from "#core/model/byte-units.ts"
import { type Int64 } from "#core/model/int64.ts"
import * as batchHeader from "./batch-header.ts"
import { compress } from "./compression.ts"
import { type RecordCursor } from "./record-cursor.ts"
import { type ProducerFields } from "./stamp-batch.ts"
import { writeVarlong } from "./build-batch.ts"

/** The maximum size of a record's length, attributes, timestamp delta and offset delta. */
const PREFIX_BYTES_MAX = 5 + 1 + 10 + 5

export class BatchJoiner {
  #records = Buffer.allocUnsafe(16 * KiB)
  readonly #deltas = Buffer.allocUnsafe(PREFIX_BYTES_MAX)
  #length = 0
  #count = 0
  #baseTimestamp: Int64 = -1
  #maxTimestamp: Int64 = -1

  get recordCount(): number {
    return this.#count
  }

  /** Returns an upper bound for the uncompressed size that the batch would have with the cursor's current record. */
  bytesWith(cursor: RecordCursor): number {
    return batchHeader.BATCH_HEADER_BYTES + this.#length + PREFIX_BYTES_MAX + cursor.endIndex - cursor.contentIndex
  }

  /** Copies the cursor's current record. */
  add(cursor: RecordCursor): void {
    const timestamp = cursor.exactTimestamp()
    if (this.#count === 0) this.#baseTimestamp = this.#maxTimestamp = timestamp
    else if (timestamp > this.#maxTimestamp) this.#maxTimestamp = timestamp
    const { contentIndex, endIndex } = cursor
    this.#makeRoom(PREFIX_BYTES_MAX + endIndex - contentIndex)
    const [records, deltas] = [this.#records, this.#deltas]
    deltas[0] = cursor.attributes
    const deltasEnd = writeVarint(deltas, writeDifference(deltas, 1, timestamp, this.#baseTimestamp), this.#count++)
    let at = writeVarint(records, this.#length, deltasEnd + endIndex - contentIndex)
    for (let index = 0; index < deltasEnd; index++) records[at++] = deltas[index]!
    this.#length = at + cursor.bytes.copy(records, at, contentIndex, endIndex)
  }

  /** Returns the batch, which must have a record, and starts a new one. */
  finish(codec: number, { producerId, producerEpoch, baseSequence }: ProducerFields): Buffer {
    const records = compress(codec, this.#records.subarray(0, this.#length))
    const batch = Buffer.allocUnsafe(batchHeader.BATCH_HEADER_BYTES + records.length)
    records.copy(batch, batchHeader.BATCH_HEADER_BYTES)
    batchHeader.writeInt64(batch, 0, batchHeader.AT_BASE_OFFSET)
    batch.writeInt32BE(batch.length - batchHeader.BATCH_LENGTH_OVERHEAD_BYTES, batchHeader.AT_BATCH_LENGTH)
    batch.writeInt32BE(-1, batchHeader.AT_LEADER_EPOCH)
    batch.writeInt8(batchHeader.MAGIC_V2, batchHeader.AT_MAGIC)
    batch.writeInt16BE(codec, batchHeader.AT_ATTRIBUTES)
    batch.writeInt32BE(this.#count - 1, batchHeader.AT_LAST_OFFSET_DELTA)
    batch.writeBigInt64BE(BigInt(this.#baseTimestamp), batchHeader.AT_BASE_TIMESTAMP)
    batch.writeBigInt64BE(BigInt(this.#maxTimestamp), batchHeader.AT_MAX_TIMESTAMP)
    batchHeader.writeInt64(batch, producerId, batchHeader.AT_PRODUCER_ID)
    batch.writeInt16BE(producerEpoch, batchHeader.AT_PRODUCER_EPOCH)
    batch.writeInt32BE(baseSequence, batchHeader.AT_BASE_SEQUENCE)
    batch.writeInt32BE(this.#count, batchHeader.AT_RECORD_COUNT)
    batchHeader.writeCrc(batch, 0)
    this.clear()
    return batch
  }

  /** Discards the records that have been added. */
  clear(): void {
    this.#length = 0
    this.#count = 0
  }

  #makeRoom(bytes: number): void {
    if (this.#length + bytes <= this.#records.length) return
    const larger = Buffer.allocUnsafe(Math.max(2 * this.#records.length, this.#length + bytes))
    this.#records.copy(larger, 0, 0, this.#length)
    this.#records = larger
  }
}

const SMALL = 2 ** 30

/** Writes a zigzag varint whose magnitude is below `SMALL`, and returns the index after it. */
const writeVarint = (bytes: Buffer, from: number, value: number): number => {
  let [at, rest] = [from, (value << 1) ^ (value >> 31)]
  for (; rest >= 0x80; rest >>>= 7) bytes[at++] = rest | 0x80
  bytes[at] = rest
  return at + 1
}

/** Writes the difference of two timestamps as a zigzag varlong. */
const writeDifference = (bytes: Buffer, from: number, timestamp: Int64, base: Int64): number => {
  if (typeof timestamp === "number" && typeof base === "number" && Math.abs(timestamp - base) < SMALL) {
    return writeVarint(bytes, from, timestamp - base)
  }
  return writeVarlong(bytes, BigInt(timestamp) - BigInt(base), from)
}
