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
 * - The progress never passes source offsets whose segment may be missing (carried-review.ts).
 */
import { hash } from "node:crypto"
import { Effect } from "effect"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { withVersion } from "#core/model/uuid.ts"
import { SegmentBuilder } from "#core/segment/segment-builder.ts"
import { summarizeBatch } from "#core/segment/segment-summary.ts"
import { type LateRange } from "../mirror/carry-over/late-ranges.ts"
import { filterLateBatch } from "../mirror/carry-over/late-records.ts"
import { buildUnknownRanges, unknownRangesProblem } from "../mirror/carry-over/restored-ranges.ts"
import { recordFingerprintOf } from "./batch-fingerprints.ts"
import { reportDoubt } from "./doubts.ts"
import { storedPartitionOf } from "./ended-transactions.ts"
import { bytesOfRun, type FoundSegment, foundSegmentOf, nextOffsetOf } from "./found-segment.ts"
import { type CopyParts } from "./mirror-copies.ts"
import { makeDurable, readAgain } from "./segment-loader.ts"
import { type Checking } from "./sequence-check.ts"
import {
  copiedOffsetOf,
  lastShiftOf,
  promotionNotesOf,
  readCarriedRanges,
  readCopiedRecords,
  type ReaderParts
} from "./source-records.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { type CarriedRun, type RunSummary } from "#core/log/format/run.ts"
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
  if (!hasFeature(state, "sourceWrites")) return segment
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
  const builder = new SegmentBuilder()
  builder.add({ topicId, partition, timestampType: "create", batch, summary: summarizeBatch(batch, 0, "create") })
  const { chunks, segmentBytes, blockOffsets, runs } = builder.seal(address)
  const ackedBuckets = yield* makeDurable(parts, { address, bytes: chunks[0], validBuckets: [] })
  const command = { kind: "commit-segment", ...address, ackedBuckets, segmentBytes, blockOffsets, runs } as const
  const unwritten = { bytes: segmentBytes, build: Effect.succeed(chunks[0]) }
  const remainder = foundSegmentOf(command, { ...stored, unwritten }, chunks[0])
  return { ...remainder, runs: [withStep(parts, remainder.runs[0]!, step)] }
})
