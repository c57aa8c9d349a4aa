/**
 * Keeps the sequencer from acknowledging anything on the strength of a copy that may be lost [pure].
 * See docs/internals/decisions/0039-placement.md.
 *
 * A duplicate appends nothing, so its acknowledgement vouches for the original's bytes. The sequencer cannot know
 * whether a region is lost, so it requires that the original is as durable as the retry:
 *
 *     the original is                                  the retry gets
 *     abandoned                                        outOfOrderSequence
 *     only in a region that did not write the retry    originalAtRisk, until it is copied or abandoned
 *     anywhere else                                    its result as a duplicate
 *
 * Where the log state does not show the original's place, the rules refuse, and the agent looks it up
 * (core/produce/retries/retry-review.ts). The agent also checks that its own region still has an original.
 */
import { type BatchResult } from "#core/log/format/batch-result.ts"
import { decidingProducerOf } from "#core/log/state/producer-id-ranges.ts"
import { endOffsetOf, originalOffsetsOf } from "#core/log/state/producer-states.ts"
import { overlaps } from "./segment-risks.ts"
import { type TransactionalProducer } from "../transactions/transaction-table.ts"
import { regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type DecideContext, type SharedOverlay } from "../feature.ts"
import { type PartitionRange, type TopicPartition } from "#core/log/format/partition.ts"
import { type CommitBatches } from "../segments/format.ts"
import { type BatchSummary } from "#core/segment/run-summary.ts"
import { soleRegionsOf } from "./sole-copies.ts"
import { type BaseView } from "#core/log/state/base-state.ts"
import { firstOffsetAfter } from "#core/log/state/topic-state.ts"

/** Returns the reason why a duplicate must not be acknowledged, or undefined if it may be. */
export const duplicateRefusal = (
  context: DecideContext,
  retry: CommitBatches,
  { topicId, partition: index }: TopicPartition,
  batch: BatchSummary
): Exclude<BatchResult, "accepted"> | undefined => {
  const { overlay } = context
  const partition = overlay.storedPartition(topicId, index)!
  const firstOffset = partition.transactionStartOf(batch.producerId) ?? partition.logStartOffset
  const producer = decidingProducerOf((key) => partition.producer(key), batch)!
  const offsets = originalOffsetsOf(producer, batch, firstOffset)
  const original = { topicId, partition: index, ...offsets }
  if (overlay.risks.abandoned.lastRangeIn(original) !== undefined) return "outOfOrderSequence"
  const own = retry.kind === "commit-segment" ? (retry.atRiskIn ?? regionOfLocalSet(retry.bucketSet)) : undefined
  const regions = [...soleRegionsOf(overlay.applied, original), ...soleRegionsInEntry(context, original)]
  return regions.every((region) => region === own) ? undefined : "originalAtRisk"
}

/** The counterpart of `soleRegionsOf` for the commits of the entries in flight, and of the entry that is being decided. */
const soleRegionsInEntry = (context: DecideContext, range: PartitionRange): ReadonlyArray<string> =>
  [...context.inFlight, context].flatMap(({ effects }) => soleRegionsAmong(effects, range))

const soleRegionsAmong = (effects: DecideContext["effects"], range: PartitionRange): ReadonlyArray<string> =>
  effects.flatMap((effect, index) => {
    if (effect.kind !== "segment-committed") return []
    const next = effects[index + 1]
    const region = next?.kind === "segment-at-risk" ? next.segment.region : regionOfLocalSet(effect.bucketSet)
    if (region === undefined) return []
    const run = effect.runs.find((each) => each.topicId === range.topicId && each.partition === range.partition)
    if (run === undefined || run.baseOffset < 0) return []
    const nextOffset = run.batches.reduce((offset, { offsetCount }) => offset + offsetCount, run.baseOffset)
    return overlaps({ baseOffset: run.baseOffset, nextOffset }, range) ? [region] : []
  })

/**
 * Returns whether offsets were abandoned between the first and the last record of the open transaction in a partition.
 */
export const mayHaveLostRecords = (overlay: SharedOverlay, producer: TransactionalProducer): boolean => {
  const { abandoned } = overlay.risks
  if (abandoned.all.length === 0) return false
  return spansOf(overlay, producer).some((span) => abandoned.lastRangeIn(span) !== undefined)
}

/** Returns whether an entry after `checkedSeq` may have given the open transaction records that only one region has. */
export const hasUncheckedRecords = (
  context: DecideContext,
  producer: TransactionalProducer,
  checkedSeq: number
): boolean => {
  const { overlay } = context
  return spansOf(overlay, producer).some((span) => {
    const unchecked = { ...span, baseOffset: Math.max(span.baseOffset, endOffsetAt(overlay.applied, span, checkedSeq)) }
    if (unchecked.baseOffset >= unchecked.nextOffset) return false
    return soleRegionsOf(overlay.applied, unchecked).length + soleRegionsInEntry(context, unchecked).length > 0
  })
}

/** Returns the offsets from the first to the last record of the open transaction, for each partition. */
const spansOf = (overlay: SharedOverlay, { producerId, open }: TransactionalProducer): ReadonlyArray<PartitionRange> =>
  (open?.partitions() ?? []).flatMap((place) => {
    const partition = overlay.storedPartition(place.topicId, place.partition)
    const baseOffset = partition?.transactionStartOf(producerId)
    const nextOffset = endOffsetOf(partition?.producer(producerId))
    return baseOffset === undefined ? [] : [{ ...place, baseOffset, nextOffset }]
  })

/** Returns the partition's high watermark after an earlier entry, or 0 if the runs in memory do not show it. */
const endOffsetAt = (state: BaseView, { topicId, partition: index }: TopicPartition, seq: number): number => {
  const partition = state.storedTopicById(topicId)?.partitions[index]
  return partition === undefined || seq < state.indexedSeq ? 0 : firstOffsetAfter(partition, seq)
}
