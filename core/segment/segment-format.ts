/**
 * The format of segment objects [pure].
 *
 * A segment is an immutable object that holds the record batches of many partitions. The batches of one partition are
 * contiguous (a "run"), so one range GET reads a partition, and adjacent runs can be read together. The index follows
 * the data. One suffix GET of SEGMENT_TAIL_BYTES reads the trailer and almost always the whole footer.
 *
 *     header   8 bytes: magic "MSEG" · version u8 · 3 zero bytes
 *     data     the batches as the clients sent them. Runs are sorted by (topicId, partition) and contiguous.
 *              Within a run, batches are in arrival order.
 *     footer   64 bytes per run, in the order of the data:
 *                0  16  topicId
 *               16   4  partition i32
 *               20   1  timestampType: 0 create, 1 append
 *               21   3  zero
 *               24   8  byteOffset i64, from the start of the object
 *               32   8  byteLength i64
 *               40   8  offsetCount i64: the sum of lastOffsetDelta + 1 over the batches, plus gaps in a mirrored run
 *               48   8  maxTimestampMs i64: the largest of the batches, or -1 if none has a timestamp
 *               56   4  batchCount u32
 *               60   4  crc u32: CRC-32C of the run's stored bytes
 *     trailer  64 bytes:
 *                0   8  footerOffset i64, which is also the end of the data
 *                8   4  footerBytes u32
 *               12   4  runCount u32
 *               16  16  segmentId
 *               32   8  createdAtMs i64
 *               40   8  zero
 *               48   1  version u8, as in the header
 *               49   3  zero
 *               52   4  crc u32: CRC-32C of the header, the footer, and the trailer up to this field
 *               56   8  magic "MSEGTAIL"
 *
 * All numbers are big-endian. The last 16 bytes (version to magic) keep their place in all later versions, so that a
 * reader can recognize the version. Writers use the newest version N, and readers accept N and N-1, so that agents of
 * adjacent releases can run together. The first version is 1.
 *
 * Invariant: if `decodeFooter` returns an index, that index is complete and consistent. For invalid input it throws
 * SegmentFormatError, and it never allocates more than the input's size justifies. It does not verify the data, because
 * readers verify the CRC of each run.
 */
import { BATCH_HEADER_BYTES, readInt64, writeInt64 } from "#core/records/batch-header.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { assert, assertCount, AssertionFailed, isCount } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid, isUuid } from "#core/model/uuid.ts"
import { type RunSummary } from "./run-summary.ts"

const SEGMENT_VERSION = 1
export const SEGMENT_HEADER_BYTES = 8
export const SEGMENT_RUN_ENTRY_BYTES = 64
export const SEGMENT_TRAILER_BYTES = 64
/**
 * The number of bytes that a reader should first read from the end of a segment. They cover the trailer and a footer of
 * up to 1023 runs.
 */
export const SEGMENT_TAIL_BYTES = 64 * 1024

/** A run, as described in the footer. */
export interface SegmentRun extends Omit<RunSummary, "batches" | "copied" | "carried"> {
  readonly batchCount: number
  readonly offsetCount: number
  readonly maxTimestampMs: number
}

export interface SegmentIndex {
  readonly version: number
  readonly segmentId: Uuid
  readonly createdAtMs: number
  /** The end of the data. */
  readonly footerOffset: number
  readonly objectBytes: number
  /**
   * The runs, sorted by (topicId, partition) and by byteOffset. They cover everything between the header and the
   * footer.
   */
  readonly runs: ReadonlyArray<SegmentRun>
}

/** With `need-more`, call again with the bytes from `offset` to the end of the object. */
type FooterResult =
  | { readonly kind: "index"; readonly index: SegmentIndex }
  | { readonly kind: "need-more"; readonly offset: number }

export type SegmentFault =
  /** The object is shorter than a header and a trailer, so it is truncated or not a segment. */
  | "too-short"
  /** The object is not a segment. */
  | "bad-header"
  /** The object is truncated or not a segment. */
  | "bad-trailer"
  /** A newer release wrote the segment. */
  | "unknown-version"
  /** The checksum over header, footer and trailer does not match. */
  | "bad-checksum"
  /** The checksum matches, but the index contradicts itself. */
  | "inconsistent"

