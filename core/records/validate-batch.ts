/**
 * Validates a produced batch in the same order as Kafka, and with its error codes [pure].
 * test/goldens/records/broker-verdicts.json has the responses of a real broker.
 *
 * An accepted batch keeps the client's own bytes, except in the cases where Kafka rewrites them too. A topic with its
 * own compression.type gets a recompressed copy. Records beyond `recompressedBytesMax` keep their codec, which
 * consumers can read too. The caller must correct a wrong maxTimestamp or timestamp type (`setTimestamps`).
 *
 * These checks are stricter than Kafka's, because stored batches must stay readable and countable:
 * - Offset deltas must be 0, 1, 2 … Kafka accepts any deltas in an uncompressed batch, and returns
 *   UNKNOWN_SERVER_ERROR for wrong deltas in a compressed batch.
 * - The lengths inside compressed records must add up. Kafka does not read them, and its consumers then fail.
 * - Timestamps and producer ids must be integers below 2^53, and a producer's epoch must be at least 0. Kafka accepts
 *   the epoch -1.
 * - A batch without a producer id must not have the epoch that marks a carried batch (carried-batch.ts).
 * - The uncompressed size must be at most `uncompressedBytesMax`. The error is MESSAGE_TOO_LARGE, after which the Java
 *   client splits the batch.
 *
 * A topic may opt out of the checks of records (`isHeaderTrusted`). The checks of the size, CRC and header always apply.
 */
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "./batch-header.ts"
import { CARRIED_EPOCH, isCarriedBatch } from "./carried-batch.ts"
import { CODEC_BY_NAME, CODEC_NONE, CODEC_ZSTD, type CodecName, isKnownCodec } from "./codec-id.ts"
import { compress } from "./compression.ts"
import { recordLimits } from "./limits.ts"
import { RecordCursor } from "./record-cursor.ts"
import { RecordError, type RecordErrorReason } from "./record-error.ts"

export interface BatchRules {
  /** The version of the Produce request. */
  readonly apiVersion: number
  /** `max.message.bytes`. */
  readonly maxBytes: number
  /** Whether `cleanup.policy` contains compact, in which case every record needs a key. */
  readonly isCompacted: boolean
  readonly timestampType: batchHeader.TimestampType
  readonly timestampBeforeMaxMs: number
  readonly timestampAfterMaxMs: number
  /**
   * The earliest and latest current time among the available clocks. A timestamp is valid if it is valid for any of the
   * clocks.
   */
  readonly nowMsLeast: number
  readonly nowMsMost: number
  /** True if `meridian.record.validation.enable` is false. See `acceptByHeader`. */
  readonly isHeaderTrusted?: boolean
  readonly compressionType: "producer" | CodecName
  /** The level for recompression with gzip or zstd. */
  readonly compressionLevel?: number | undefined
  readonly uncompressedBytesMax: number
  /** The largest uncompressed size of a batch that is recompressed. Recompression is the slowest step. */
  readonly recompressedBytesMax: number
}

export interface BatchAccepted {
  readonly ok: true
  readonly offsetCount: number
  /** -1 if no record has a timestamp. In a LogAppendTime topic, the commit time replaces it. */
  readonly maxTimestampMs: number
  /** -1 if the producer is not idempotent. The epoch and sequence are then -1 too. */
  readonly producerId: number
  readonly producerEpoch: number
  readonly baseSequence: number
  readonly isTransactional: boolean
  readonly uncompressedBytes: number
  /** A view of the client's bytes, or a recompressed copy. */
  readonly batch: Buffer
  readonly isRecompressed: boolean
}

interface RecordRefusal {
  /** The index of the record in its batch. */
  readonly batchIndex: number
  readonly message: string
}

export interface BatchRefused {
  readonly ok: false
  readonly errorCode: number
  readonly message: string
  /** The invalid records in order, at most `recordLimits.recordErrorsMax`. */
  readonly recordErrors: ReadonlyArray<RecordRefusal>
  /** An upper limit on the number of bytes that were decompressed. */
  readonly uncompressedBytes: number
  /** True if the batch was rejected because it is too large after recompression. */
  readonly isRecompressed: boolean
}

type BatchCheck = BatchAccepted | BatchRefused

/** The size of Kafka's smallest record in any format. Kafka first checks batchLength against it. */
const LEGACY_RECORD_BYTES_MIN = 14
const BYTES_UP_TO_MAGIC = 17
const NO_TIMESTAMP = -1
const TIMESTAMP_REFUSED = "one or more records have an invalid timestamp"

