/**
 * Restores the records of `meridian mirror carry-over` once each, together with its progress.
 *
 * The lost log stored the source offset that each step had reached. Without it, the next carry-over would append the
 * same records again. The records' headers have their source offsets, so the steps can be derived from the segments.
 *
 * The buckets also have what the lost log refused: other attempts of a step, and the copies that a promotion cut off.
 * If the log has only some records of a carried batch, the *remainder* is committed in a new segment:
 *
 *     refused copy     20 21
 *     carried batch    20 21 22 23
 *     remainder              22 23
 *
 * Invariants:
 * - A remainder is committed before its original, so an interruption loses none.
 * - The progress never passes source offsets whose segment may be missing.
 */
import { hash } from "node:crypto"
import { Effect } from "effect"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { withVersion } from "#core/model/uuid.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { summarizeBatch } from "#core/segment/segment-summary.ts"
import { type LateRange } from "../mirror/carry-over/late-ranges.ts"
import { filterLateBatch, readLateRange } from "../mirror/carry-over/late-records.ts"
import {
  buildRestoredRanges,
  buildUnknownRanges,
  mergeRanges,
  unknownRangesProblem
} from "../mirror/carry-over/restored-ranges.ts"
import { offsetsText, reportDoubt } from "./doubts.ts"
import { storedPartitionOf } from "./ended-transactions.ts"
import { bytesOfRun, type FoundSegment, foundSegmentOf, nextOffsetOf } from "./found-segment.ts"
import { recoveryLimits } from "./limits.ts"
import { type CopyParts, writeBatch } from "./mirror-copies.ts"
import { type Checking, readAgain } from "./segment-loader.ts"
import {
  copiedOffsetOf,
  lastShiftOf,
  promotionNotesOf,
  readCarriedRanges,
  readCopiedRecords,
  type ReaderParts,
  recordFingerprintOf,
  type Scan,
  visitLoggedBatches
} from "./source-records.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { type CarriedRun, type RunSummary } from "#core/segment/run-summary.ts"
import { type Visibility } from "./witnesses.ts"

export interface CarryParts extends CopyParts, Omit<ReaderParts, "state">, Pick<Visibility, "lacksBucket"> {
  /** The source offsets whose records the log has from carry-overs, by `partitionKeyOf`. */
  readonly carriedRanges: Map<string, Array<LateRange>>
  /** The offset at which the overtaken copies end (overtaken-copies.ts), by `partitionKeyOf`. */
  readonly overtakenOffsets: Map<string, number>
  /** The offset up to which a partition is known to have only copies. */
  readonly copiedEnds: Map<PartitionState, number>
}

interface Steps {
  /** The segments that must be committed first. */
  readonly remainders: ReadonlyArray<FoundSegment>
  readonly segment: FoundSegment
}

/** Adds the steps to a segment that is committed next. */
export const planCarriedSteps = Effect.fnUntraced(function* (
  parts: CarryParts,
  segment: FoundSegment
): Checking<Steps> {
  const { lateRanges } = segment
  if (lateRanges === undefined) return { remainders: [], segment }
  const bytes = yield* readAgain(segment.stored)
  const [runs, remainders] = [[...segment.runs], Array<FoundSegment>()]
  for (const [index, run] of segment.runs.entries()) {
    const range = lateRanges[index]
    if (range === undefined) continue
    const batch = bytesOfRun(bytes, run)
    const missing = yield* takeMissing(parts, run, range, batch)
    // The other runs of a mirror's segment are copies, which are committed by other rules.
    const isWhole = missing === batch && segment.author !== "mirror"
    runs[index] = isWhole ? withStep(parts, run, range) : { ...run, carried: REJECTED_STEP }
    if (isWhole || missing === undefined) continue
    remainders.push(yield* planRemainder(parts, { segment, run }, range, missing))
  }
  return { remainders, segment: { ...segment, runs } }
})