export class SegmentFormatError extends Error {
  override readonly name = "SegmentFormatError"
  readonly fault: SegmentFault

  constructor(fault: SegmentFault, message: string) {
    super(message)
    this.fault = fault
  }
}

export const encodeSegmentHeader = (): Buffer => Buffer.from(HEADER)

/** Throws unless the object starts with the header of a version that this release can read. */
export const checkSegmentHeader = (firstBytes: Buffer): void => {
  if (firstBytes.length < SEGMENT_HEADER_BYTES) {
    throw new SegmentFormatError("too-short", `a segment has a header of ${SEGMENT_HEADER_BYTES} bytes`)
  }
  if (firstBytes.compare(HEADER, 0, 4, 0, 4) !== 0) {
    throw new SegmentFormatError("bad-header", `the first bytes are not "${HEADER_MAGIC}": not a segment`)
  }
  checkVersion(firstBytes[4]!)
  if (firstBytes.compare(HEADER, 5, 8, 5, 8) !== 0) {
    throw new SegmentFormatError("bad-header", "header bytes 5 to 7 must be zero")
  }
}

/** Encodes the footer and the trailer, which directly follow the data. The runs must be in order and contiguous. */
export const encodeSegmentTail = (segment: Pick<SegmentIndex, "segmentId" | "createdAtMs" | "runs">): Buffer => {
  const { segmentId, createdAtMs, runs } = segment
  assert(isUuid(segmentId), `segmentId must be 32 hex digits, got ${segmentId}`)
  assertCount(createdAtMs, "createdAtMs")
  assert(runs.length > 0 && runs.length <= limits.segmentBatchesMax, `a segment cannot have ${runs.length} runs`)
  const footerBytes = runs.length * SEGMENT_RUN_ENTRY_BYTES
  const tail = Buffer.alloc(footerBytes + SEGMENT_TRAILER_BYTES)
  let footerOffset = SEGMENT_HEADER_BYTES
  for (let index = 0; index < runs.length; index++) {
    const run = runs[index]!
    const fault = runFault(run, index === 0 ? undefined : runs[index - 1], footerOffset)
    if (fault !== undefined) throw new AssertionFailed(`run ${index}: ${fault}`)
    writeRun(tail, index * SEGMENT_RUN_ENTRY_BYTES, run)
    footerOffset += run.byteLength
  }
  writeInt64(tail, footerOffset, footerBytes)
  tail.writeUInt32BE(footerBytes, footerBytes + 8)
  tail.writeUInt32BE(runs.length, footerBytes + 12)
  tail.write(segmentId, footerBytes + 16, 16, "hex")
  writeInt64(tail, createdAtMs, footerBytes + 32)
  tail[footerBytes + 48] = SEGMENT_VERSION
  tail.writeUInt32BE(tailChecksum(SEGMENT_VERSION, tail), footerBytes + TRAILER_CRC_AT)
  tail.write(TRAILER_MAGIC, footerBytes + TRAILER_MAGIC_AT, "latin1")
  return tail
}

/** Decodes the index of a segment from any number of its last bytes. `objectBytes` is the size of the whole segment. */
export const decodeFooter = (tailBytes: Buffer, objectBytes: number): FooterResult => {
  assertCount(objectBytes, "objectBytes")
  assert(tailBytes.length <= objectBytes, `a tail of ${tailBytes.length} bytes in an object of ${objectBytes}`)
  if (objectBytes < SEGMENT_HEADER_BYTES + SEGMENT_TRAILER_BYTES) {
    throw new SegmentFormatError("too-short", `${objectBytes} bytes are too short for a segment`)
  }
  if (tailBytes.length < SEGMENT_TRAILER_BYTES) {
    return { kind: "need-more", offset: objectBytes - SEGMENT_TRAILER_BYTES }
  }
  const trailer = tailBytes.subarray(tailBytes.length - SEGMENT_TRAILER_BYTES)
  if (trailer.toString("latin1", TRAILER_MAGIC_AT) !== TRAILER_MAGIC) {
    throw new SegmentFormatError(
      "bad-trailer",
      `the last bytes are not "${TRAILER_MAGIC}": not a segment, or truncated`
    )
  }
  const version = trailer[48]!
  checkVersion(version)
  const footerOffset = checkFooterPlace(trailer, objectBytes)
  const bytesFromFooter = objectBytes - footerOffset
  if (tailBytes.length < bytesFromFooter) return { kind: "need-more", offset: footerOffset }
  const tail = tailBytes.subarray(tailBytes.length - bytesFromFooter)
  const stored = trailer.readUInt32BE(TRAILER_CRC_AT)
  const computed = tailChecksum(version, tail)
  if (stored !== computed) {
    throw new SegmentFormatError(
      "bad-checksum",
      `footer and trailer have CRC-32C ${hex32(computed)}, not ${hex32(stored)}`
    )
  }
  return { kind: "index", index: readIndex(tail, version, footerOffset, objectBytes) }
}

