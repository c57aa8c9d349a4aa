/**
 * Describes the contents of a segment for `meridian segment inspect` [pure].
 *
 * If the segment is damaged, it reports problems instead of throwing, and continues where possible. Record bytes in the
 * report are truncated and safe to print (no control characters). It checks more than readers do: every CRC, and every
 * number in the index against the batches.
 */
import { isUtf8 } from "node:buffer"
import * as batchHeader from "#core/records/batch-header.ts"
import { CODEC_BY_NAME } from "#core/records/codec-id.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { RecordError } from "#core/records/record-error.ts"
import { markerOf, type SequenceRange, sequenceRangeOf } from "#core/records/transaction-marker.ts"
import { storedTimestampOf } from "#core/model/stored-timestamp.ts"
import { uuidToBase64 } from "#core/model/uuid.ts"
import { segmentLimits } from "./limits.ts"
import { isPackId } from "./segment-id.ts"
import {
  checkSegmentHeader,
  hex32,
  SEGMENT_HEADER_BYTES,
  SegmentFormatError,
  type SegmentRun,
  decodeIndex
} from "./segment-format.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import { UTC_TEXT_MS_MAX } from "./segment-key.ts"

/**
 * Bytes from a record, as text if they are printable UTF-8 and otherwise as base64. They are truncated at
 * segmentLimits.inspectedBytesMax.
 */
interface ShownBytes {
  readonly encoding: "utf8" | "base64"
  readonly shown: string
  readonly byteLength: number
  readonly isCut: boolean
}

interface RecordReport {
  /** The record's offset, relative to the first offset of the run. */
  readonly offsetInRun: number
  readonly timestampMs: number
  readonly key: ShownBytes | null
  readonly value: ShownBytes | null
  readonly headers: ReadonlyArray<{ readonly key: ShownBytes; readonly value: ShownBytes | null }>
}

interface MarkerReport {
  readonly outcome: "committed" | "aborted"
  /** The marker's offset in its partition. A pack does not store it. */
  readonly offset?: number
  /** In a pack, the batches that the marker ends, if there are any. */
  readonly sequences?: SequenceRange
}

export type BatchReport = Readonly<ReturnType<typeof inspectBatch>>
type RunReport = ReturnType<typeof inspectRun>
type SegmentReport = Readonly<ReturnType<typeof inspectSegment>>

export const inspectSegment = (bytes: Buffer, options: { readonly records: boolean }) => {
  const inspection: Inspection = {
    bytes,
    problems: [],
    cursor: new RecordCursor(),
    showsRecords: options.records,
    isPack: false,
    recordsShown: 0,
    recordsOmitted: 0
  }
  attempt(inspection, "header", () => checkSegmentHeader(bytes))
  const index = attempt(inspection, "footer", () => decodeIndex(bytes))
  inspection.isPack = index !== undefined && isPackId(index.segmentId)
  const runs = index === undefined ? [] : index.runs.map((run, number) => inspectRun(inspection, run, number))
  const batchesWithoutIndex = index === undefined ? walkBatches(inspection, WITHOUT_INDEX, bytes.length) : []
  return {
    objectBytes: bytes.length,
    /** The format version, or undefined if the footer cannot be read. */
    version: index?.version,
    segmentId: index?.segmentId,
    createdAtMs: index?.createdAtMs,
    /** True if the segment is a pack, which holds runs that were first stored in the commit log. */
    isPack: inspection.isPack,
    topicCount: new Set(runs.map((run) => run.topicId)).size,
    batchCount: runs.reduce((sum, run) => sum + run.batches.length, batchesWithoutIndex.length),
    runs,
    /** The batches of a segment whose index is unreadable. Their partitions are unknown. */
    batchesWithoutIndex,
    /** The number of records beyond segmentLimits.inspectedRecordsMax. */
    recordsOmitted: inspection.recordsOmitted,
    /** One line per problem. It is empty if the segment is valid. */
    problems: inspection.problems
  }
}

