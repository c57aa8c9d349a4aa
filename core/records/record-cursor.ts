/**
 * Iterates over the records of a batch without copying or allocating [pure]. This is the only parser of records.
 *
 * Call `open` on a batch, and then `next` until it returns false. The fields describe the current record. `bytes` is
 * the batch's own buffer, or a buffer with the decompressed records. Every length and count is validated before it is
 * used, and an invalid one throws RecordError. The caller must have checked the CRC.
 *
 *     record: length varint · attributes i8 · timestampDelta varlong · offsetDelta varint · key · value · headers
 *     key, value: length varint (below 0: null) · bytes        headers: count varint · (key · value) each
 */
import { type Int64, int64Of } from "#core/model/int64.ts"
import { limits } from "#core/model/limits.ts"
import * as batchHeader from "./batch-header.ts"
import { decompress, decompressToScratch } from "./compression.ts"
import { RecordError } from "./record-error.ts"

interface RecordHeader {
  readonly key: string
  /** A view into the cursor's `bytes`. */
  readonly value: Buffer | null
}

const NO_BYTES = Buffer.alloc(0)
const TWO_TO_28 = 2 ** 28
const TWO_TO_56 = 2 ** 56

export class RecordCursor {
  /** The buffer that the start and end indexes below refer to. */
  bytes: Buffer = NO_BYTES
  offset = -1
  offsetDelta = -1
  /**
   * The current record's timestamp. With LogAppendTime it is the batch's maxTimestamp, as in Kafka. It is rounded
   * beyond 2^53 (see `exactTimestamp`).
   */
  timestamp = -1
  attributes = 0
  /** The half-open range of the key, or -1 if the key is null. */
  keyStart = -1
  keyEnd = -1
  /** The half-open range of the value, or -1 if the value is null. */
  valueStart = -1
  valueEnd = -1
  headerCount = 0
  /** The number of records in the batch. */
  recordCount = 0

  #recordsRead = 0
  #at = 0
  #end = 0
  #baseOffset = 0
  #baseTimestamp = 0
  #headersAt = 0
  #timestampDeltaAt = 0
  /** The buffer that has the batch's header, and the header's index in it. */
  #batch: Buffer = NO_BYTES
  #batchAt = 0
  /** The batch's LogAppendTime timestamp, or NaN if the records have their own timestamps. */
  #appendTimestamp = Number.NaN
  readonly #decompress: typeof decompress

  /**
   * With `"scratch"`, the cursor reuses its memory, but the next decompression on this thread overwrites `bytes`. The
   * caller must then finish with each batch synchronously, and copy what it keeps.
   */
  constructor(memory: "own" | "scratch" = "own") {
    this.#decompress = memory === "own" ? decompress : decompressToScratch
  }

  /**
   * With `timestamps: "own"`, the cursor reports the records' own timestamps even if the batch has LogAppendTime.
   * Throws RecordError if the header is invalid or the records cannot be decompressed within `uncompressedBytesMax`.
   */
  open(
    bytes: Buffer,
    at = 0,
    options: { readonly uncompressedBytesMax?: number; readonly timestamps?: "own" | "batch" } = {}
  ): void {
    const end = at + batchHeader.checkedBatchBytes(bytes, at)
    const codec = batchHeader.codec(bytes, at)
    this.recordCount = batchHeader.recordCount(bytes, at)
    if (this.recordCount < 0) throw new RecordError("malformed", `batch states ${this.recordCount} records`)
    this.#recordsRead = 0
    this.#batch = bytes
    this.#batchAt = at
    this.#baseOffset = batchHeader.baseOffset(bytes, at)
    this.#baseTimestamp = batchHeader.baseTimestamp(bytes, at)
    const takesAppendTime = options.timestamps !== "own" && batchHeader.timestampType(bytes, at) === "append"
    this.#appendTimestamp = takesAppendTime ? batchHeader.maxTimestamp(bytes, at) : Number.NaN
    this.#at = at + batchHeader.BATCH_HEADER_BYTES
    this.#end = end
    this.bytes = bytes
    // A batch that compaction has emptied may have a codec, but nothing to decompress.
    if (codec !== 0 && this.recordCount > 0) {
      const bytesMax = options.uncompressedBytesMax ?? limits.batchBytesUncompressedMax
      this.bytes = this.#decompress(codec, bytes.subarray(this.#at, end), bytesMax)
      this.#at = 0
      this.#end = this.bytes.length
    }
  }