/** Decodes the index of a whole segment. */
export const decodeIndex = (segment: Buffer): SegmentIndex =>
  (decodeFooter(segment, segment.length) as Extract<FooterResult, { kind: "index" }>).index

const inconsistent = (message: string): SegmentFormatError => new SegmentFormatError("inconsistent", message)

const HEADER_MAGIC = "MSEG"
const TRAILER_MAGIC = "MSEGTAIL"
const TRAILER_CRC_AT = 52
const TRAILER_MAGIC_AT = 56
const headerOf = (version: number): Buffer => {
  const header = Buffer.alloc(SEGMENT_HEADER_BYTES)
  header.write(HEADER_MAGIC, 0, "latin1")
  header[4] = version
  return header
}
const HEADER = headerOf(SEGMENT_VERSION)

const checkVersion = (version: number): void => {
  // Accept versions N and N-1. There was no version 0.
  if (version < Math.max(1, SEGMENT_VERSION - 1) || version > SEGMENT_VERSION) {
    throw new SegmentFormatError(
      "unknown-version",
      `segment version ${version}; this release reads up to ${SEGMENT_VERSION}: update the agent`
    )
  }
}

/** Validates the trailer's numbers before they are used, and returns the offset of the footer. */
const checkFooterPlace = (trailer: Buffer, objectBytes: number): number => {
  const footerOffset = readInt64(trailer, 0)
  const footerBytes = trailer.readUInt32BE(8)
  const runCount = trailer.readUInt32BE(12)
  if (runCount === 0 || runCount > limits.segmentBatchesMax) {
    throw inconsistent(`trailer: ${runCount} runs, expected 1 to ${limits.segmentBatchesMax}`)
  }
  if (footerBytes !== runCount * SEGMENT_RUN_ENTRY_BYTES) {
    throw inconsistent(`trailer: a footer of ${footerBytes} bytes for ${runCount} runs`)
  }
  if (footerOffset < SEGMENT_HEADER_BYTES || footerOffset !== objectBytes - SEGMENT_TRAILER_BYTES - footerBytes) {
    throw inconsistent(`trailer: footer at ${footerOffset} in an object of ${objectBytes} bytes`)
  }
  return footerOffset
}

const readIndex = (tail: Buffer, version: number, footerOffset: number, objectBytes: number): SegmentIndex => {
  const trailer = tail.subarray(tail.length - SEGMENT_TRAILER_BYTES)
  const runCount = trailer.readUInt32BE(12)
  const createdAtMs = readInt64(trailer, 32)
  if (!isCount(createdAtMs)) throw inconsistent(`trailer: createdAtMs ${createdAtMs}`)
  if (!isZero(trailer, 40, 48) || !isZero(trailer, 49, 52)) throw inconsistent("trailer: reserved bytes are not zero")
  const runs: Array<SegmentRun> = []
  let byteOffset = SEGMENT_HEADER_BYTES
  for (let index = 0; index < runCount; index++) {
    const run = readRun(tail, index * SEGMENT_RUN_ENTRY_BYTES, index, runs[index - 1])
    const fault = runFault(run, runs[index - 1], byteOffset)
    if (fault !== undefined) throw inconsistent(`footer, run ${index}: ${fault}`)
    runs.push(run)
    byteOffset += run.byteLength
  }
  if (byteOffset !== footerOffset) {
    throw inconsistent(`footer: the runs end at ${byteOffset}, the data at ${footerOffset}`)
  }
  return { version, segmentId: trailer.toString("hex", 16, 32), createdAtMs, footerOffset, objectBytes, runs }
}