/** Formats the report with one line for each run, batch and record. */
export const formatReport = (report: SegmentReport): string => {
  const lines: Array<string> = []
  if (report.segmentId === undefined) lines.push(`${report.objectBytes} bytes without a readable index`)
  else {
    lines.push(`segment ${report.segmentId}, version ${report.version}, created ${timeText(report.createdAtMs ?? -1)}`)
    if (report.isPack) lines.push("a pack: its batches were first stored in the commit log")
    const partitions = counted(report.runs.length, "partition")
    const batches = counted(report.batchCount, "batch")
    lines.push(`${report.objectBytes} bytes: ${counted(report.topicCount, "topic")}, ${partitions}, ${batches}`)
  }
  for (const run of report.runs) {
    lines.push("", runLine(run))
    for (const batch of run.batches) pushBatch(lines, batch)
  }
  for (const batch of report.batchesWithoutIndex) pushBatch(lines, batch)
  if (report.recordsOmitted > 0) lines.push("", `${counted(report.recordsOmitted, "record")} more, not shown`)
  lines.push("", report.problems.length === 0 ? "no problems found" : `${counted(report.problems.length, "problem")}:`)
  for (const problem of report.problems) lines.push(`  ${problem}`)
  return `${lines.join("\n")}\n`
}

interface Inspection {
  readonly bytes: Buffer
  readonly problems: Array<string>
  readonly cursor: RecordCursor
  readonly showsRecords: boolean
  isPack: boolean
  recordsShown: number
  recordsOmitted: number
}

/** A part of the object that contains batches, and the name by which problems refer to it. */
interface BatchArea {
  readonly name: string
  readonly byteOffset: number
}

const WITHOUT_INDEX: BatchArea = { name: "data without index", byteOffset: SEGMENT_HEADER_BYTES }

const addProblem = (inspection: Inspection, problem: string): void => {
  const { problems } = inspection
  if (problems.length < segmentLimits.inspectedProblemsMax) problems.push(problem)
  else if (problems.length === segmentLimits.inspectedProblemsMax)
    problems.push("and more problems, which are not listed")
}

/** Runs `work`, and records a format error as a problem. */
const attempt = <A>(inspection: Inspection, where: string, work: () => A): A | undefined => {
  try {
    return work()
  } catch (error) {
    if (!(error instanceof SegmentFormatError || error instanceof RecordError)) throw error
    addProblem(inspection, `${where}: ${error.message}`)
    return undefined
  }
}

const inspectRun = (inspection: Inspection, run: SegmentRun, number: number) => {
  const name = `run ${number} (topic ${run.topicId}, partition ${run.partition})`
  const end = run.byteOffset + run.byteLength
  const crc = crc32c(inspection.bytes.subarray(run.byteOffset, end))
  if (crc !== run.crc) {
    addProblem(inspection, `${name}: its bytes have CRC-32C ${hex32(crc)}, the index says ${hex32(run.crc)}`)
  }
  const batches = walkBatches(inspection, { name, byteOffset: run.byteOffset }, end)
  const last = batches[batches.length - 1]
  const found = {
    batchCount: batches.length,
    offsetCount: last === undefined ? 0 : last.offsetInRun + last.offsetCount,
    maxTimestampMs: batches.reduce((max, batch) => Math.max(max, batch.maxTimestampMs), Number.NEGATIVE_INFINITY)
  }
  const isExplained = {
    // For a mirrored run, the index may count several batches from the source cluster as one.
    batchCount: run.batchCount < found.batchCount && hasOwnOffsets(inspection.bytes, run, batches),
    offsetCount: hasOwnOffsets(inspection.bytes, run, batches),
    // With LogAppendTime the index has -1, because the append time is not known yet when the segment is written.
    maxTimestampMs:
      run.maxTimestampMs === (run.timestampType === "append" ? -1 : storedTimestampOf(found.maxTimestampMs))
  }
  for (const field of ["batchCount", "offsetCount", "maxTimestampMs"] as const) {
    if (found[field] !== run[field] && !isExplained[field]) {
      addProblem(inspection, `${name}: the index says ${field} ${run[field]}, its batches have ${found[field]}`)
    }
  }
  return { ...run, isCrcOk: crc === run.crc, batches }
}

/**
 * Returns whether the batch headers contain real offsets that are consistent with the run's offset count. Mirrored and
 * rewritten batches contain real offsets, and may have gaps between them.
 */
const hasOwnOffsets = (bytes: Buffer, run: SegmentRun, batches: ReadonlyArray<BatchReport>): boolean => {
  const ends = batches.map(({ byteOffset, offsetCount }) => batchHeader.baseOffset(bytes, byteOffset) + offsetCount)
  const baseOffset = (ends.at(-1) ?? 0) - run.offsetCount
  return baseOffset >= 0 && ends.every((end, index) => end > (ends[index - 1] ?? baseOffset))
}

