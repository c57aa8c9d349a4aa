/**
 * Reviews the sequencer's result for a retry, by looking at its original (docs/internals/decisions/0039).
 *
 * The sequencer reads neither index pages nor buckets (core/log/features/risks/lost-copy-rules.ts). It refuses every
 * duplicate whose original *may* be lost, and a client may then write intact records again. It also accepts a duplicate
 * from the only region that has the original, although that region's bucket may have been replaced by an empty one.
 *
 *     the original is                                        the retry gets
 *     only in another region, or cannot be located now       originalAtRisk
 *     abandoned                                              the sequencer's refusal
 *     only in this region, whose buckets do not return it    no response: the review fails
 *     as durable as the topic's placement requires           its result as a duplicate
 *
 * In a mirror topic, the original is at the source. The review fails only if neither cluster can show it.
 *
 * If the review fails, the handler must close the connection. The producer's next batch may already have succeeded, and
 * librdkafka would take that response as proof that this one is stored.
 */
import { Effect } from "effect"
import { loadRunAt, visitRuns } from "#core/fetch/run-lookup.ts"
import { isDuplicate } from "#core/log/format/batch-result.ts"
import { sequenceExclusion } from "#core/log/features/segments/segment-rules.ts"
import { type PartitionState, type RunRef, type SegmentRef } from "#core/log/state/log-state.ts"
import { decidingProducerOf } from "#core/log/state/producer-id-ranges.ts"
import {
  isSequenceAfter,
  originalOffsetsOf,
  type ProducerState,
  sequenceAfter
} from "#core/log/state/producer-states.ts"
import { type Abandoned } from "#core/log/features/risks/segment-risks.ts"
import { soleRegionOf, soleRegionsOf } from "#core/log/features/risks/sole-copies.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { bucketSetOfTopic, localSetOf, placementOf } from "#core/model/topic-placement.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type SegmentUnreadable } from "#core/ports/segment-store.ts"
import { type BatchOutcome } from "#core/produce/produced-batch.ts"
import { impliedRangesOf, ORIGINAL_AT_RISK } from "./implied-acks.ts"
import { probeSoleCopies, type ProbeServices } from "./copy-probe.ts"
import { type ClusterView } from "#core/ports/cluster-view.ts"
import { type ProbeSource } from "../write-forwarding.ts"
import { type IndexPageUnreadable } from "#core/fetch/index-pages.ts"
import { fetchLimits } from "#core/fetch/limits.ts"
import { sliceRun } from "#core/fetch/run-bytes.ts"
import { ruleOf } from "../outcome-rules.ts"
import { type Accepted } from "../produce-response.ts"
import { type BatchCommitResult } from "#core/log/features/segments/format.ts"
import { type OffsetRange, type PartitionRange } from "#core/log/format/partition.ts"
import { type BatchSummary } from "#core/segment/run-summary.ts"

interface ReviewServices extends ProbeServices {
  readonly cluster: Pick<ClusterView["Service"], "region">
  readonly buffer: { readonly probeSource: ProbeSource | undefined }
}

const ABANDONED = Effect.fail({ message: "a retry's original may just have been abandoned" })

export const needsReview = (outcome: BatchOutcome): outcome is BatchCommitResult => {
  const { kind } = ruleOf(outcome)
  return kind === "duplicate" || kind === "doubted"
}

/**
 * Returns the outcome for the producer. It does not use the batch's bytes, which may have been released.
 * `abandonedBefore` is what the log state listed when the batch was appended.
 */
export const reviewRetry = Effect.fnUntraced(function* (
  services: ReviewServices,
  retry: Accepted,
  outcome: BatchOutcome,
  abandonedBefore: Abandoned
): Effect.fn.Return<BatchOutcome, { readonly message: string }> {
  if (!needsReview(outcome)) return outcome
  if (isMirrored(retry.state.topic)) return yield* Effect.as(probeMirrored(services, retry, outcome), outcome)
  // Just before a promotion, the forwarding lane can report the duplicate of abandoned records.
  if (isDuplicate(outcome.result) && isAbandoned(services, retry, enclosingRangeOf(retry, outcome))) {
    if (isAbandoned(services, retry, yield* narrowRangeOf(services, retry, outcome))) return yield* ABANDONED
  }
  const reviewed = isDuplicate(outcome.result) ? outcome : yield* reviewRefusal(services, retry, outcome)
  if (!isDuplicate(reviewed.result)) return reviewed
  yield* probeOriginal(services, retry, reviewed)
  const { abandoned } = services.log.state
  const isOutdated = abandoned !== abandonedBefore && abandoned.affects(retry.state)
  return isOutdated ? yield* ABANDONED : reviewed
})

