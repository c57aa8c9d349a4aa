/**
 * Converts messages of formats 0 and 1 to format 2 batches with the same offsets, timestamps and codec, as Kafka does
 * [pure]. Brokers before Kafka 0.11 wrote these formats, as did later brokers for topics set to an old format.
 *
 *     offset i64 · size i32 · crc u32 (CRC-32 of the rest) · magic i8 · attributes i8 · timestamp i64 (format 1) · key · value
 *     key, value: length i32 (below 0: null) · bytes        attributes: bits 0-2 codec, 3 LogAppendTime (format 1)
 *
 * A compressed message wraps other messages in its value, and has the offset of the last one. Format 1 numbers the
 * inner messages from 0, with gaps after compaction. With LogAppendTime they all have the wrapper's timestamp. Each
 * wrapper becomes one batch, and consecutive uncompressed messages are combined into one batch.
 */
import zlib from "node:zlib"
import { limits } from "#core/model/limits.ts"
import * as batchHeader from "./batch-header.ts"
import { buildBatch, type NewRecord } from "./build-batch.ts"
import { CODEC_LZ4, CODEC_NONE } from "./codec-id.ts"
import { decompress } from "./compression.ts"
import { recordLimits } from "./limits.ts"
import { RecordError } from "./record-error.ts"

/**
 * The offset of the magic, which is the first byte that the CRC covers. A format 2 batch has its magic at the same
 * offset.
 */
const AT_MAGIC = 16
const AT_ATTRIBUTES = 17
const AT_TIMESTAMP = 18
/** The combined length of the `offset` and `size` fields. The value of `size` does not include them. */
const OVERHEAD_BYTES = 12
const HEADER_BYTES = [AT_ATTRIBUTES + 1, AT_TIMESTAMP + 8] as const
const NO_TIMESTAMP = -1
const OFFSET_DELTA_MAX = 0x7fffffff

interface Message {
  readonly offset: number
  readonly codec: number
  readonly timestampType: batchHeader.TimestampType
  readonly timestampMs: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  /** The index of the first byte after this message. */
  readonly end: number
}

interface Converted {
  readonly batch: Buffer
  /** The index of the first byte after the converted messages. */
  readonly end: number
  readonly uncompressedBytes: number
}

/**
 * Converts the messages that start at `at` into one batch. Returns undefined if the first message is truncated, and
 * throws RecordError if a message is damaged. The caller must have checked that the magic is present and below 2.
 */
export const convertOldMessages = (bytes: Buffer, at: number): Converted | undefined => {
  const first = readMessage(bytes, at)
  if (first === undefined) return undefined
  if (first.codec !== CODEC_NONE) {
    const inner = unpack(first, batchHeader.magic(bytes, at))
    return { batch: buildBatchFromMessages(first, inner), end: first.end, uncompressedBytes: inner.at(-1)!.end }
  }
  const messages = [first]
  let end = first.end
  while (end - at < recordLimits.convertedBatchBytes && isOld(bytes, end)) {
    const next = readMessage(bytes, end)
    if (next === undefined || next.codec !== CODEC_NONE || !fits(next, messages)) break
    messages.push(next)
    end = next.end
  }
  return { batch: buildBatchFromMessages(first, messages), end, uncompressedBytes: end - at }
}

/** Whether `next` can be appended to a batch that holds `messages`. */
const fits = (next: Message, messages: ReadonlyArray<Message>): boolean => {
  const [first, last] = [messages[0]!, messages.at(-1)!]
  return (
    next.offset > last.offset &&
    next.offset - first.offset <= OFFSET_DELTA_MAX &&
    Math.abs(next.timestampMs - first.timestampMs) <= limits.timestampMsMax &&
    next.timestampType === first.timestampType &&
    // All records of a LogAppendTime batch have the same timestamp.
    (next.timestampType === "create" || next.timestampMs === first.timestampMs)
  )
}