/** Returns the problem, if any, with a run that follows `previous` and should start at `byteOffset`. */
const runFault = (run: SegmentRun, previous: SegmentRun | undefined, byteOffset: number): string | undefined => {
  if (run.topicId !== previous?.topicId && !isUuid(run.topicId)) return "topicId must be 32 hex digits"
  if (!isCount(run.partition) || run.partition > 0x7fffffff) return `partition ${run.partition}`
  if (!isCount(run.batchCount) || run.batchCount === 0) return `batchCount ${run.batchCount}`
  if (!isCount(run.byteLength) || run.byteLength < run.batchCount * BATCH_HEADER_BYTES) {
    return `byteLength ${run.byteLength} of ${run.batchCount} batches`
  }
  if (!isCount(run.offsetCount) || run.offsetCount < run.batchCount) return `offsetCount ${run.offsetCount}`
  if (!Number.isSafeInteger(run.maxTimestampMs)) return `maxTimestampMs ${run.maxTimestampMs}`
  if (run.byteOffset !== byteOffset) return `byteOffset ${run.byteOffset}, the run before it ends at ${byteOffset}`
  if (previous !== undefined && !isBefore(previous, run)) return "not in order of topicId and partition"
  return undefined
}

const isBefore = (a: SegmentRun, b: SegmentRun): boolean =>
  a.topicId < b.topicId || (a.topicId === b.topicId && a.partition < b.partition)

const writeRun = (into: Buffer, at: number, run: SegmentRun): void => {
  into.write(run.topicId, at, 16, "hex")
  into.writeInt32BE(run.partition, at + 16)
  into[at + 20] = run.timestampType === "append" ? 1 : 0
  writeInt64(into, run.byteOffset, at + 24)
  writeInt64(into, run.byteLength, at + 32)
  writeInt64(into, run.offsetCount, at + 40)
  writeInt64(into, run.maxTimestampMs, at + 48)
  into.writeUInt32BE(run.batchCount, at + 56)
  into.writeUInt32BE(run.crc, at + 60)
}

const readRun = (from: Buffer, at: number, index: number, previous: SegmentRun | undefined): SegmentRun => {
  const type = from[at + 20]!
  if (type > 1) throw inconsistent(`footer, run ${index}: timestampType ${type}`)
  if (!isZero(from, at + 21, at + 24)) throw inconsistent(`footer, run ${index}: reserved bytes are not zero`)
  return {
    // The runs of one topic share one `topicId` string, which saves memory and avoids hashing it again in later
    // lookups.
    topicId:
      previous !== undefined && hasPreviousTopic(from, at) ? previous.topicId : from.toString("hex", at, at + 16),
    partition: from.readInt32BE(at + 16),
    timestampType: type === 1 ? "append" : "create",
    byteOffset: readInt64(from, at + 24),
    byteLength: readInt64(from, at + 32),
    offsetCount: readInt64(from, at + 40),
    maxTimestampMs: readInt64(from, at + 48),
    batchCount: from.readUInt32BE(at + 56),
    crc: from.readUInt32BE(at + 60)
  }
}

const hasPreviousTopic = (footer: Buffer, at: number): boolean => {
  for (let byte = at; byte < at + 16; byte++) if (footer[byte] !== footer[byte - SEGMENT_RUN_ENTRY_BYTES]) return false
  return true
}

/** Computes the CRC-32C of the version's header, the footer, and the trailer up to the checksum field. */
const tailChecksum = (version: number, tail: Buffer): number =>
  crc32c(tail.subarray(0, tail.length - SEGMENT_TRAILER_BYTES + TRAILER_CRC_AT), crc32c(headerOf(version)))

const isZero = (bytes: Buffer, from: number, to: number): boolean => {
  for (let at = from; at < to; at++) if (bytes[at] !== 0) return false
  return true
}

export const hex32 = (value: number): string => value.toString(16).padStart(8, "0")