/** Inspects the batches from the start of the area up to `end`, or up to the first invalid batch. */
const walkBatches = (inspection: Inspection, area: BatchArea, end: number): ReadonlyArray<BatchReport> => {
  const bytes = inspection.bytes.subarray(0, end)
  const batches: Array<BatchReport> = []
  let offsetInRun = 0
  for (let at = area.byteOffset; at < end;) {
    const name = `${area.name}, batch ${batches.length}`
    const byteLength = attempt(inspection, name, () => batchHeader.checkedBatchBytes(bytes, at))
    if (byteLength === undefined) break
    const batch = inspectBatch(inspection, { name, bytes, at, byteLength, offsetInRun })
    batches.push(batch)
    offsetInRun += batch.offsetCount
    at += byteLength
  }
  return batches
}

interface BatchPlace {
  readonly name: string
  readonly bytes: Buffer
  readonly at: number
  readonly byteLength: number
  readonly offsetInRun: number
}

const inspectBatch = (inspection: Inspection, place: BatchPlace) => {
  const { name, bytes, at, byteLength, offsetInRun } = place
  const stored = batchHeader.crc(bytes, at)
  const computed = batchHeader.computeCrc(bytes, at)
  if (stored !== computed) {
    addProblem(inspection, `${name}: its bytes have CRC-32C ${hex32(computed)}, its header says ${hex32(stored)}`)
  }
  const lastOffsetDelta = batchHeader.lastOffsetDelta(bytes, at)
  if (lastOffsetDelta < 0) addProblem(inspection, `${name}: lastOffsetDelta ${lastOffsetDelta}`)
  return {
    byteOffset: at,
    byteLength,
    /** The offset of the batch's first record, relative to the first offset of the run. */
    offsetInRun,
    offsetCount: Math.max(0, lastOffsetDelta + 1),
    recordCount: batchHeader.recordCount(bytes, at),
    codec: codecName(batchHeader.codec(bytes, at)),
    timestampType: batchHeader.timestampType(bytes, at),
    baseTimestampMs: batchHeader.baseTimestamp(bytes, at),
    maxTimestampMs: batchHeader.maxTimestamp(bytes, at),
    /** The producer id, or -1 for a producer that is not idempotent. */
    producerId: batchHeader.producerId(bytes, at),
    producerEpoch: batchHeader.producerEpoch(bytes, at),
    baseSequence: batchHeader.baseSequence(bytes, at),
    isTransactional: batchHeader.isTransactional(bytes, at),
    isControl: batchHeader.isControl(bytes, at),
    isCrcOk: stored === computed,
    ...(stored === computed && inspectMarker(inspection, place)),
    ...(inspection.showsRecords && { records: inspectRecords(inspection, place) })
  }
}

const inspectMarker = (inspection: Inspection, { name, bytes, at }: BatchPlace): { readonly marker?: MarkerReport } => {
  const outcome = batchHeader.isControl(bytes, at) ? attempt(inspection, name, () => markerOf(bytes, at)) : undefined
  if (outcome === undefined) return {}
  if (!inspection.isPack) return { marker: { outcome, offset: batchHeader.baseOffset(bytes, at) } }
  const sequences = sequenceRangeOf(bytes, at)
  return { marker: sequences === undefined ? { outcome } : { outcome, sequences } }
}

const inspectRecords = (inspection: Inspection, place: BatchPlace): ReadonlyArray<RecordReport> => {
  const { cursor } = inspection
  const records: Array<RecordReport> = []
  attempt(inspection, place.name, () => {
    cursor.open(place.bytes, place.at)
    while (cursor.next()) {
      if (inspection.recordsShown >= segmentLimits.inspectedRecordsMax) {
        inspection.recordsOmitted++
        continue
      }
      inspection.recordsShown++
      records.push({
        offsetInRun: place.offsetInRun + cursor.offsetDelta,
        timestampMs: cursor.timestamp,
        key: shown(cursor.key()),
        value: shown(cursor.value()),
        headers: cursor.headers().map(({ key, value }) => ({ key: shown(Buffer.from(key))!, value: shown(value) }))
      })
    }
  })
  cursor.release()
  return records
}

