/**
 * Encodes runs in index pages and checkpoints [pure]. A segment or a name is written in full only at its first
 * occurrence.
 *
 * Invariant: equal runs in the same order produce the same bytes, whether or not they share their SegmentRef objects.
 * This format is stored inside index pages, checkpoints and joins, so it has no version number of its own.
 *
 *     run      segment, byte offset, byte length, crc u32,
 *              flags u8 (1: LogAppendTime, 2: has excluded batches, 4: mirrored), offset count,
 *              max timestamp ms - segment's created at ms (signed),
 *              with flag 2: [excluded batch: index - previous index - 1]
 *     segment  number in order of first occurrence. The first occurrence is followed by:
 *              id (16 bytes), seq - previous seq (signed), created at ms - previous created at ms (signed),
 *              bucket set, [acked bucket], segment bytes, [block offset - previous block offset],
 *              append time ms - created at ms (signed),
 *              if the bucket set is empty: the length and bytes of inline runs (only in checkpoints from version 8 on)
 *     name     number in order of first occurrence. The first occurrence is followed by the string.
 *
 * `[x]` is a count followed by that many x. Numbers without a size are varints (entry-bytes.ts). A run takes about 60
 * bytes if its segment is new, and about 18 otherwise.
 */
import { isDeepStrictEqual } from "node:util"
import { readBlockOffsets, writeBlockOffsets } from "./batch-bytes.ts"
import { type EntryReader, type EntryWriter } from "./entry-bytes.ts"
import { type RunRef, type SegmentRef } from "./run-ref.ts"

export const FLAG_APPEND_TIME = 1
export const FLAG_EXCLUDED = 2
export const FLAG_COPIED = 4
const FLAGS_KNOWN = FLAG_APPEND_TIME | FLAG_EXCLUDED | FLAG_COPIED
const UINT32_MAX = 0xffffffff
export const NOTHING_EXCLUDED: ReadonlyArray<number> = Object.freeze([])
const NO_BYTES = new Uint8Array(0)
export const RUN_BYTES_MIN = 10

export const flagsOf = (run: RunRef): number =>
  (run.timestampType === "append" ? FLAG_APPEND_TIME : 0) |
  (run.excluded.length > 0 ? FLAG_EXCLUDED : 0) |
  (run.isCopied === true ? FLAG_COPIED : 0)

interface NumberedSegment {
  readonly segment: SegmentRef
  readonly number: number
}

export class RunWriter {
  private readonly writer: EntryWriter
  /** The written segments by id, and inline ones also by seq. Only the transaction markers of one entry share a key. */
  private readonly segments = new Map<string, Array<NumberedSegment>>()
  private segmentCount = 0
  private readonly names = new Map<string, number>()
  private seqBefore = 0
  private createdBeforeMs = 0

  constructor(writer: EntryWriter) {
    this.writer = writer
  }

  run(run: RunRef): void {
    const { writer } = this
    this.segment(run.segment)
    writer.varint(run.byteOffset)
    writer.varint(run.byteLength)
    writer.u32(run.crc)
    writer.u8(flagsOf(run))
    writer.varint(run.nextOffset - run.baseOffset)
    writer.signed(run.maxTimestampMs - run.segment.createdAtMs)
    if (run.excluded.length === 0) return
    writer.varint(run.excluded.length)
    let before = -1
    for (const index of run.excluded) {
      writer.varint(index - before - 1)
      before = index
    }
  }

  private segment(segment: SegmentRef): void {
    const { writer } = this
    const key = segment.inlineBytes === undefined ? segment.segmentId : `${segment.seq} ${segment.segmentId}`
    const similar = this.segments.get(key) ?? []
    const known = similar.find((written) => isSameSegment(written.segment, segment))
    writer.varint(known?.number ?? this.segmentCount)
    if (known !== undefined) return
    similar.push({ segment, number: this.segmentCount++ })
    this.segments.set(key, similar)
    writer.uuid(segment.segmentId)
    writer.signed(segment.seq - this.seqBefore)
    writer.signed(segment.createdAtMs - this.createdBeforeMs)
    this.seqBefore = segment.seq
    this.createdBeforeMs = segment.createdAtMs
    this.name(segment.bucketSet)
    writer.varint(segment.ackedBuckets.length)
    for (const bucket of segment.ackedBuckets) this.name(bucket)
    writer.varint(segment.segmentBytes)
    writeBlockOffsets(writer, segment.blockOffsets)
    writer.signed(segment.appendTimeMs - segment.createdAtMs)
    if (segment.inlineBytes !== undefined) writer.bytesOf(segment.inlineBytes)
  }

  private name(name: string): void {
    const known = this.names.get(name)
    this.writer.varint(known ?? this.names.size)
    if (known !== undefined) return
    this.names.set(name, this.names.size)
    this.writer.string(name)
  }
}

