/**
 * Reads the batches of locked offsets, through the path of an ordinary fetch.
 *
 * The sequencer knows only offsets. The read shows which of them have no record for the group: transaction markers,
 * aborted records under read_committed, and the gaps that compaction, a mirror or an abandonment has left.
 *
 * Invariant: an offset is reported as empty only if the agent has read a batch at or after it, and all batches between.
 */
import { Effect } from "effect"
import { findAborted } from "#core/fetch/aborted-transactions.ts"
import { planFetch, type WantedPartition, wantedOf } from "#core/fetch/fetch-plan.ts"
import { type PartitionRead, readPlan } from "#core/fetch/fetch-read.ts"
import { type FetchResponseBudget } from "#core/fetch/response-budget.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import {
  byBaseOffset,
  joinRanges,
  rangesInside,
  rangesOutside,
  splitRanges
} from "#core/log/features/shares/offset-ranges.ts"
import { type PendingRange } from "#core/log/features/shares/share-partition.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Hold } from "#core/server/request.ts"
import { shareLimits } from "./limits.ts"

export type ReadServices = Parameters<typeof readPlan>[0] & {
  readonly log: CommitLog["Service"]
  readonly responseBudget: FetchResponseBudget
}

export interface LockedPartition {
  readonly state: PartitionState
  readonly ranges: ReadonlyArray<PendingRange>
}

export interface ReadBatch extends OffsetRange {
  readonly bytes: Buffer
}

interface Contents {
  /** The batches that have records for the group. */
  readonly batches: ReadonlyArray<ReadBatch>
  readonly empty: ReadonlyArray<OffsetRange>
  readonly isUnreadable: boolean
}

/** `ranges` are now the locked offsets that the batches cover. A limit on bytes or a failed read leaves others out. */
export interface LockedRead extends LockedPartition, Contents {}

export interface ReadOptions {
  readonly bytesMax: number
  readonly isCommittedOnly: boolean
  readonly hold: Hold
}

interface Span extends OffsetRange {
  readonly state: PartitionState
}

export const readLocked = Effect.fnUntraced(function* (
  services: ReadServices,
  locked: ReadonlyArray<LockedPartition>,
  options: ReadOptions
): Effect.fn.Return<ReadonlyArray<LockedRead>> {
  const spans = locked.flatMap(({ state, ranges }) => joinRanges(ranges, areNear).map((range) => ({ ...range, state })))
  const byPartition = Map.groupBy(yield* readSpans(services, spans, options), (_, at) => spans[at]!.state)
  return locked.map(({ state, ranges }) => {
    const parts = byPartition.get(state)!
    // One batch may reach into two spans.
    const batches = joinRanges(
      parts.flatMap((part) => part.batches),
      (left, right) => left.baseOffset === right.baseOffset
    )
    return {
      state,
      ranges: rangesInside(ranges, joinRanges(batches)),
      batches: [...new Set(splitRanges(ranges, batches).flatMap(([, batch]) => batch ?? []))],
      empty: joinRanges(parts.flatMap(({ empty }) => empty).sort(byBaseOffset)),
      isUnreadable: parts.some(({ isUnreadable }) => isUnreadable)
    }
  })
})

/** Reads beyond the locked offsets, so that one settlement skips a gap of any length. It returns at most one range. */
export const findEmptyFrom = Effect.fnUntraced(function* (
  services: ReadServices,
  { state, ranges }: LockedPartition,
  options: Omit<ReadOptions, "bytesMax">
): Effect.fn.Return<ReadonlyArray<OffsetRange>> {
  const span = { state, baseOffset: ranges[0]!.baseOffset, nextOffset: state.highWatermark }
  const [contents] = yield* readSpans(services, [span], { ...options, bytesMax: shareLimits.shareSearchBytes })
  return contents!.empty.filter(({ baseOffset }) => baseOffset === span.baseOffset)
})

const areNear = (left: OffsetRange, right: OffsetRange): boolean =>
  right.baseOffset - left.nextOffset <= shareLimits.shareReadGapOffsets

const readSpans = Effect.fnUntraced(function* (
  services: ReadServices,
  spans: ReadonlyArray<Span>,
  { bytesMax, isCommittedOnly, hold }: ReadOptions
): Effect.fn.Return<ReadonlyArray<Contents>> {
  const { abandoned } = services.log.state
  const wanted = spans.map(({ state, baseOffset: offset, nextOffset }): WantedPartition => ({
    ...wantedOf(state, { offset, bytesMax, isCommittedOnly }),
    endOffset: nextOffset,
    ...(abandoned.affects(state) && { abandoned })
  }))
  const takeShare = () => {
    const share = services.responseBudget.take(bytesMax)
    hold(() => share.shrinkTo(0))
    return share
  }
  const planning = planFetch(services.pages, wanted, takeShare, services.runs.fetchSpanBytes())
  const planned = Effect.isEffect(planning) ? yield* planning : planning
  const { results, bytes } = yield* readPlan(services, planned, hold)
  planned.share.shrinkTo(bytes + planned.pinnedBytes)
  return yield* Effect.forEach(wanted, (each) => findContents(services, each, results.get(each)!), {
    concurrency: limits.indexPageReadsInFlight
  })
})

const UNREADABLE: Contents = { batches: [], empty: [], isUnreadable: true }

const findContents = ({ pages }: ReadServices, wanted: WantedPartition, read: PartitionRead): Effect.Effect<Contents> =>
  Effect.match(findAborted(pages, wanted, read.records), {
    // IndexPages has already logged the failure.
    onFailure: () => UNREADABLE,
    onSuccess: (aborted) => {
      if (read.errorCode === errorCodes.KAFKA_STORAGE_ERROR) return UNREADABLE
      const byProducer = Map.groupBy(aborted, ({ producerId }) => producerId)
      const isAborted = ({ bytes, nextOffset }: ReadBatch): boolean =>
        batchHeader.isTransactional(bytes, 0) &&
        (byProducer.get(batchHeader.producerId(bytes, 0)) ?? []).some(
          ({ firstOffset, lastOffset }) => firstOffset < nextOffset && nextOffset <= lastOffset + 1
        )
      const batches = read.records
        .flatMap((chunk) => batchHeader.splitBatches(chunk))
        .filter((bytes) => !batchHeader.isControl(bytes, 0) && batchHeader.recordCount(bytes, 0) > 0)
        .map((bytes) => ({
          bytes,
          baseOffset: batchHeader.baseOffset(bytes, 0),
          nextOffset: batchHeader.nextOffset(bytes, 0)
        }))
        .filter((batch) => !isAborted(batch))
      const nextOffset = Math.max(read.nextOffset, read.followingOffset ?? -1)
      return {
        batches,
        empty: rangesOutside([{ baseOffset: wanted.offset, nextOffset }], batches),
        isUnreadable: false
      }
    }
  })