/** No carry-over reaches this offset, so the log rejects a run with this step. */
export const REJECTED_STEP = { afterOffset: 2 ** 52, fromOffset: 2 ** 52, nextOffset: 2 ** 52 + 1 }

/**
 * Adds a step to each copy that extends the last copies of a topic that is already promoted. The promotion does not
 * cover its records, so the next carry-over would append them again.
 */
export const withStepsOfCopies = Effect.fnUntraced(function* (
  parts: CarryParts,
  segment: FoundSegment
): Checking<FoundSegment> {
  const { state } = parts
  const runs = [...segment.runs]
  for (const [index, run] of segment.runs.entries()) {
    const partition = storedPartitionOf(state, run)
    if (partition === undefined || isMirrored(partition.topic) || run.carried !== undefined) continue
    if (segment.promotionRuns?.some((markers) => partitionKeyOf(markers) === partitionKeyOf(run)) === true) continue
    const [copiedOffset, shift] = [copiedOffsetOf(state, partition), lastShiftOf(state, partition)]
    const fromOffset = run.copied!.expectedOffset - shift
    if (copiedOffset === undefined || run.copied!.expectedOffset !== partition.highWatermark) continue
    if (fromOffset !== Math.max(copiedOffset - shift, carriedOffsetOf(parts, run))) {
      yield* forbidCarryOver(parts, partition)
      continue
    }
    // The ranges must be loaded before this step, because the copy's open transactions will be aborted.
    yield* loadCarriedRanges(parts, run)
    runs[index] = withStep(parts, run, { fromOffset, nextOffset: nextOffsetOf(run) - shift })
  }
  return { ...segment, runs }
})

/** A copy that does not extend the last copies follows a rollback, and its source offsets are unknown. */
const forbidCarryOver = Effect.fnUntraced(function* (parts: CarryParts, partition: PartitionState): Checking<void> {
  const [{ state, recovery, report }, { topic, highWatermark }] = [parts, partition]
  const { mirror } = promotionNotesOf(state).get(topic)!
  if (unknownRangesProblem(state, mirror, topic) !== undefined) return
  const command = buildUnknownRanges(state, mirror, topic)
  if (command !== undefined && (yield* recovery.submit(command)).result === "configured")
    return yield* report(`topic ${topic.name} has copies from after a rollback, so it cannot get late records\n`)
  yield* reportDoubt(parts, partition, `has copies from offset ${highWatermark}, and a carry-over would repeat them`)
})

export const carriedOffsetOf = ({ state }: CarryParts, { topicId, partition }: RunSummary): number =>
  state.offsetMaps.get(topicId, partition).carriedOffset

type Step = Omit<CarriedRun, "afterOffset">

/** Clock errors can change the order of steps, so the log's progress may have passed the range already. */
const withStep = (parts: CarryParts, run: RunSummary, step: Step): RunSummary => {
  const afterOffset = carriedOffsetOf(parts, run)
  if (step.nextOffset <= afterOffset || skipsLateOffsets(parts, run, step)) return run
  return { ...run, carried: { ...step, afterOffset, fromOffset: Math.max(step.fromOffset, afterOffset) } }
}

/** Nothing shows whether the offsets before a step had no late records, or whether their segment is missing. */
const skipsLateOffsets = (parts: CarryParts, run: RunSummary, { fromOffset }: Step): boolean => {
  const { state, recovery, lacksBucket, hasEarlierGaps, overtakenOffsets } = parts
  const mayLackSteps = recovery.hasGaps() || lacksBucket || hasEarlierGaps || overtakenOffsets.has(partitionKeyOf(run))
  const partition = storedPartitionOf(state, run)
  if (partition === undefined || !mayLackSteps) return false
  const copiedOffset = isMirrored(partition.topic) ? partition.highWatermark : copiedOffsetOf(state, partition)
  return fromOffset > Math.max(carriedOffsetOf(parts, run), (copiedOffset ?? Infinity) - lastShiftOf(state, partition))
}