const reviewRefusal = Effect.fnUntraced(
  function* (services: ReviewServices, retry: Accepted, refusal: BatchCommitResult) {
    const { state: partition, summary } = retry
    const mayBeAbandoned = refusal.result === "outOfOrderSequence"
    // A transaction that may have lost records is aborted as a whole, so nothing is written twice.
    const isOfLiveTransaction = partition.transactions?.open.has(summary.producerId) === true && !mayBeAbandoned
    if (summary.transaction !== undefined && !isOfLiveTransaction) return refusal
    const duplicate = sequenceExclusion({ producer: (key) => partition.producers?.get(key) }, summary)
    if (duplicate === undefined || !isDuplicate(duplicate.result)) return refusal

    const within = enclosingRangeOf(retry, duplicate)
    if (duplicate.result === "duplicate" && !mayBeAbandoned) {
      const ranges = [...impliedRangesOf(producerOf(retry), duplicate.baseOffset), within]
      const found = yield* Effect.forEach(ranges, (range) => readDurability(services, partition, range))
      return found.every((durability) => durability === "durable") ? duplicate : refusal
    }
    const original = yield* locateOriginal(services, retry, within)
    if (original === undefined) return ORIGINAL_AT_RISK
    const durability = original.wasRead ? "durable" : yield* readDurability(services, partition, original)
    return { durable: duplicate, "at-risk": ORIGINAL_AT_RISK, abandoned: refusal }[durability]
  },
  Effect.orElseSucceed(() => ORIGINAL_AT_RISK)
)

/** Fails if only one region had the original, and its buckets do not return it. */
const probeOriginal = Effect.fnUntraced(function* (
  services: ReviewServices,
  retry: Accepted,
  duplicate: BatchCommitResult
) {
  const { state: partition } = retry
  const isApplied = duplicate.baseOffset >= 0 && duplicate.baseOffset < partition.highWatermark
  if (!isApplied && placementOf(partition.topic.configs).kind !== "quorum") yield* services.log.lease.renew
  const within = inPartition(partition, enclosingRangeOf(retry, duplicate))
  if (soleRegionsOf(services.log.state, within).length === 0) return
  yield* probeSoleCopies(services, [inPartition(partition, yield* narrowRangeOf(services, retry, duplicate))])
})

/** Fails if the mirror's copy of a duplicate is unreachable or abandoned, and the source lacks the original. */
const probeMirrored = Effect.fnUntraced(function* (
  services: ReviewServices,
  retry: Accepted,
  outcome: BatchCommitResult
): Effect.fn.Return<void, { readonly message: string }> {
  const { log, buffer } = services
  if (!isDuplicate(outcome.result)) return
  const within = inPartition(retry.state, enclosingRangeOf(retry, outcome))
  if (!isAbandoned(services, retry, within) && soleRegionsOf(log.state, within).length === 0) return
  const narrowed = yield* Effect.orElseSucceed(narrowRangeOf(services, retry, outcome), () => within)
  const copy = inPartition(retry.state, narrowed)
  const checkKept = Effect.suspend(() => (isAbandoned(services, retry, copy) ? ABANDONED : Effect.void))
  const here = Effect.asVoid(Effect.all([checkKept, probeSoleCopies(services, [copy]), checkKept]))
  const atSource = buffer.probeSource?.(retry.state, copy, retry.summary)
  yield* atSource === undefined ? here : Effect.race(here, atSource)
})

/** Returns whether some of the offsets are abandoned, and have not expired since. */
const isAbandoned = ({ log }: ReviewServices, { state }: Accepted, range: OffsetRange): boolean =>
  range.nextOffset > state.logStartOffset && log.state.abandoned.lastRangeIn(inPartition(state, range)) !== undefined

/** Works like `enclosingRangeOf`, but searches the stored batches if the duplicate has no offset. */
const narrowRangeOf = (
  services: ReviewServices,
  retry: Accepted,
  duplicate: BatchCommitResult
): Effect.Effect<OffsetRange, SegmentUnreadable | IndexPageUnreadable> => {
  const within = enclosingRangeOf(retry, duplicate)
  if (duplicate.baseOffset >= 0) return Effect.succeed(within)
  return Effect.map(locateOriginal(services, retry, within), (located) => located ?? within)
}

const producerOf = ({ state, summary }: Accepted): ProducerState | undefined =>
  decidingProducerOf((key) => state.producers?.get(key), summary)

/** Returns a range that contains the original. */
const enclosingRangeOf = (retry: Accepted, { baseOffset }: BatchCommitResult): OffsetRange => {
  const { state: partition, summary } = retry
  if (baseOffset >= 0) return { baseOffset, nextOffset: baseOffset + summary.offsetCount }
  const firstOffset = partition.transactions?.open.get(summary.producerId) ?? partition.logStartOffset
  const producer = producerOf(retry)
  return producer?.epoch === summary.producerEpoch && producer.batches.length > 0
    ? originalOffsetsOf(producer, summary, firstOffset)
    : { baseOffset: firstOffset, nextOffset: partition.highWatermark }
}

