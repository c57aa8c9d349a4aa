/**
 * Derives from the bytes of a segment whether producers or a mirror wrote it, and builds the matching commit command
 * [pure].
 *
 * A segment contains either batches of producers or batches that a mirror copied, because mirrors have their own
 * segment buffer. The segment format does not record which kind it is, but the batch headers show it. A producer's
 * batch has base offset 0, a record for each offset and valid producer fields, and is not a control batch. A copied
 * batch has the offset of its source. Only the first copied batch of a partition can look like a producer's batch, and it
 * has a leader epoch, unless an agent before 0.4.0 converted it. The batches of a carry-over look like those of producers,
 * but can share a segment with copies.
 */
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { checkProducerFields } from "#core/records/validate-batch.ts"
import { decodeFooter, encodeSegmentTail, type SegmentIndex } from "#core/segment/segment-format.ts"
import { assert } from "#core/model/assert.ts"
import { type LateRange } from "../mirror/carry-over/late-ranges.ts"
import { readLateRange } from "../mirror/carry-over/late-records.ts"
import { buildCopy, isPromotionMarker } from "../mirror/copy/copied-batches.ts"
import { findForwarded } from "../mirror/forward/copied-sequences.ts"
import { recoveryLimits } from "./limits.ts"
import { type StoredSegment } from "./unknown-segments.ts"
import { batchCountOf, type CommitBatches } from "#core/log/features/segments/format.ts"
import { type BatchSummary, type ForwardedBatch, type RunSummary } from "#core/segment/run-summary.ts"

export type FoundSegment = CommitBatches & {
  /** For an inline commit, the key and the copies are those of its pack. */
  readonly stored: StoredSegment
  /**
   * `either` means that the author is ambiguous, because every run is one batch at offset 0 with a leader epoch. The
   * runs are then described as if producers wrote them.
   */
  readonly author: "producers" | "mirror" | "either"
  /** In a mirror's segment, the runs that consist of the abort markers of a promotion. */
  readonly promotionRuns?: ReadonlyArray<RunSummary>
  /** For each run of a segment that a mirror may have written, the last idempotent batches, with their ids at the source. */
  readonly forwarded: ReadonlyArray<ReadonlyArray<ForwardedBatch>>
  /** For each run of a carry-over, the source offsets of its records. Undefined if there is no such run. */
  readonly lateRanges?: ReadonlyArray<LateRange | undefined>
  /** The indexes of the overtaken copies whose records are not carried over (overtaken-copies.ts). */
  readonly refusedRuns?: ReadonlySet<number>
  /** The batches that the log gets from other attempts instead (earlier-attempts.ts). */
  readonly replaced?: ReadonlySet<BatchSummary>
  /** For each run, the CRC in the header of its first batch. */
  readonly firstCrcs: ReadonlyArray<number>
  /**
   * The CRC of each batch's records, by run and batch. It stays the same if a client puts a new timestamp into the
   * header of a retry.
   */
  readonly recordCrcs: ReadonlyArray<ReadonlyArray<number>>
}

/** The fields of a batch summary that turn off the log's sequence check. */
export const NO_PRODUCER = { producerId: -1, producerEpoch: -1, baseSequence: -1 }

/** Marks batches as replaced. Each loses its producer, so that it is not mistaken for a retry of its replacement. */
export const withReplaced = (segment: FoundSegment, batches: ReadonlySet<BatchSummary>): FoundSegment => {
  if (batches.size === 0) return segment
  const replaced = new Set<BatchSummary>()
  const replace = (batch: BatchSummary): BatchSummary => {
    if (!batches.has(batch)) return batch
    const omitted = { offsetCount: batch.offsetCount, maxTimestampMs: batch.maxTimestampMs, ...NO_PRODUCER }
    replaced.add(omitted)
    return omitted
  }
  return { ...segment, runs: segment.runs.map((run) => ({ ...run, batches: run.batches.map(replace) })), replaced }
}

