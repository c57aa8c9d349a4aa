/**
 * Reviews the sequencer's result for a retry, by looking at its original (docs/internals/decisions/0056).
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
 * If the review fails, the handler must close the connection. The producer's next batch may already have succeeded, and
 * librdkafka would take that response as proof that this one is stored.
 */
import { Effect } from "effect"
import { locateOriginal } from "./original-search.ts"
import { visitRuns } from "#core/fetch/run-lookup.ts"
import { type BatchResult, isDuplicate } from "#core/log/format/batch-result.ts"
import { sequenceExclusion } from "#core/log/features/segments/segment-rules.ts"
import { type PartitionState, type SegmentRef } from "#core/log/state/log-state.ts"
import { decidingProducerOf } from "#core/log/state/producer-id-ranges.ts"
import { originalOffsetsOf, type ProducerState } from "#core/log/state/producer-states.ts"
import { type Abandoned } from "#core/log/features/risks/segment-risks.ts"
import { soleRegionOf, soleRegionsOf } from "#core/log/features/risks/sole-copies.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { bucketSetOfTopic, localSetOf, placementOf } from "#core/model/topic-placement.ts"
import { impliedRangesOf, isWithheld, ORIGINAL_AT_RISK } from "./implied-acks.ts"
import { type BatchOutcome } from "../lanes.ts"
import { probeSoleCopies } from "./copy-probe.ts"
import { type AgentServices } from "#core/agent/handler.ts"
import { type Accepted } from "../produce-response.ts"
import { type BatchCommitResult } from "#core/log/features/segments/format.ts"
import { type OffsetRange, type PartitionRange } from "#core/log/format/partition.ts"

const REFUSALS: ReadonlySet<BatchResult> = new Set(["outOfOrderSequence", "originalAtRisk", "snapshotPending"])

export const needsReview = (outcome: BatchOutcome): outcome is BatchCommitResult =>
  "result" in outcome && (isDuplicate(outcome.result) || (REFUSALS.has(outcome.result) && !isWithheld(outcome)))

/**
 * Returns the outcome for the producer. It does not use the batch's bytes, which may have been released.
 * `abandonedBefore` is what the log state listed when the batch was appended.
 */
export const reviewRetry = Effect.fnUntraced(function* (
  services: AgentServices,
  retry: Accepted,
  outcome: BatchOutcome,
  abandonedBefore: Abandoned
): Effect.fn.Return<BatchOutcome, { readonly message: string }> {
  if (!needsReview(outcome) || isMirrored(retry.state.topic)) return outcome
  const reviewed = isDuplicate(outcome.result) ? outcome : yield* reviewRefusal(services, retry, outcome)
  if (!isDuplicate(reviewed.result)) return reviewed
  yield* probeOriginal(services, retry, reviewed)
  const { abandoned } = services.log.state
  const isOutdated = abandoned !== abandonedBefore && abandoned.affects(retry.state)
  return isOutdated ? yield* Effect.fail({ message: "a retry's original may just have been abandoned" }) : reviewed
})

const reviewRefusal = Effect.fnUntraced(
  function* (services: AgentServices, retry: Accepted, refusal: BatchCommitResult) {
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
    const original = yield* searchDurableRuns(services, retry, within)
    if (original === undefined) return ORIGINAL_AT_RISK
    const durability = original.wasRead ? "durable" : yield* readDurability(services, partition, original)
    return { durable: duplicate, "at-risk": ORIGINAL_AT_RISK, abandoned: refusal }[durability]
  },
  Effect.orElseSucceed(() => ORIGINAL_AT_RISK)
)

/** Fails if only one region had the original, and its buckets do not return it. */
const probeOriginal = Effect.fnUntraced(function* (
  services: AgentServices,
  retry: Accepted,
  duplicate: BatchCommitResult
) {
  const { state: partition } = retry
  const hasOffset = duplicate.baseOffset >= 0
  const isApplied = hasOffset && duplicate.baseOffset < partition.highWatermark
  if (!isApplied && placementOf(partition.topic.configs).kind !== "quorum") yield* services.log.lease.renew
  const within = inPartition(partition, enclosingRangeOf(retry, duplicate))
  if (soleRegionsOf(services.log.state, within).length === 0) return
  const located = hasOffset ? undefined : yield* searchDurableRuns(services, retry, within)
  yield* probeSoleCopies(services, [inPartition(partition, located ?? within)])
})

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

const searchDurableRuns = (services: AgentServices, { state, summary }: Accepted, within: OffsetRange) =>
  locateOriginal(services, state, summary, { within, mayRead: (segment) => isDurable(services, state, segment) })

const readDurability = Effect.fnUntraced(function* (
  services: AgentServices,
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
const isDurable = ({ log, cluster }: AgentServices, { topic }: PartitionState, segment: SegmentRef): boolean =>
  soleRegionOf(log.state, segment) === undefined ||
  (segment.bucketSet === localSetOf(cluster.region) && segment.bucketSet === bucketSetOfTopic(topic.configs))