/** Validates a partition's records. It never modifies them, and no input makes it throw. */
export const validateProduced = (records: Buffer | null, rules: BatchRules): BatchCheck => {
  if (records === null || records.length === 0) return invalid("there is no record batch")
  try {
    const batch = onlyBatch(records, rules)
    if (!Buffer.isBuffer(batch)) return batch
    return (
      checkEnvelope(batch, rules) ?? checkHeader(batch) ?? acceptByHeader(batch, rules) ?? checkRecords(batch, rules)
    )
  } catch (cause) {
    if (!(cause instanceof RecordError)) throw cause
    const refusal = refused(ERROR_CODES[cause.reason], cause.message)
    // These errors come from decompression, which may have used the whole limit.
    const isDecompressing = cause.reason === "too-large" || cause.reason === "corrupt-compression"
    return isDecompressing ? { ...refusal, uncompressedBytes: rules.uncompressedBytesMax } : refusal
  } finally {
    cursor.release()
  }
}

/** All calls share this cursor, because they are synchronous. */
const cursor = new RecordCursor("scratch")

/**
 * Returns the only batch, and rejects the records if a second complete one follows. As in Kafka, a truncated remainder
 * is ignored.
 */
const onlyBatch = (records: Buffer, rules: BatchRules): Buffer | BatchRefused => {
  const length = batchBytesAt(records, 0)
  if (typeof length !== "number") return length
  if (length === 0) return invalid("the record batch is truncated")
  if (batchHeader.magic(records, 0) !== batchHeader.MAGIC_V2) {
    return invalid("only record batches of magic 2 are supported")
  }
  // The minimum batchLength guarantees that the attributes are present, but not the whole header. `checkEnvelope`
  // checks for the whole header.
  if (rules.apiVersion < 7 && batchHeader.codec(records, 0) === CODEC_ZSTD) {
    return refused(errorCodes.UNSUPPORTED_COMPRESSION_TYPE, "zstd needs produce version 7 or newer")
  }
  const following = batchBytesAt(records, length)
  if (typeof following !== "number") return following
  if (following > 0) return invalid("a request must have exactly one record batch per partition")
  return length === records.length ? records : records.subarray(0, length)
}

/** Returns the total size of the batch, or 0 if it is truncated or missing. */
const batchBytesAt = (records: Buffer, at: number): number | BatchRefused => {
  const rest = records.length - at
  if (rest < batchHeader.BATCH_LENGTH_OVERHEAD_BYTES) return 0
  const length = records.readInt32BE(at + batchHeader.AT_BATCH_LENGTH)
  if (length < LEGACY_RECORD_BYTES_MIN) {
    return corrupt(`batch length ${length} is below the minimum of ${LEGACY_RECORD_BYTES_MIN}`)
  }
  if (rest < BYTES_UP_TO_MAGIC) return 0
  const magic = batchHeader.magic(records, at)
  if (magic < 0 || magic > batchHeader.MAGIC_V2) return corrupt(`invalid magic ${magic} of a record batch`)
  const totalBytes = length + batchHeader.BATCH_LENGTH_OVERHEAD_BYTES
  return totalBytes > rest ? 0 : totalBytes
}

const checkEnvelope = (batch: Buffer, rules: BatchRules): BatchRefused | undefined => {
  const baseOffset = batchHeader.baseOffset(batch, 0)
  if (baseOffset !== 0) return invalid(`baseOffset must be 0, is ${baseOffset}`)
  if (batch.length > rules.maxBytes) return tooLarge(batch.length, rules)
  if (batch.length < batchHeader.BATCH_HEADER_BYTES) {
    return corrupt(`the record batch has ${batch.length} bytes, less than its header`)
  }
  const stated = batchHeader.crc(batch, 0)
  const computed = batchHeader.computeCrc(batch, 0)
  if (stated !== computed) return corrupt(`the record batch states crc ${stated}, its bytes have ${computed}`)
  const codec = batchHeader.codec(batch, 0)
  if (!isKnownCodec(codec)) return refused(errorCodes.UNKNOWN_SERVER_ERROR, `unknown compression type ${codec}`)
  return undefined
}

const checkHeader = (batch: Buffer): BatchRefused | undefined => {
  const offsetCount = batchHeader.offsetCount(batch, 0)
  const recordCount = batchHeader.recordCount(batch, 0)
  if (offsetCount <= 0 || recordCount <= 0 || offsetCount !== recordCount) {
    return invalid(
      `the record batch states ${recordCount} records but ${offsetCount} offsets: they must be equal and above 0`
    )
  }
  if (batchHeader.isControl(batch, 0)) return invalid("clients must not write control records")
  if (isCarriedBatch(batch, 0)) {
    return invalid(`epoch ${CARRIED_EPOCH} is reserved in a batch without a producer id: use -1`)
  }
  return checkProducerFields(batch, 0)
}

