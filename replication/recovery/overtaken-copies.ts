/**
 * Restores the copies of a mirror that were made before a promotion, but that the recovery finds only after records of
 * producers. Either the promotion refused such an *overtaken* copy, or an earlier recovery could not read it.
 *
 *     the log            copy 0   copy 1   own
 *     overtaken copy                       copy 2   copy 3
 *     result             copy 0   copy 1   own      carried 2   carried 3
 *
 * Invariants:
 * - An overtaken copy is never appended as a copy. Its records are carried over, so they state their source offsets, and
 *   no carry-over repeats them.
 * - A run with transactions is left to the next carry-over, because only the source knows which of them committed.
 */
import { Effect } from "effect"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { isAmbiguousId } from "#core/log/state/producer-id-ranges.ts"
import { isMirrored, promotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildLateBatch } from "../mirror/carry-over/late-records.ts"
import { hasTransactions } from "../mirror/copy/copied-batches.ts"
import { shiftBatches } from "../mirror/copy/shifted-source.ts"
import { acceptedOffsetOf } from "../mirror/forward/write-rules.ts"
import { untranslatedIdOf } from "../mirror/source/source-producer-ids.ts"
import { carriedOffsetOf, type CarryParts, planRemainder, REJECTED_STEP, takeMissing } from "./carried-steps.ts"
import { offsetsText, reportDoubt } from "./doubts.ts"
import { bytesOfRun, type FoundSegment, nextOffsetOf } from "./found-segment.ts"
import { type Checking, readAgain } from "./segment-loader.ts"
import { copiedOffsetOf, hasOtherRecords, lastShiftOf, promotionNotesOf } from "./source-records.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { type RunSummary } from "#core/segment/run-summary.ts"

interface Copy {
  readonly segment: FoundSegment
  readonly run: RunSummary
  readonly partition: PartitionState
  /** Whether an earlier recovery has skipped the segment. */
  readonly isLate: boolean
}

/** Commits the records of the overtaken runs with `commit`, and returns a segment in which the log rejects those runs. */
export const carryOvertakenCopies = Effect.fnUntraced(function* <E>(
  parts: CarryParts,
  { segment, isLate }: Pick<Copy, "segment" | "isLate">,
  commit: (remainder: FoundSegment) => Effect.Effect<void, E>
) {
  if (segment.author !== "mirror") return segment
  const runs = [...segment.runs]
  const refusedRuns = new Set<number>()
  for (const [index, run] of segment.runs.entries()) {
    const partition = parts.state.topicById(run.topicId)?.partitions[run.partition]
    if (partition === undefined || isMirrored(partition.topic) || run.carried !== undefined) continue
    if (segment.promotionRuns?.includes(run) === true) continue
    const copy = { segment, run, partition, isLate }
    const own = yield* findOvertaker(parts, copy)
    if (own === undefined) continue
    const key = partitionKeyOf(run)
    parts.overtakenOffsets.set(key, Math.max(parts.overtakenOffsets.get(key) ?? 0, nextOffsetOf(run)))
    // If the backup has the producers' records, the lost log has certainly refused the copy.
    const isCarried = own.segment.seq > parts.firstBackupSeq && (yield* carry(parts, copy, own.baseOffset, commit))
    runs[index] = { ...run, carried: REJECTED_STEP }
    if (!isCarried) refusedRuns.add(index)
  }
  return { ...segment, runs, refusedRuns }
})

/** Returns the first run after the partition's copies if it has overtaken this copy. A copy that follows a rollback has none. */
const findOvertaker = Effect.fnUntraced(function* (parts: CarryParts, copy: Copy): Checking<RunRef | undefined> {
  const { state, overtakenOffsets, firstBackupSeq, backupSeq } = parts
  const { run, partition, isLate } = copy
  const { expectedOffset } = run.copied!
  const carriedOffset = carriedOffsetOf(parts, run) + lastShiftOf(state, partition)
  if (expectedOffset === partition.highWatermark && expectedOffset === carriedOffset) return undefined
  const own = yield* findFirstOwnRun(parts, copy)
  if (own === undefined || nextOffsetOf(run) <= own.baseOffset) return undefined
  const continuesCopies = expectedOffset <= Math.max(own.baseOffset, overtakenOffsets.get(partitionKeyOf(run)) ?? 0)
  if (continuesCopies || (isLate && firstBackupSeq < own.segment.seq && own.segment.seq <= backupSeq)) return own
  yield* reportTakenOffsets(parts, copy)
  return undefined
})

/** The recovery also restores failed writes, which can take the offsets of the copies that followed a rollback. */
const reportTakenOffsets = Effect.fnUntraced(function* (parts: CarryParts, { run, partition }: Copy): Checking<void> {
  const [{ expectedOffset }, { highWatermark }] = [run.copied!, partition]
  if (expectedOffset >= highWatermark) return
  const { run: last } = (yield* parts.partsAt(partition, highWatermark - 1))[0]!
  if (last?.isCopied === true) return
  const offsets = offsetsText(expectedOffset, Math.min(highWatermark, nextOffsetOf(run)))
  yield* reportDoubt(
    parts,
    partition,
    `${offsets} are missing from the mirror's copies: other records have their place`
  )
})

