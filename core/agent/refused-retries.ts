/**
 * Acknowledges a refused retry after all, if its original turns out to be durable (docs/decisions/0056).
 *
 * The sequencer reads neither index pages nor records, so it refuses every duplicate whose original *may* be lost
 * (core/log/sequencer/lost-copy-rules.ts). A client may answer such a refusal by writing intact records again. The
 * agent therefore locates the original before it responds.
 *
 *     the original is                                     the retry gets
 *     in one region only, or cannot be located now        originalAtRisk
 *     abandoned                                           the sequencer's refusal
 *     as durable as the topic's placement requires        its result as a duplicate
 */
import { Effect } from "effect"
import { locateOriginal } from "#core/fetch/original-search.ts"
import { visitRuns } from "#core/fetch/run-lookup.ts"
import { type BatchResult, isDuplicate } from "#core/log/format/batch-result.ts"
import { type BatchCommitResult } from "#core/log/format/command.ts"
import { type OffsetRange } from "#core/log/format/risk.ts"
import { sequenceExclusion } from "#core/log/sequencer/segment-rules.ts"
import { type PartitionState, type SegmentRef } from "#core/log/state/log-state.ts"
import { decidingProducerOf } from "#core/log/state/producer-id-ranges.ts"
import { originalOffsetsOf, rememberedRangesOf } from "#core/log/state/producer-states.ts"
import { soleRegionOf } from "#core/log/state/sole-copies.ts"
import { isMirrored } from "#core/log/state/topic-ownership.ts"
import { bucketSetOfTopic, localSetOf } from "#core/model/topic-placement.ts"
import { type BatchOutcome } from "#core/produce/lanes.ts"
import { type AgentServices } from "./handler.ts"
import { type Accepted } from "./produce-response.ts"

const REFUSALS: ReadonlySet<BatchResult> = new Set(["outOfOrderSequence", "originalAtRisk", "snapshotPending"])
const UNDECIDED: BatchCommitResult = { result: "originalAtRisk", baseOffset: -1, appendTimeMs: -1 }

export const mayBeRefusedRetry = (outcome: BatchOutcome): outcome is BatchCommitResult =>
  "result" in outcome && REFUSALS.has(outcome.result)

/** Returns the outcome for the producer. It does not use the batch's bytes, which may have been released. */
export const reviewRefusal = Effect.fnUntraced(
  function* (services: AgentServices, { state: partition, summary }: Accepted, outcome: BatchOutcome) {
    if (!mayBeRefusedRetry(outcome) || isMirrored(partition.topic)) return outcome
    const transactionStart = partition.transactions?.open.get(summary.producerId)
    // A transaction that may have lost records is aborted as a whole, so nothing is written twice.
    const isOfLiveTransaction = transactionStart !== undefined && outcome.result !== "outOfOrderSequence"
    if (summary.transaction !== undefined && !isOfLiveTransaction) return outcome
    const producerOf = (key: number) => partition.producers?.get(key)
    const duplicate = sequenceExclusion({ producer: producerOf }, summary)
    if (duplicate === undefined || !isDuplicate(duplicate.result)) return outcome

    const producer = decidingProducerOf(producerOf, summary)!
    if (duplicate.result === "duplicate" && outcome.result !== "outOfOrderSequence") {
      // For librdkafka, an acknowledgement also vouches for the batches before it.
      const vouched = rememberedRangesOf(producer).filter(({ baseOffset }) => baseOffset <= duplicate.baseOffset)
      const fates = yield* Effect.forEach(vouched, (range) => readFate(services, partition, range))
      return fates.every((fate) => fate === "durable") ? duplicate : outcome
    }
    const original = yield* locateOriginal(services, partition, summary, {
      within: originalOffsetsOf(producer, summary, transactionStart ?? partition.logStartOffset),
      mayRead: (segment) => isDurable(services, partition, segment)
    })
    if (original === undefined) return UNDECIDED
    const fate = original.wasRead ? "durable" : yield* readFate(services, partition, original)
    return { durable: duplicate, "at-risk": UNDECIDED, abandoned: outcome }[fate]
  },
  Effect.orElseSucceed((): BatchOutcome => UNDECIDED)
)

const readFate = Effect.fnUntraced(function* (services: AgentServices, partition: PartitionState, range: OffsetRange) {
  const { state } = services.log
  let isAtRisk = false
  yield* visitRuns(services.pages, partition, range, ({ segment }) => {
    isAtRisk ||= !state.abandoned.has(segment) && !isDurable(services, partition, segment)
  })
  if (isAtRisk) return "at-risk"
  const place = { topicId: partition.topic.topicId, partition: partition.partition }
  return state.abandoned.lastRangeIn({ ...place, ...range }) === undefined ? "durable" : "abandoned"
})

/** Returns whether the segment has a quorum of regions, or is in this region and the topic is pinned to it. */
const isDurable = ({ log, cluster }: AgentServices, { topic }: PartitionState, segment: SegmentRef): boolean =>
  soleRegionOf(log.state, segment) === undefined ||
  (segment.bucketSet === localSetOf(cluster.region) && segment.bucketSet === bucketSetOfTopic(topic.configs))