/** A salvage skips a segment with a batch that fails this check, so the check must never get stricter. */
export const checkProducerFields = (batch: Buffer, at: number): BatchRefused | undefined => {
  const producerId = batchHeader.producerId(batch, at)
  if (producerId < 0) return undefined
  const baseSequence = batchHeader.baseSequence(batch, at)
  if (baseSequence < 0) return invalid(`producer ${producerId} needs a base sequence >= 0, has ${baseSequence}`)
  // The largest safe integer is too large for the log, which stores the id plus one.
  if (producerId >= Number.MAX_SAFE_INTEGER) return invalid(`producer id ${producerId} was not issued by this cluster`)
  const producerEpoch = batchHeader.producerEpoch(batch, at)
  if (producerEpoch < 0) {
    return refused(errorCodes.INVALID_PRODUCER_EPOCH, `producer ${producerId} has epoch ${producerEpoch}, below 0`)
  }
  return undefined
}

/**
 * Accepts a batch without reading its records, if the topic allows that. Returns undefined if the topic needs the
 * records or the header is unusual, so that `checkRecords` corrects or rejects the batch as in any other topic.
 */
const acceptByHeader = (batch: Buffer, rules: BatchRules): BatchCheck | undefined => {
  if (rules.isHeaderTrusted !== true || rules.isCompacted || hasOtherCodec(batch, rules)) return undefined
  // Without this limit, each tiny batch could claim 2^31 offsets, and a producer could use up a partition's offsets.
  if (batchHeader.recordCount(batch, 0) > batch.length) return undefined
  const firstMs = batchHeader.baseTimestamp(batch, 0)
  const maxMs = batchHeader.maxTimestamp(batch, 0)
  // Some clients leave maxTimestamp at -1 or 0. Retention and lookups by time need the real value.
  const isSet = batchHeader.timestampType(batch, 0) === "create" && maxMs > 0 && maxMs >= firstMs
  const isInRange = isTimestampInRange(firstMs, rules) && isTimestampInRange(maxMs, rules)
  return isSet && isInRange ? accepted(batch, maxMs, rules) : undefined
}

const checkRecords = (batch: Buffer, rules: BatchRules): BatchCheck => {
  const isAppendTimeWrong = isAppendTimeRefused(batch, rules)
  const errors: Array<RecordRefusal> = []
  let errorCount = 0
  let isTimestampRefused = false
  let maxTimestampMs = NO_TIMESTAMP
  let index = 0
  // Validate the records' own timestamps, which consumers see once the LogAppendTime flag is cleared.
  cursor.open(batch, 0, { uncompressedBytesMax: rules.uncompressedBytesMax, timestamps: "own" })
  while (cursor.next()) {
    if (cursor.offsetDelta !== index) {
      return invalid(`record ${index} has offset delta ${cursor.offsetDelta}`)
    }
    const isKeyMissing = rules.isCompacted && cursor.keyStart < 0
    if (isKeyMissing || isAppendTimeWrong || !isTimestampInRange(cursor.timestamp, rules)) {
      errorCount += 1
      isTimestampRefused ||= !isKeyMissing
      if (errors.length < recordLimits.recordErrorsMax) {
        errors.push({ batchIndex: index, message: recordMessage(isKeyMissing, isAppendTimeWrong, rules) })
      }
    }
    if (cursor.timestamp > maxTimestampMs) maxTimestampMs = cursor.timestamp
    index += 1
  }
  if (errorCount > 0) {
    return isTimestampRefused
      ? refused(errorCodes.INVALID_TIMESTAMP, TIMESTAMP_REFUSED, errors)
      : refused(errorCodes.INVALID_RECORD, `${errorCount} records are refused: ${errors[0]!.message}`, errors)
  }
  return accepted(batch, maxTimestampMs, rules)
}

/**
 * Kafka accepts a batch with the LogAppendTime flag only in a CreateTime topic, and only if its maxTimestamp is valid.
 * It then clears the flag.
 */
const isAppendTimeRefused = (batch: Buffer, rules: BatchRules): boolean => {
  if (batchHeader.timestampType(batch, 0) === "create") return false
  const maxTimestampMs = batchHeader.maxTimestamp(batch, 0)
  return (
    rules.timestampType === "append" || maxTimestampMs === NO_TIMESTAMP || !isTimestampInRange(maxTimestampMs, rules)
  )
}

/** Whether a timestamp is within the topic's allowed range. The range does not apply to LogAppendTime topics. */
const isTimestampInRange = (timestampMs: number, rules: BatchRules): boolean => {
  if (!Number.isSafeInteger(timestampMs)) return false
  if (rules.timestampType === "append" || timestampMs === NO_TIMESTAMP) return true
  return (
    rules.nowMsLeast - timestampMs <= rules.timestampBeforeMaxMs &&
    timestampMs - rules.nowMsMost <= rules.timestampAfterMaxMs
  )
}