/** The inline bytes are compared separately, because they may be a Buffer in one segment and not in the other. */
const isSameSegment = (left: SegmentRef, right: SegmentRef): boolean =>
  left === right ||
  (Buffer.compare(left.inlineBytes ?? NO_BYTES, right.inlineBytes ?? NO_BYTES) === 0 &&
    isDeepStrictEqual({ ...left, inlineBytes: NO_BYTES }, { ...right, inlineBytes: NO_BYTES }))

export class RunReader {
  private readonly reader: EntryReader
  private readonly segments: Array<SegmentRef> = []
  private readonly names: Array<string> = []
  /**
   * A cache of bucket lists. Segments with equal lists share one array, because there are only a few distinct lists.
   */
  private readonly bucketLists = new Map<string, ReadonlyArray<string>>()
  private seqBefore = 0
  private createdBeforeMs = 0

  constructor(reader: EntryReader) {
    this.reader = reader
  }

  get segmentCount(): number {
    return this.segments.length
  }

  run(baseOffset: number): RunRef {
    const { reader } = this
    const segment = this.segment()
    const byteOffset = this.uint32("run's byte offset")
    const byteLength = this.uint32("run's byte length")
    const crc = reader.u32("run's crc")
    const flags = reader.u8("run's flags")
    if ((flags & ~FLAGS_KNOWN) !== 0) reader.fail(`run's flags ${flags} are unknown to this release`)
    const timestampType = (flags & FLAG_APPEND_TIME) === 0 ? "create" : "append"
    const offsetCount = reader.varint("run's offset count")
    const nextOffset = baseOffset + offsetCount
    if (offsetCount === 0 || !Number.isSafeInteger(nextOffset))
      reader.fail(`invalid offset count ${offsetCount} for a run`)
    const maxTimestampMs = segment.createdAtMs + reader.signed("run's max timestamp")
    const excluded = (flags & FLAG_EXCLUDED) === 0 ? NOTHING_EXCLUDED : this.excluded()
    const run: RunRef = {
      segment,
      byteOffset,
      byteLength,
      crc,
      baseOffset,
      nextOffset,
      maxTimestampMs,
      timestampType,
      excluded
    }
    return (flags & FLAG_COPIED) === 0 ? run : { ...run, isCopied: true }
  }

  private segment(): SegmentRef {
    const { reader } = this
    const number = reader.varint("run's segment")
    const known = this.segments[number]
    if (known !== undefined) return known
    if (number !== this.segments.length) reader.fail(`run's segment ${number} of ${this.segments.length}`)
    const segmentId = reader.uuid("segment id")
    const seq = this.seqBefore + reader.signed("segment's seq")
    if (!Number.isSafeInteger(seq) || seq < 1) reader.fail(`invalid segment seq ${seq}`)
    const createdAtMs = this.createdBeforeMs + reader.signed("segment's creation time")
    if (!Number.isSafeInteger(createdAtMs) || createdAtMs < 0)
      reader.fail(`invalid segment creation time ${createdAtMs}`)
    this.seqBefore = seq
    this.createdBeforeMs = createdAtMs
    const bucketSet = this.name("bucket set")
    const ackedBuckets = this.buckets()
    const segmentBytes = reader.varint("segment bytes")
    const blockOffsets = readBlockOffsets(reader)
    const appendTimeMs = createdAtMs + reader.signed("segment's append time")
    const what = { segmentId, seq, createdAtMs, bucketSet, ackedBuckets }
    const inline = bucketSet === "" ? { inlineBytes: reader.bytesOf("inline bytes") } : undefined
    const segment: SegmentRef = { ...what, segmentBytes, blockOffsets, appendTimeMs, ...inline }
    this.segments.push(segment)
    return segment
  }

  private buckets(): ReadonlyArray<string> {
    const buckets = this.reader.list("acked buckets", 1, () => this.name("acked bucket"))
    const key = JSON.stringify(buckets)
    return this.bucketLists.getOrInsert(key, buckets)
  }

  private name(field: string): string {
    const number = this.reader.varint(field)
    const known = this.names[number]
    if (known !== undefined) return known
    if (number !== this.names.length) this.reader.fail(`${field} ${number} of ${this.names.length} names`)
    const name = this.reader.string(field)
    this.names.push(name)
    return name
  }

  private excluded(): ReadonlyArray<number> {
    let before = -1
    const excluded = this.reader.list(
      "excluded batches",
      1,
      () => (before += 1 + this.reader.varint("excluded batch's index"))
    )
    if (excluded.length === 0) this.reader.fail("a run is flagged as having excluded batches, but has none")
    return excluded
  }

  private uint32(field: string): number {
    const value = this.reader.varint(field)
    return value <= UINT32_MAX ? value : this.reader.fail(`${field} ${value} lies outside any segment`)
  }
}