const isOld = (bytes: Buffer, at: number): boolean =>
  bytes.length - at > AT_MAGIC && batchHeader.magic(bytes, at) < batchHeader.MAGIC_V2

const readMessage = (bytes: Buffer, at: number): Message | undefined => {
  if (bytes.length - at <= AT_ATTRIBUTES) return undefined
  const offset = batchHeader.readInt64(bytes, at)
  const end = at + OVERHEAD_BYTES + bytes.readInt32BE(at + 8)
  if (end > bytes.length) return undefined
  const magic = batchHeader.magic(bytes, at)
  const headerBytes = HEADER_BYTES[magic]
  if (headerBytes === undefined) throw new RecordError("malformed", `message ${offset} has magic ${magic}`)
  const keyAt = at + headerBytes
  if (end < keyAt + 8) throw new RecordError("malformed", `message ${offset} is shorter than its header`)
  if (zlib.crc32(bytes.subarray(at + AT_MAGIC, end)) !== bytes.readUInt32BE(at + OVERHEAD_BYTES)) {
    throw new RecordError("checksum", `message ${offset} does not match its checksum`)
  }
  const attributes = bytes[at + AT_ATTRIBUTES]!
  const key = readSized(bytes, keyAt, end)
  const value = readSized(bytes, keyAt + 4 + (key?.length ?? 0), end)
  return {
    offset,
    codec: attributes & batchHeader.CODEC_MASK,
    timestampType: magic > 0 && (attributes & batchHeader.LOG_APPEND_TIME_BIT) !== 0 ? "append" : "create",
    timestampMs: magic > 0 ? batchHeader.readInt64(bytes, at + AT_TIMESTAMP) : NO_TIMESTAMP,
    key,
    value,
    end
  }
}

const readSized = (bytes: Buffer, at: number, end: number): Buffer | null => {
  const length = end - at < 4 ? Number.NaN : bytes.readInt32BE(at)
  if (length < 0) return null
  if (!(length <= end - at - 4)) throw new RecordError("truncated", "a message ends before its key or value does")
  return bytes.subarray(at + 4, at + 4 + length)
}

/** Returns the messages inside a compressed message, with absolute offsets. */
const unpack = (outer: Message, magic: number): ReadonlyArray<Message> => {
  const malformed = (why: string) => new RecordError("malformed", `compressed message ${outer.offset} ${why}`)
  if (outer.value === null) throw malformed("is empty")
  // Clients of format 0 wrote a wrong checksum into the header of LZ4 frames, and so did Kafka.
  const lz4Header = magic === 0 && outer.codec === CODEC_LZ4 ? "unchecked" : "checked"
  const plain = decompress(outer.codec, outer.value, limits.batchBytesUncompressedMax, lz4Header)
  const inner: Array<Message> = []
  for (let at = 0; at < plain.length;) {
    const message = readMessage(plain, at)
    if (message === undefined || message.codec !== CODEC_NONE) {
      throw malformed("contains something other than complete messages")
    }
    inner.push(message)
    at = message.end
  }
  const last = inner.at(-1)
  if (last === undefined) throw malformed("contains no messages")
  const base = magic === 0 ? 0 : outer.offset - last.offset
  const { timestampMs, timestampType } = outer
  const messages: Array<Message> = []
  for (const message of inner) {
    const own = timestampType === "append" ? { timestampMs, timestampType } : {}
    const placed = { ...message, ...own, offset: base + message.offset }
    if (messages.length > 0 && !fits(placed, messages)) {
      throw malformed("contains messages that do not fit into one batch")
    }
    messages.push(placed)
  }
  return messages
}

const buildBatchFromMessages = ({ codec, timestampType }: Message, messages: ReadonlyArray<Message>): Buffer => {
  const baseOffset = messages[0]!.offset
  const records = messages.map(({ offset, key, value, timestampMs }): NewRecord => {
    return { key, value, timestampMs, offsetDelta: offset - baseOffset }
  })
  return buildBatch({ records, codec, timestampType, baseOffset })
}