const recordMessage = (isKeyMissing: boolean, isAppendTimeWrong: boolean, rules: BatchRules): string => {
  if (isKeyMissing) return "a compacted topic does not accept a record without a key"
  if (isAppendTimeWrong) return "a producer must not set the timestamp type LogAppendTime"
  if (!Number.isSafeInteger(cursor.timestamp)) return `timestamp ${cursor.timestamp} is beyond 2^53 ms`
  const first = rules.nowMsLeast - rules.timestampBeforeMaxMs
  const last = rules.nowMsMost + rules.timestampAfterMaxMs
  return `timestamp ${cursor.timestamp} is out of range, it must be within [${first}, ${last}]`
}

const accepted = (batch: Buffer, maxTimestampMs: number, rules: BatchRules): BatchCheck => {
  const kept = recompressed(batch, rules)
  const isRecompressed = kept !== batch
  if (kept.length > rules.maxBytes) return { ...tooLarge(kept.length, rules), isRecompressed }
  const producerId = Math.max(batchHeader.producerId(batch, 0), -1)
  const isIdempotent = producerId >= 0
  return {
    ok: true,
    offsetCount: batchHeader.recordCount(batch, 0),
    maxTimestampMs,
    producerId,
    producerEpoch: isIdempotent ? batchHeader.producerEpoch(batch, 0) : -1,
    baseSequence: isIdempotent ? batchHeader.baseSequence(batch, 0) : -1,
    isTransactional: batchHeader.isTransactional(batch, 0),
    uncompressedBytes: cursor.bytes.length,
    batch: kept,
    isRecompressed
  }
}

/** Whether the topic's `compression.type` requires another codec than the batch has. */
const hasOtherCodec = (batch: Buffer, { compressionType }: BatchRules): boolean =>
  compressionType !== "producer" && CODEC_BY_NAME[compressionType] !== batchHeader.codec(batch, 0)

/** Returns the batch itself, or a copy in the topic's codec. It reuses the records that the cursor has decompressed. */
const recompressed = (batch: Buffer, rules: BatchRules): Buffer => {
  if (rules.compressionType === "producer") return batch
  const from = batchHeader.codec(batch, 0)
  const to = CODEC_BY_NAME[rules.compressionType]
  if (from === to) return batch
  const plain = from === CODEC_NONE ? batch.subarray(batchHeader.BATCH_HEADER_BYTES) : cursor.bytes
  if (plain.length > rules.recompressedBytesMax) return batch
  const records = compress(to, plain, rules.compressionLevel)
  const copy = copyChunks([batch.subarray(0, batchHeader.BATCH_HEADER_BYTES), records])
  const attributes = batchHeader.attributes(batch, 0)
  copy.writeInt16BE((attributes & ~batchHeader.CODEC_MASK) | to, batchHeader.AT_ATTRIBUTES)
  copy.writeInt32BE(copy.length - batchHeader.BATCH_LENGTH_OVERHEAD_BYTES, batchHeader.AT_BATCH_LENGTH)
  batchHeader.writeCrc(copy, 0)
  return copy
}

const ERROR_CODES: Readonly<Record<RecordErrorReason, number>> = {
  "too-large": errorCodes.MESSAGE_TOO_LARGE,
  "unsupported-codec": errorCodes.UNSUPPORTED_COMPRESSION_TYPE,
  // Kafka returns the same code. CORRUPT_MESSAGE would make clients resend the same bytes forever.
  "corrupt-compression": errorCodes.UNKNOWN_SERVER_ERROR,
  checksum: errorCodes.CORRUPT_MESSAGE,
  malformed: errorCodes.INVALID_RECORD,
  truncated: errorCodes.INVALID_RECORD
}

const invalid = (message: string): BatchRefused => refused(errorCodes.INVALID_RECORD, message)
const corrupt = (message: string): BatchRefused => refused(errorCodes.CORRUPT_MESSAGE, message)

const tooLarge = (batchLength: number, rules: BatchRules): BatchRefused =>
  refused(
    errorCodes.MESSAGE_TOO_LARGE,
    `the record batch has ${batchLength} bytes, max.message.bytes is ${rules.maxBytes}`
  )

const refused = (
  errorCode: number,
  message: string,
  recordErrors: ReadonlyArray<RecordRefusal> = []
): BatchRefused => ({
  ok: false,
  errorCode,
  message,
  recordErrors,
  uncompressedBytes: cursor.bytes.length,
  isRecompressed: false
})
