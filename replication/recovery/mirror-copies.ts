/**
 * Restores the records that mirrors copied after a backup, at the offsets of the source. The source may no longer
 * exist, and after a promotion the records of producers must follow the mirrored records.
 *
 * The buckets also contain mirrored runs that the lost log rejected, because two agents may copy the same offsets with
 * different run boundaries. So the recovery trims each run to the part that starts at its partition's end offset.
 */
import { Effect } from "effect"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"
import { type MutableLogState, type PartitionState } from "#core/log/state/log-state.ts"
import { type LogRecovery, type RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { isMirrored, promotionOf, termOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type SegmentBatch, SegmentBuilder } from "#core/segment/segment-builder.ts"
import { type BackupFacts } from "./backup-facts.ts"
import { type CommitOrder } from "./commit-order.ts"
import { listedAs } from "../mirror/forward/copied-sequences.ts"
import { clientProducerIdOf } from "../mirror/source/source-producer-ids.ts"
import { recoveryLimits } from "./limits.ts"
import { copiedRunFrom, type FoundSegment, nextOffsetOf, NO_PRODUCER } from "./found-segment.ts"
import { type PartsAt } from "./index-walk.ts"
import { readRunBatches } from "./later-outputs.ts"
import { type Checking, type LoaderParts, makeDurable, readAgain } from "./segment-loader.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { type ForwardedBatch, type RunSummary } from "#core/segment/run-summary.ts"
import { type Gap } from "../buckets/lost-offsets.ts"

export interface CopyParts extends LoaderParts, BackupFacts {
  readonly state: MutableLogState
  readonly partsAt: PartsAt
  readonly recovery: LogRecovery
  readonly entropy: Entropy["Service"]
  /**
   * The CRC of each partition's batch at offset 0, once it is known. The value is undefined if that batch cannot be
   * read.
   */
  readonly firstCrcs: Map<PartitionState, number | undefined>
  /** The topics to which a mirror is known to have written. */
  readonly copiedTopics: Set<Uuid>
  readonly order: Pick<CommitOrder, "isAnyCopyOf">
  /** Whether the buckets have packs, which prove that the lost log had reached format level 5. */
  readonly hasPacks: boolean
  readonly backupLevel: number
  /** Whether an earlier recovery may have skipped segments. */
  readonly hasEarlierGaps: boolean
}

export type FirstCopyParts = Pick<CopyParts, "state" | "copiedTopics" | "firstCrcs">

/**
 * Decides the author of a segment that either producers or a mirror may have written. A mirror wrote it if each run is
 * the first batch of its partition, or a repetition of that batch. A topic that is not a mirror topic now may have been
 * promoted, or this recovery may have just recreated it. In that case the log or another segment must prove that a
 * mirror wrote to the topic, because a producer can send the same bytes twice.
 */
export const resolveAuthor = Effect.fnUntraced(function* (
  parts: CopyParts,
  segment: FoundSegment
): Checking<FoundSegment> {
  const { state, firstCrcs, copiedTopics, order } = parts
  if (segment.author === "producers") return segment
  const partitions = segment.runs.map(({ topicId, partition }) => state.topicById(topicId)?.partitions[partition])
  for (const [index, partition] of partitions.entries()) {
    if (partition?.highWatermark === 0) firstCrcs.set(partition, segment.firstCrcs[index])
  }
  if (segment.author === "mirror") {
    for (const { topicId } of segment.runs) copiedTopics.add(topicId)
    return segment
  }
  // Below format level 5, only a mirror writes transactional batches.
  const isTransactional = segment.runs.some(({ batches }) => batches[0]!.transaction !== undefined)
  const isFirst = partitions.every((partition) => partition?.highWatermark === 0)
  let isCopy = isTransactional && isFirst && parts.backupLevel < FEATURE_LEVELS.transactions && !parts.hasPacks
  for (const [index, partition] of partitions.entries()) {
    if (partition === undefined) continue
    if (!mayHaveCopies(parts, partition) || (yield* readFirstCrc(parts, partition)) !== segment.firstCrcs[index]) {
      return { ...segment, author: "producers" }
    }
    const { topicId } = partition.topic
    isCopy ||=
      isMirrored(partition.topic) ||
      (partition.highWatermark > 0 && (copiedTopics.has(topicId) || order.isAnyCopyOf(topicId)))
  }
  return isCopy ? asFirstCopies(segment) : { ...segment, author: "producers" }
})

/** Decides the author if the segment itself proves it. That must precede the search for overtaken copies (overtaken-copies.ts). */
export const withProvenAuthor = (state: MutableLogState, segment: FoundSegment): FoundSegment =>
  segment.author === "either" && hasForwardedWrite(state, segment) ? asFirstCopies(segment) : segment

/** Returns whether the segment itself leaves open who wrote it. */
export const isAuthorUnproven = (state: MutableLogState, segment: FoundSegment): boolean =>
  segment.author === "either" && !hasForwardedWrite(state, segment)

/** Only a mirror brings back the producer ids under which this cluster forwards writes. A new topic is in term 0. */
const hasForwardedWrite = ({ clusterId }: MutableLogState, { forwarded }: FoundSegment): boolean =>
  forwarded
    .flat()
    .some(({ producerId }) => clientProducerIdOf({ clusterId: clusterId!, term: 0 }, producerId) !== undefined)

const asFirstCopies = (segment: FoundSegment): FoundSegment => ({
  ...segment,
  author: "mirror",
  runs: segment.runs.map(asFirstCopy)
})

/** Returns whether the topic is or was a mirror topic, or is so new that this recovery may have created it for a mirror's copies. */
const mayHaveCopies = ({ state, copiedTopics }: FirstCopyParts, { topic }: PartitionState): boolean =>
  copiedTopics.has(topic.topicId) || isMirrored(topic) || topic.createdAtMs > state.segments.forgottenMs

/** Returns false if no I/O is needed to tell that the batch with this CRC is not a mirror's first one. */
export const mayBeFirstCopy = (parts: FirstCopyParts, partition: PartitionState, crc: number): boolean =>
  mayHaveCopies(parts, partition) &&
  (parts.firstCrcs.has(partition) ? parts.firstCrcs.get(partition) === crc : partition.logStartOffset === 0)

const asFirstCopy = (run: RunSummary): RunSummary => {
  const { transaction, ...batch } = run.batches[0]!
  const begun = { kind: "begun", producerId: batch.producerId, offset: 0 } as const
  const copied = { expectedOffset: 0, transactions: transaction === undefined ? [] : [begun] }
  return { ...run, batches: [{ ...batch, ...NO_PRODUCER }], copied }
}

const readFirstCrc = Effect.fnUntraced(function* (
  { partsAt, buckets, firstCrcs, copiedTopics }: CopyParts,
  partition: PartitionState
): Checking<number | undefined> {
  if (!firstCrcs.has(partition) && partition.logStartOffset === 0) {
    const [first] = yield* partsAt(partition, 0)
    const batches = first?.run === undefined ? undefined : yield* readRunBatches(buckets, first.run)
    // The notes of promotions are deleted with their mirror.
    if (first?.run?.isCopied === true && !isOutputId(first.run.segment.segmentId))
      copiedTopics.add(partition.topic.topicId)
    firstCrcs.set(partition, batches === undefined ? undefined : batchHeader.crc(batches, 0))
  }
  return firstCrcs.get(partition)
})

/**
 * Finds the offsets of a mirrored run that are already occupied by a repetition of the partition's first batch. The
 * recovery mistook that repetition for a producer's batch, because it found out only later that a mirror wrote to the
 * topic. This function reads the index, so a second invocation of the recovery gets the same result.
 */
export const findDisplacedOffsets = Effect.fnUntraced(function* (
  { partsAt }: CopyParts,
  partition: PartitionState,
  run: RunSummary
): Checking<OffsetRange | undefined> {
  const { topic, logStartOffset, highWatermark } = partition
  const endOffset = Math.min(nextOffsetOf(run), highWatermark)
  let offset = run.copied!.expectedOffset
  if (offset >= endOffset || logStartOffset > 0 || isMirrored(topic)) return undefined
  const firstCrc = (yield* partsAt(partition, 0))[0]!.run?.crc
  let displaced: OffsetRange | undefined
  while (offset < endOffset) {
    const { baseOffset, nextOffset, run: held } = (yield* partsAt(partition, offset))[0]!
    if (baseOffset > 0 && held !== undefined && held.crc === firstCrc) {
      displaced = { baseOffset: displaced?.baseOffset ?? offset, nextOffset: Math.min(nextOffset, endOffset) }
    }
    offset = nextOffset
  }
  return displaced
})

/**
 * Trims each mirrored run so that it starts at the end of its partition. A run that starts beyond the end stays
 * unchanged, so the log rejects it as the lost log did. If `mayFollowGap` reports that earlier runs of the partition
 * may be missing, such a run is accepted instead, and the missing offsets are returned in `holes`.
 */
export const fitCopies = Effect.fnUntraced(function* (
  parts: CopyParts,
  segment: FoundSegment,
  mayFollowGap: (partition: PartitionState) => Effect.Effect<boolean, ObjectStoreError | RecoveryFailed>
): Checking<{ readonly fitted: FoundSegment; readonly holes: ReadonlyArray<Gap> }> {
  const { state } = parts
  const runs: Array<RunSummary> = []
  const holes: Array<Gap> = []
  let bytes: Buffer | undefined
  for (const run of segment.runs) {
    const partition = state.topicById(run.topicId)?.partitions[run.partition]
    const { expectedOffset } = run.copied!
    // The log rejects a copy that has a step at this point (carried-steps.ts), so it stays unchanged.
    const endOffset = partition === undefined || run.carried !== undefined ? expectedOffset : partition.highWatermark
    const isAfterHole = expectedOffset > endOffset && (yield* mayFollowGap(partition!))
    const overlaps =
      expectedOffset < endOffset && endOffset < nextOffsetOf(run) && !(yield* wasCutOff(parts, partition!, run))
    if (isAfterHole) holes.push({ partition: partition!, baseOffset: endOffset, nextOffset: expectedOffset })
    if (isAfterHole || overlaps) runs.push(copiedRunFrom((bytes ??= yield* readAgain(segment.stored)), run, endOffset))
    else runs.push(run)
  }
  const sequenced = runs.map((run, index) => withForwardedSequences(state, run, segment.forwarded[index]!))
  return { fitted: { ...segment, runs: sequenced }, holes }
})

/** Returns whether the backup of a promoted topic has the run's first offset, so that the lost log refused the run. */
const wasCutOff = Effect.fnUntraced(function* (
  parts: CopyParts,
  partition: PartitionState,
  { copied }: RunSummary
): Checking<boolean> {
  if (isMirrored(partition.topic) || copied!.expectedOffset < partition.logStartOffset) return false
  const { run } = (yield* parts.partsAt(partition, copied!.expectedOffset))[0]!
  return run !== undefined && run.segment.seq <= parts.firstBackupSeq
})

/**
 * Lists the run's idempotent batches under their clients' ids, as the mirror did, so that the log recognizes a retry
 * after a promotion. The ids depend on the topic's term, which rollbacks after the backup may have raised.
 */
const withForwardedSequences = (
  state: MutableLogState,
  run: RunSummary,
  batches: ReadonlyArray<ForwardedBatch>
): RunSummary => {
  const topic = state.topicById(run.topicId)
  if (topic === undefined || batches.length === 0) return run
  const firstTerm = promotionOf(state, topic)?.term ?? termOf(topic)
  const terms = Array.from({ length: 1 + recoveryLimits.recoveryRollbacksMax }, (_, rollbacks) => firstTerm + rollbacks)
  const forwarded = batches
    .filter(({ baseOffset }) => baseOffset >= run.copied!.expectedOffset)
    .flatMap((batch) => {
      const listed = terms
        .values()
        .map((term) => listedAs(state, term, batch.producerId))
        .find((each) => each !== undefined)
      return listed === undefined ? [] : [{ ...batch, ...listed }]
    })
  return forwarded.length === 0 ? run : { ...run, copied: { ...run.copied!, forwarded } }
}

/** Writes a segment with only this batch. Returns its bytes, and the command that commits it. */
export const writeBatch = Effect.fnUntraced(function* (
  parts: LoaderParts,
  address: SegmentAddress,
  batch: SegmentBatch
) {
  const builder = new SegmentBuilder()
  builder.add(batch)
  const { chunks, segmentBytes, blockOffsets, runs } = builder.seal(address)
  const ackedBuckets = yield* makeDurable(parts, { address, bytes: chunks[0], validBuckets: [] })
  const command = { kind: "commit-segment", ...address, ackedBuckets, segmentBytes, blockOffsets, runs } as const
  return { bytes: chunks[0], command }
})