/** The log has all records below its progress, unless an earlier recovery has advanced that progress. */
const loadCarriedRanges = Effect.fnUntraced(function* (parts: CarryParts, run: RunSummary): Checking<Array<LateRange>> {
  const { state, recovery, carriedRanges, hasEarlierGaps } = parts
  const [key, nextOffset] = [partitionKeyOf(run), carriedOffsetOf(parts, run)]
  if (!carriedRanges.has(key)) {
    const partition = storedPartitionOf(state, run)
    const mayHaveCarried = partition !== undefined && (nextOffset > 0 || !isMirrored(partition.topic))
    const ranges =
      mayHaveCarried && (recovery.isResumed || hasEarlierGaps)
        ? yield* readCarriedRanges(parts, partition)
        : [{ fromOffset: 0, nextOffset }]
    carriedRanges.set(key, [...ranges])
  }
  return carriedRanges.get(key)!
})

/** Returns the part of the carried batch that the log lacks, and notes that the log will have the whole range. */
export const takeMissing = Effect.fnUntraced(function* (
  parts: CarryParts,
  run: RunSummary,
  range: LateRange,
  batch: Buffer
): Checking<Buffer | undefined> {
  const partition = storedPartitionOf(parts.state, run)
  const copied = partition && (yield* readCopiedRecords(parts, partition, range))
  const ranges = yield* loadCarriedRanges(parts, run)
  const carried = ranges.filter((each) => each.fromOffset < range.nextOffset && range.fromOffset < each.nextOffset)
  ranges.push(range)
  return filterLateBatch(
    batch,
    (offset, record) =>
      !carried.some(({ fromOffset, nextOffset }) => fromOffset <= offset && offset < nextOffset) &&
      copied?.get(offset) !== recordFingerprintOf(record)
  )
})

/** The new segment has the time and the bucket set of the original. A repeated invocation gives it the same id. */
export const planRemainder = Effect.fnUntraced(function* (
  parts: CarryParts,
  original: { readonly segment: FoundSegment; readonly run: RunSummary },
  step: Step,
  batch: Buffer
): Checking<FoundSegment> {
  const [{ segmentId, createdAtMs, stored }, { topicId, partition }] = [original.segment, original.run]
  const digits = hash("sha256", `${segmentId} ${topicId} ${partition} ${hash("sha256", batch)}`)
  const address = { ...stored.address, segmentId: withVersion(digits.slice(0, 32), "4"), createdAtMs }
  const summary = summarizeBatch(batch, 0, "create")
  const added = { topicId, partition, timestampType: "create", batch, summary } as const
  const { bytes, command } = yield* writeBatch(parts, address, added)
  const remainder = foundSegmentOf(command, { ...stored, unwritten: bytes }, bytes)
  return { ...remainder, runs: [withStep(parts, remainder.runs[0]!, step)] }
})

/** By fingerprint: the offset of a carried record, and whether this recovery has restored it. */
type CarriedRecords = Map<string, { readonly offset: number; readonly isNew: boolean }>

/**
 * Reviews the carried records after the replay. It reads them from the log, so a resumed recovery gets the same result.
 *
 * - It stores the source offsets that the progress of the carry-over does not cover (restored-ranges.ts).
 * - It lists the batches of idempotent producers that equal carried records. The lost log accepted only one of the two
 *   if the batch was a retry. Carried records have no producer id, and equal contents are no proof, so both are kept.
 *
 * Records that were appended before `sinceMs` are too old to have a retry in the recovered segments.
 */