export const foundSegmentOf = (command: CommitBatches, stored: StoredSegment, bytes: Buffer): FoundSegment => {
  let isCopy = false
  let isProduced = false
  const transactional = new Set<BatchSummary>()
  const recordCrcs = command.runs.map(({ byteOffset, batches, timestampType }) => {
    let next = byteOffset
    return batches.map((batch) => {
      const at = next
      const length = batchHeader.batchBytes(bytes, at)
      next += length
      if (batchHeader.isTransactional(bytes, at)) transactional.add(batch)
      isCopy ||= cannotBeProduced(bytes, at)
      isProduced ||= at > byteOffset || batchHeader.leaderEpoch(bytes, at) < 0 || timestampType === "append"
      return recordCrcOf(bytes, at, length)
    })
  })
  const firstCrcs = command.runs.map(({ byteOffset }) => batchHeader.crc(bytes, byteOffset))
  const lateRanges = command.runs.map(({ byteOffset: at }) =>
    batchHeader.leaderEpoch(bytes, at) < 0 && !cannotBeProduced(bytes, at) ? readLateRange(bytes, at) : undefined
  )
  const hasCarried = lateRanges.some((range) => range !== undefined)
  isCopy ||= hasCarried && lateRanges.includes(undefined)
  const sourceIdOf = (id: number) => (id >= 0 ? { producerId: id } : undefined)
  const forwarded =
    isCopy || !isProduced ? command.runs.map((run) => findForwarded(bytesOfRun(bytes, run), sourceIdOf)) : []
  const found = { ...command, stored, firstCrcs, recordCrcs, forwarded, ...(hasCarried && { lateRanges }) }
  if (!isCopy)
    return { ...found, author: isProduced ? "producers" : "either", runs: withRoles(command.runs, transactional) }
  const index = indexOf(bytes)
  const runs = command.runs.map((run, number) => {
    const nextOffset = nextOffsetOf(copiedRunFrom(bytes, run, 0))
    return copiedRunFrom(bytes, run, nextOffset - index.runs[number]!.offsetCount)
  })
  const promotionRuns = runs.filter(({ byteOffset }) => isPromotionMarker(bytes, byteOffset))
  return { ...found, author: "mirror", runs, promotionRuns }
}

/** The log does not check a batch's transaction during a recovery, so only `kind` has a meaning. */
const RECORDS = { kind: "records", seenSeq: 0, addsPartition: false } as const

const withRoles = (
  runs: ReadonlyArray<RunSummary>,
  transactional: ReadonlySet<BatchSummary>
): ReadonlyArray<RunSummary> => {
  const withRole = (batch: BatchSummary) => (transactional.has(batch) ? { ...batch, transaction: RECORDS } : batch)
  return transactional.size === 0 ? runs : runs.map((run) => ({ ...run, batches: run.batches.map(withRole) }))
}

export const recordCrcOf = (batches: Buffer, at: number, length: number): number =>
  crc32c(batches.subarray(at + batchHeader.BATCH_HEADER_BYTES, at + length))

const cannotBeProduced = (bytes: Buffer, at: number): boolean =>
  batchHeader.baseOffset(bytes, at) > 0 ||
  batchHeader.recordCount(bytes, at) !== batchHeader.offsetCount(bytes, at) ||
  batchHeader.isControl(bytes, at) ||
  checkProducerFields(bytes, at) !== undefined

/**
 * Returns the part of a copied run that can be appended to a partition whose end offset is `expectedOffset`. The run
 * must end after that offset.
 */
export const copiedRunFrom = (segment: Buffer, run: RunSummary, expectedOffset: number): RunSummary => {
  const { topicId, partition } = run
  const all = bytesOfRun(segment, run)
  let skipped = 0
  batchHeader.walkBatches(all, (at, length) => {
    if (batchHeader.lastOffset(all, at) < expectedOffset) skipped = at + length
  })
  const rest = all.subarray(skipped)
  const { summary, copied } = buildCopy({ topicId, partition, expectedOffset }, rest).batch
  const place = { byteOffset: run.byteOffset + skipped, byteLength: rest.length, crc: crc32c(rest) }
  return { ...run, ...place, batches: [summary], copied: copied! }
}

/** Returns the number of batches, plus an equivalent for the bytes of an inline commit, which stay in memory. */
export const weightOf = (command: CommitBatches): number =>
  batchCountOf(command) +
  (command.kind === "commit-inline" ? Math.floor(command.bytes.length / recoveryLimits.recoveryBytesPerBatch) : 0)

/** Returns the offset after the last record of a copied run. */
export const nextOffsetOf = ({ copied, batches }: RunSummary): number =>
  batches.reduce((offset, { offsetCount }) => offset + offsetCount, copied?.expectedOffset ?? 0)

/** Returns whether the segment has mirrored batches that include the offset at the partition's high watermark. */
export const continuesCopy = ({ runs }: CommitBatches, { topic, partition, highWatermark }: PartitionState): boolean =>
  runs.some(
    (run) =>
      run.topicId === topic.topicId &&
      run.partition === partition &&
      (run.copied?.expectedOffset ?? Infinity) <= highWatermark &&
      highWatermark < nextOffsetOf(run)
  )

/**
 * Returns a copy of the segment with another id and creation time. The size of the segment and the byte offsets of its
 * runs stay the same.
 */
export const withAddress = (bytes: Buffer, { segmentId, createdAtMs }: SegmentAddress): Buffer => {
  const { footerOffset, runs } = indexOf(bytes)
  return Buffer.concat([bytes.subarray(0, footerOffset), encodeSegmentTail({ segmentId, createdAtMs, runs })])
}

export const bytesOfRun = (segment: Buffer, { byteOffset, byteLength }: RunSummary): Buffer =>
  segment.subarray(byteOffset, byteOffset + byteLength)

const indexOf = (bytes: Buffer): SegmentIndex => {
  const footer = decodeFooter(bytes, bytes.length)
  assert(footer.kind === "index", "a whole segment has its footer")
  return footer.index
}