  /** The index in `bytes` at which the current record ends and the next one starts. */
  get endIndex(): number {
    return this.#at
  }

  /** The index in `bytes` after the current record's offset delta, where its key, value and headers start. */
  get contentIndex(): number {
    let at = this.#timestampDeltaAt
    for (let varints = 0; varints < 2; at++) if (this.bytes[at]! < 0x80) varints++
    return at
  }

  /** Advances to the next record, and returns false after the last one. Throws RecordError if a record is invalid. */
  next(): boolean {
    if (this.#recordsRead === this.recordCount) return false
    const length = this.#readVarint(this.#end)
    const start = this.#at
    if (length < 0 || length > this.#end - start) {
      throw new RecordError("truncated", `${this.#where()} states ${length} bytes, ${this.#end - start} are left`)
    }
    const end = start + length
    if (length === 0) throw this.#endsEarly()
    const bytes = this.bytes
    this.attributes = bytes[this.#at++]!
    this.#timestampDeltaAt = this.#at
    const timestampDelta = this.#readVarlong(end)
    // NaN is the only number that differs from itself.
    const isAppendTime = this.#appendTimestamp === this.#appendTimestamp
    this.timestamp = isAppendTime ? this.#appendTimestamp : this.#baseTimestamp + timestampDelta
    this.offsetDelta = this.#readVarint(end)
    this.offset = this.#baseOffset + this.offsetDelta
    const keyLength = this.#readVarint(end)
    this.keyStart = keyLength < 0 ? -1 : this.#at
    this.#skip(keyLength, end)
    this.keyEnd = keyLength < 0 ? -1 : this.#at
    const valueLength = this.#readVarint(end)
    this.valueStart = valueLength < 0 ? -1 : this.#at
    this.#skip(valueLength, end)
    this.valueEnd = valueLength < 0 ? -1 : this.#at
    this.headerCount = this.#readVarint(end)
    this.#headersAt = this.#at
    if (this.headerCount !== 0) this.#skipHeaders(end)
    if (this.#at !== end) {
      throw new RecordError("malformed", `${this.#where()} states ${length} bytes but has ${this.#at - start}`)
    }
    this.#recordsRead += 1
    if (this.#recordsRead === this.recordCount && this.#at !== this.#end) {
      throw new RecordError("malformed", `${this.#end - this.#at} bytes are left after the batch's last record`)
    }
    return true
  }

  /** The current record's timestamp in all 64 bits, for producers that send nanoseconds instead of milliseconds. */
  exactTimestamp(): Int64 {
    const { timestampMsMax } = limits
    if (Math.abs(this.timestamp) <= timestampMsMax && Math.abs(this.#baseTimestamp) <= timestampMsMax)
      return this.timestamp
    const headerField = (field: number): bigint => this.#batch.readBigInt64BE(this.#batchAt + field)
    if (!Number.isNaN(this.#appendTimestamp)) return int64Of(headerField(batchHeader.AT_MAX_TIMESTAMP))
    const delta = exactVarlong(this.bytes, this.#timestampDeltaAt)
    return int64Of(BigInt.asIntN(64, headerField(batchHeader.AT_BASE_TIMESTAMP) + delta))
  }

  /** Releases the batch's bytes, which an idle cursor would keep in memory. */
  release(): void {
    this.bytes = NO_BYTES
    this.#batch = NO_BYTES
    this.recordCount = 0
    this.#recordsRead = 0
  }

  /** Returns the key as a view into `bytes`, or null. */
  key(): Buffer | null {
    return this.keyStart < 0 ? null : this.bytes.subarray(this.keyStart, this.keyEnd)
  }

  /** Returns the value as a view into `bytes`, or null. */
  value(): Buffer | null {
    return this.valueStart < 0 ? null : this.bytes.subarray(this.valueStart, this.valueEnd)
  }

  /** Parses the headers on each call. Their values are views into `bytes`. */
  headers(): Array<RecordHeader> {
    const found: Array<RecordHeader> = []
    const resumeAt = this.#at
    this.#at = this.#headersAt
    for (let index = 0; index < this.headerCount; index++) {
      const keyLength = this.#readVarint(resumeAt)
      const key = this.bytes.toString("utf8", this.#at, this.#at + keyLength)
      this.#at += keyLength
      const valueLength = this.#readVarint(resumeAt)
      const value = valueLength < 0 ? null : this.bytes.subarray(this.#at, this.#at + valueLength)
      this.#at += Math.max(valueLength, 0)
      found.push({ key, value })
    }
    this.#at = resumeAt
    return found
  }

  #skipHeaders(end: number): void {
    // A header has at least two bytes, so a wrong count ends the loop soon.
    if (this.headerCount < 0 || this.headerCount > end - this.#at) {
      throw new RecordError("malformed", `${this.#where()} states ${this.headerCount} headers`)
    }
    for (let index = 0; index < this.headerCount; index++) {
      const keyLength = this.#readVarint(end)
      if (keyLength < 0) throw new RecordError("malformed", `${this.#where()} has a header without a key`)
      this.#skip(keyLength, end)
      this.#skip(this.#readVarint(end), end)
    }
  }

  #skip(length: number, end: number): void {
    if (length <= 0) return
    if (length > end - this.#at) throw this.#endsEarly()
    this.#at += length
  }

  /** Reads a 32-bit zigzag varint. As in Kafka, excess bits are dropped and a sixth byte is rejected. */
  #readVarint(end: number): number {
    const bytes = this.bytes
    let at = this.#at
    let raw = 0
    for (let shift = 0; shift < 35; shift += 7) {
      if (at >= end) throw this.#endsEarly()
      const byte = bytes[at++]!
      raw |= (byte & 0x7f) << shift
      if (byte < 0x80) {
        this.#at = at
        return (raw >>> 1) ^ -(raw & 1)
      }
    }
    throw new RecordError("malformed", `${this.#where()} has a varint of more than 5 bytes`)
  }

  /** Reads a 64-bit zigzag varint, exact up to 2^53. Excess bits are dropped and an eleventh byte is rejected. */
  #readVarlong(end: number): number {
    const bytes = this.bytes
    let at = this.#at
    let low = 0
    let middle = 0
    let high = 0
    for (let index = 0; index < 10; index++) {
      if (at >= end) throw this.#endsEarly()
      const byte = bytes[at++]!
      if (index < 4) low |= (byte & 0x7f) << (7 * index)
      else if (index < 8) middle |= (byte & 0x7f) << (7 * (index - 4))
      else high |= (byte & 0x7f) << (7 * (index - 8))
      if (byte < 0x80) {
        this.#at = at
        if (index < 4) return (low >>> 1) ^ -(low & 1)
        const half = ((high & 0xff) * TWO_TO_56 + middle * TWO_TO_28 + (low - (low & 1))) / 2
        return (low & 1) === 0 ? half : -half - 1
      }
    }
    throw new RecordError("malformed", `${this.#where()} has a varlong of more than 10 bytes`)
  }

  #endsEarly(): RecordError {
    return new RecordError("truncated", `${this.#where()} ends before its fields do`)
  }

  #where(): string {
    return `record ${this.#recordsRead} of ${this.recordCount}`
  }
}

/** Decodes a zigzag varlong whose bounds the cursor has already checked. */
const exactVarlong = (bytes: Buffer, start: number): bigint => {
  let raw = 0n
  for (let at = start, shift = 0n; ; at++, shift += 7n) {
    raw |= BigInt(bytes[at]! & 0x7f) << shift
    if (bytes[at]! < 0x80) return (BigInt.asUintN(64, raw) >> 1n) ^ -(raw & 1n)
  }
}