export const reviewCarried = Effect.fnUntraced(function* (parts: CarryParts, sinceMs: number): Checking<void> {
  const { state, recovery, carriedRanges, backupSeq } = parts
  const notes = promotionNotesOf(state)
  const isRecent = ({ segment }: RunRef): boolean => segment.appendTimeMs >= sinceMs
  for (const partition of state.topics().flatMap((topic) => (isMirrored(topic) ? [] : topic.partitions))) {
    const place = { topicId: partition.topic.topicId, partition: partition.partition }
    const note = notes.get(partition.topic)
    const { carriedOffset } = state.offsetMaps.get(place.topicId, place.partition)
    const mayHaveNew =
      carriedRanges.has(partitionKeyOf(place)) || (recovery.isResumed && (note !== undefined || carriedOffset > 0))
    if (!mayHaveNew && carriedOffset === 0) continue
    const scan = { partition, fromOffset: note?.copiedOffsets[place.partition] ?? 0, isWanted: isRecent }
    const isWanted = (run: RunRef): boolean => isRecent(run) && (mayHaveNew || run.segment.seq <= backupSeq)
    const { ranges, records } = yield* readCarried(parts, { ...scan, isWanted })
    const uncovered = ranges.filter(({ nextOffset }) => nextOffset > carriedOffset)
    if (note !== undefined && uncovered.length > 0) yield* storeRanges(parts, note.mirror, partition, uncovered)
    if (records.size > 0) yield* listRetries(parts, scan, records)
  }
})

const readCarried = Effect.fnUntraced(function* (parts: CarryParts, scan: Scan) {
  const ranges: Array<LateRange> = []
  const records: CarriedRecords = new Map()
  const cursor = new RecordCursor()
  let unreadOffset: number | undefined
  yield* visitLoggedBatches(parts, scan, (bytes, at, { segment }) => {
    const range = readLateRange(bytes, at)
    if (range === undefined) return
    ranges.push(range)
    if (records.size >= recoveryLimits.recoveryCarriedRecordsMax) unreadOffset ??= batchHeader.baseOffset(bytes, at)
    if (unreadOffset !== undefined) return
    for (cursor.open(bytes, at); cursor.next();)
      records.set(recordFingerprintOf(cursor), { offset: cursor.offset, isNew: segment.seq > parts.backupSeq })
  })
  if (unreadOffset !== undefined) {
    const offsets = offsetsText(unreadOffset, scan.partition.highWatermark)
    const text = `${offsets} may repeat retries of producers: they have too many carried-over records to compare`
    yield* reportDoubt(parts, scan.partition, text)
  }
  return { ranges: mergeRanges(ranges), records }
})

const storeRanges = Effect.fnUntraced(function* (
  parts: CarryParts,
  mirror: string,
  partition: PartitionState,
  ranges: ReadonlyArray<LateRange>
): Checking<void> {
  const command = buildRestoredRanges(parts.state, mirror, partition, ranges)
  if (command !== undefined && (yield* parts.recovery.submit(command)).result === "configured") {
    const { name } = partition.topic
    const fix = `run \`meridian mirror carry-over ${mirror} --topic ${name}\``
    yield* parts.report(`${name}/${partition.partition} may lack late records of its source: ${fix}\n`)
    return
  }
  for (const { fromOffset, nextOffset } of ranges) {
    const text = `source ${offsetsText(fromOffset, nextOffset)} are restored, but a carry-over would repeat them`
    yield* reportDoubt(parts, partition, text)
  }
})

const listRetries = Effect.fnUntraced(function* (
  parts: CarryParts,
  scan: Scan,
  carried: CarriedRecords
): Checking<void> {
  const lines: Array<string> = []
  const cursor = new RecordCursor()
  const unreadable = yield* visitLoggedBatches(parts, scan, (bytes, at, { segment }) => {
    if (batchHeader.producerId(bytes, at) < 0 || batchHeader.isTransactional(bytes, at)) return
    for (cursor.open(bytes, at); cursor.next();) {
      const equal = carried.get(recordFingerprintOf(cursor))
      if (equal === undefined || (!equal.isNew && segment.seq <= parts.backupSeq)) continue
      const offsets = offsetsText(cursor.offset, batchHeader.nextOffset(bytes, at))
      return void lines.push(
        `${offsets} may repeat the carried-over records from offset ${equal.offset}. Both are kept`
      )
    }
  })
  for (const line of [...lines, ...unreadable]) yield* reportDoubt(parts, scan.partition, line)
})