const inPartition = ({ topic, partition }: PartitionState, range: OffsetRange): PartitionRange => ({
  ...range,
  topicId: topic.topicId,
  partition
})

const readDurability = Effect.fnUntraced(function* (
  services: ReviewServices,
  partition: PartitionState,
  range: OffsetRange
) {
  const { state } = services.log
  let isAtRisk = false
  yield* visitRuns(services.pages, partition, range, ({ segment }) => {
    isAtRisk ||= !state.abandoned.has(segment) && !isDurable(services, partition, segment)
  })
  if (isAtRisk) return "at-risk"
  return state.abandoned.lastRangeIn(inPartition(partition, range)) === undefined ? "durable" : "abandoned"
})

/** Returns whether the segment has a quorum of regions, or is in this region and the topic is pinned to it. */
const isDurable = ({ log, cluster }: ReviewServices, { topic }: PartitionState, segment: SegmentRef): boolean =>
  soleRegionOf(log.state, segment) === undefined ||
  (segment.bucketSet === localSetOf(cluster.region) && segment.bucketSet === bucketSetOfTopic(topic.configs))

/** If `wasRead` is false, the range contains whatever the search has not seen of the original. */
interface Location extends OffsetRange {
  readonly wasRead: boolean
}

type StoredBatch = OffsetRange & Pick<BatchSummary, "baseSequence" | "offsetCount">

/**
 * Locates the original of a duplicate that is older than the batches which its partition remembers. Returns undefined
 * if the search reaches its limits.
 *
 * The search reads the batch headers of the durable runs `within`, newest first. A producer's sequences ascend with their
 * offsets, so its other batches enclose the original even if that is lost, or if compaction has removed it:
 *
 *     offset      10   11   12   13   14
 *     sequence    6    ?    ?    8    9        sequence 7 is within [11, 13)
 */
const locateOriginal = Effect.fnUntraced(function* (
  services: ReviewServices,
  { state: partition, summary: retry }: Accepted,
  within: OffsetRange
): Effect.fn.Return<Location | undefined, SegmentUnreadable | IndexPageUnreadable> {
  const { log, pages, runs } = services
  let { nextOffset } = within
  let offset = nextOffset - 1
  for (let runCount = 0, bytes = 0; offset >= Math.max(within.baseOffset, partition.logStartOffset); runCount++) {
    if (runCount >= fetchLimits.searchRunsMax || bytes >= fetchLimits.searchBytesMax) return undefined
    const run = yield* loadRunAt(pages, partition, offset)
    offset = (log.state.abandoned.gapAt(partition, run.baseOffset) ?? run).baseOffset - 1
    if (log.state.abandoned.has(run.segment) || !isDurable(services, partition, run.segment)) continue
    bytes += run.byteLength
    const read = runs.read(run, (stored) => batchesOfProducer(stored, run, retry))
    for (const batch of (Array.isArray(read) ? read : yield* read).toReversed()) {
      if (isSequenceAfter(batch.baseSequence, retry.baseSequence)) {
        const followsOriginal = !isSequenceAfter(sequenceAfter(retry), batch.baseSequence)
        if (followsOriginal) nextOffset = Math.min(nextOffset, batch.baseOffset)
        continue
      }
      return isSequenceAfter(sequenceAfter(retry), sequenceAfter(batch))
        ? { baseOffset: batch.nextOffset, nextOffset, wasRead: false }
        : { baseOffset: batch.baseOffset, nextOffset: batch.nextOffset, wasRead: true }
    }
  }
  return { baseOffset: within.baseOffset, nextOffset, wasRead: false }
})

const batchesOfProducer = (
  bytes: Buffer,
  run: RunRef,
  { producerId, producerEpoch }: BatchSummary
): Array<StoredBatch> => {
  const batches: Array<StoredBatch> = []
  const whole = { fromOffset: run.baseOffset, bytesMax: bytes.length, minOneBatch: true }
  for (const chunk of sliceRun(bytes, run, whole).chunks) {
    batchHeader.walkBatches(chunk, (at) => {
      const isOwn =
        batchHeader.producerId(chunk, at) === producerId && batchHeader.producerEpoch(chunk, at) === producerEpoch
      if (!isOwn || batchHeader.isControl(chunk, at)) return
      batches.push({
        baseOffset: batchHeader.baseOffset(chunk, at),
        nextOffset: batchHeader.nextOffset(chunk, at),
        baseSequence: batchHeader.baseSequence(chunk, at),
        offsetCount: batchHeader.offsetCount(chunk, at)
      })
    })
  }
  return batches
}