/** Returns the first run that no mirror has copied. A merged run beyond the promotion does not count as a copy. */
const findFirstOwnRun = Effect.fnUntraced(function* (
  { state, partsAt, firstCrcs, copiedEnds }: CarryParts,
  { segment, run, partition }: Copy
): Checking<RunRef | undefined> {
  const copiedOffset = copiedOffsetOf(state, partition)
  // The first copy of a new topic, and its repetitions, can be restored as batches of a producer (found-segment.ts).
  const mayStartWithCopy =
    copiedOffset === undefined &&
    (run.copied!.expectedOffset > 0 || firstCrcs.get(partition) === segment.firstCrcs[segment.runs.indexOf(run)])
  const hasFirst = partition.logStartOffset === 0 && partition.highWatermark > 0
  const firstCrc = mayStartWithCopy && hasFirst ? (yield* partsAt(partition, 0))[0]!.run?.crc : undefined
  let offset = Math.max(partition.logStartOffset, copiedOffset ?? 0, copiedEnds.get(partition) ?? 0)
  while (offset < partition.highWatermark) {
    for (const { run: held, nextOffset } of yield* partsAt(partition, offset)) {
      const isOwn = held?.isCopied !== true || (copiedOffset !== undefined && isOutputId(held.segment.segmentId))
      if (held !== undefined && isOwn && held.crc !== firstCrc) return { ...held, baseOffset: offset }
      offset = nextOffset
      copiedEnds.set(partition, offset)
    }
  }
  return undefined
})

/** Returns false if the records must be left to the next carry-over. */
const carry = Effect.fnUntraced(function* <E>(
  parts: CarryParts,
  copy: Copy,
  ownOffset: number,
  commit: (remainder: FoundSegment) => Effect.Effect<void, E>
) {
  const { state } = parts
  const { segment, run, partition } = copy
  const firstOffset = Math.max(run.copied!.expectedOffset, copiedOffsetOf(state, partition) ?? ownOffset)
  const offsets = offsetsText(firstOffset, nextOffsetOf(run))
  const { key } = segment.stored
  const shift = lastShiftOf(state, partition)
  const batches = yield* readSourceBatches(copy, firstOffset, shift)
  if (hasTransactions(batches)) {
    const why = `records of producers have overtaken the mirror's copy in ${key}`
    yield* reportDoubt(parts, partition, `${offsets} are missing: ${why}. Carry them over from the source`)
    return false
  }
  const mirror = promotionNotesOf(state).get(partition.topic)?.mirror ?? ""
  // The copy's forwarded writes may have been acknowledged, so only their proven retries are left out.
  const promotion = { term: promotionOf(state, partition.topic)?.term ?? 0, isUndrained: true } as const
  const compared = yield* findUnretried(parts, partition, batches)
  const nextOffset = nextOffsetOf(run) - shift
  for (let fromOffset = firstOffset - shift; fromOffset < nextOffset;) {
    const to = { mirror, issuer: state, promotion, producers: partition.producers, compared }
    const { batch, ...late } = buildLateBatch(to, batches, { fromOffset, nextOffset })
    const range = { fromOffset, nextOffset: late.nextOffset }
    const missing = batch && (yield* takeMissing(parts, run, range, batch))
    fromOffset = late.nextOffset
    if (missing === undefined) continue
    const text = `source ${offsetsText(range.fromOffset, range.nextOffset)} are carried over from ${key}, after newer records`
    yield* reportDoubt(parts, partition, text)
    const sequences = missing === batch && late.sequences.length > 0 ? { sequences: late.sequences } : {}
    yield* commit(yield* planRemainder(parts, { segment, run }, { ...range, ...sequences }, missing))
  }
  return true
})

/** Returns `Destination.compared` for the batches whose sequences would wrongly count as proof of a retry. */
const findUnretried = Effect.fnUntraced(function* (
  parts: CarryParts,
  partition: PartitionState,
  batches: Buffer
): Checking<ReadonlyMap<number, boolean>> {
  const compared = new Map<number, boolean>()
  for (const batch of batchHeader.splitBatches(batches)) {
    const producerId = untranslatedIdOf(parts.state, batchHeader.producerId(batch, 0))
    const offset = acceptedOffsetOf(partition.producers?.get(producerId), batch, 0) ?? -1
    // Two producers may share an id. If their records are equal, carried-steps.ts lists them. One producer may also have
    // reused the sequence of a failed write that this recovery has restored.
    if (isAmbiguousId(parts.state, producerId) || (yield* hasOtherRecords(parts, partition, offset, batch)))
      compared.set(batchHeader.baseOffset(batch, 0), false)
  }
  return compared
})

/** Returns the run's batches from an offset on, with the source's offsets. */
const readSourceBatches = Effect.fnUntraced(function* (
  { segment, run }: Copy,
  fromOffset: number,
  shift: number
): Checking<Buffer> {
  const bytes = Buffer.from(bytesOfRun(yield* readAgain(segment.stored), run))
  const batches: Array<Buffer> = []
  batchHeader.walkBatches(bytes, (at, length) => {
    if (batchHeader.nextOffset(bytes, at) <= fromOffset) return
    batches.push(shiftBatches(bytes.subarray(at, at + length), -shift))
  })
  return Buffer.concat(batches)
})