const shown = (bytes: Buffer | null): ShownBytes | null => {
  if (bytes === null) return null
  const isCut = bytes.length > segmentLimits.inspectedBytesMax
  const cut = bytes.subarray(0, segmentLimits.inspectedBytesMax)
  const rest = { byteLength: bytes.length, isCut }
  const text = isUtf8(bytes) ? cut.toString("utf8", 0, isCut ? wholeCharacters(cut) : cut.length) : undefined
  return text !== undefined && isPrintable(text)
    ? { encoding: "utf8", shown: text, ...rest }
    : { encoding: "base64", shown: cut.toString("base64"), ...rest }
}

/** Returns the length of the truncated text without its last character, which may be incomplete. */
const wholeCharacters = (cut: Buffer): number => {
  let end = cut.length - 1
  while (end > 0 && (cut[end]! & 0xc0) === 0x80) end--
  return end
}

/** Rejects control characters, which terminals interpret, and characters that change the text direction. */
const isPrintable = (text: string): boolean =>
  !/[\p{Cc}\u202a-\u202e\u2066-\u2069]/u.test(text.replace(/[\t\n\r]/g, ""))

const codecName = (codec: number): string =>
  Object.keys(CODEC_BY_NAME).find((name) => CODEC_BY_NAME[name as keyof typeof CODEC_BY_NAME] === codec) ??
  `unknown (${codec})`

const runLine = (run: RunReport): string =>
  [
    `topic ${uuidToBase64(run.topicId)} (${run.topicId}) partition ${run.partition}:`,
    `bytes ${run.byteOffset} to ${run.byteOffset + run.byteLength},`,
    `${counted(run.batchCount, "batch")}, ${counted(run.offsetCount, "offset")}, time of ${run.timestampType},`,
    `newest ${timeText(run.maxTimestampMs)}, CRC ${run.isCrcOk ? "ok" : "WRONG"}`
  ].join(" ")

const controlText = ({ isControl, marker }: BatchReport): string => {
  if (marker === undefined) return isControl ? ", control" : ""
  const { outcome, offset, sequences } = marker
  const text = `, control, ${outcome === "committed" ? "COMMIT" : "ABORT"} marker`
  if (sequences === undefined) return offset === undefined ? text : `${text} at offset ${offset}`
  return `${text} for sequences ${sequences.firstSequence} to ${sequences.lastSequence} of epoch ${sequences.producerEpoch}`
}

const pushBatch = (lines: Array<string>, batch: BatchReport): void => {
  const producer =
    batch.producerId < 0
      ? "no producer id"
      : `producer ${batch.producerId} epoch ${batch.producerEpoch} sequence ${batch.baseSequence}`
  const kind = `${batch.isTransactional ? ", transactional" : ""}${controlText(batch)}`
  lines.push(
    [
      `  batch at ${batch.byteOffset}: offsets +${batch.offsetInRun} to +${batch.offsetInRun + batch.offsetCount - 1},`,
      `${counted(batch.recordCount, "record")}, ${batch.byteLength} bytes, ${batch.codec}, ${producer}${kind},`,
      `${timeText(batch.baseTimestampMs)} to ${timeText(batch.maxTimestampMs)}, CRC ${batch.isCrcOk ? "ok" : "WRONG"}`
    ].join(" ")
  )
  for (const record of batch.records ?? []) {
    const place = `+${record.offsetInRun} ${timeText(record.timestampMs)}`
    const content = `key ${shownText(record.key)} value ${shownText(record.value)}`
    const headers = record.headers.map((header) => `${shownText(header.key)}=${shownText(header.value)}`).join(", ")
    lines.push(`    ${place} ${content}${headers === "" ? "" : ` headers ${headers}`}`)
  }
}

/** JSON quoting escapes the line breaks. */
const shownText = (bytes: ShownBytes | null): string => {
  if (bytes === null) return "null"
  const text = bytes.encoding === "utf8" ? JSON.stringify(bytes.shown) : `base64:${bytes.shown}`
  return bytes.isCut ? `${text}… (${bytes.byteLength} bytes)` : text
}

const timeText = (timeMs: number): string => {
  if (timeMs === -1) return "no time"
  return timeMs >= 0 && timeMs <= UTC_TEXT_MS_MAX ? isoTime(timeMs) : `${timeMs} ms`
}

const counted = (count: number, noun: string): string =>
  `${count} ${count === 1 ? noun : noun.endsWith("h") ? `${noun}es` : `${noun}s`}`
