/**
 * Keeps the acknowledgement of a batch from vouching for the failed batch before it.
 *
 * If batch 7 fails and batch 8 succeeds, librdkafka concludes that the log has both, and reports both as delivered. In
 * two cases that conclusion is unsafe, and batch 8 gets a retriable error too. The client then resends batch 7.
 *
 * 1. The log does have batch 7, but its only copy may be in a lost region (docs/internals/decisions/0039).
 *    `ImpliedAcks` checks this for the whole agent, because batch 8 may arrive on another connection. It sees the
 *    sequencer's results, and withholds nothing if the log state shows that the earlier batches are safe.
 *
 * 2. The log has another batch 7. When librdkafka aborts, it discards the batches that wait for a retry, and uses their
 *    sequences for the next transaction. If such a batch was stored, the log is ahead of the client:
 *
 *        the aborted transaction     sequence 7    is stored
 *        the next transaction        sequence 7    fails with a retriable error, before the sequencer can refuse it
 *                                    sequence 8    is accepted
 *
 *    The client would commit without the records of its batch 7. If it resends that batch, the sequencer refuses it.
 *    `enterTransactional` checks this for each connection. It sees the final responses in the client's order, so it does
 *    not depend on why a batch has failed. That costs a wait for earlier requests, which other producers are spared.
 *
 * Only an unbroken run of sequences is affected. A client always resends its oldest open batch first, and that batch
 * gets its own result, unless its predecessor has failed again. Outdated knowledge can therefore cost a producer one
 * retry, but cannot block it.
 */
import { Deferred, Effect } from "effect"
import { type LogState } from "#core/log/state/log-state.ts"
import { type ProducerState, rememberedRangesOf, sequenceAfter } from "#core/log/state/producer-states.ts"
import { soleRegionsOf } from "#core/log/features/risks/sole-copies.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { limits } from "#core/model/limits.ts"
import { type Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type ConnectionHistory, type TransactionalAcks } from "#core/server/connection-history.ts"
import { produceLimits } from "../limits.ts"
import { isAcknowledgement, OUTCOME_RULES, ruleOf } from "../outcome-rules.ts"
import { isAppended, type PartitionResponse, refused, type TopicResponses } from "../produce-response.ts"
import { keyOf, type ProducedBatch } from "../produced-batch.ts"
import { type BatchCommitResult } from "#core/log/features/segments/format.ts"
import { type OffsetRange, type PartitionRange } from "#core/log/format/partition.ts"
import { type BatchSummary } from "#core/segment/run-summary.ts"

export const ORIGINAL_AT_RISK: BatchCommitResult = { result: "originalAtRisk", baseOffset: -1, appendTimeMs: -1 }

/** Replaces an acknowledgement. It has the row `withheld` in outcome-rules.ts. */
const WITHHELD = { ...ORIGINAL_AT_RISK, isWithheld: true }

/** The keys of a batch, and of the batch that would directly follow it. */
interface Position {
  readonly own: string
  readonly next: string
}

type Sequences = Pick<BatchSummary, "producerEpoch" | "baseSequence" | "offsetCount">

/** `writer` identifies a producer in a partition. */
const positionOf = (writer: string, batch: Sequences): Position => ({
  own: `${writer}/${batch.producerEpoch}/${batch.baseSequence}`,
  next: `${writer}/${batch.producerEpoch}/${sequenceAfter(batch)}`
})

/** Returns the offsets of the remembered batches for which the acknowledgement of the batch at `offset` also vouches. */
export const impliedRangesOf = (producer: ProducerState | undefined, offset: number): ReadonlyArray<OffsetRange> => {
  const ranges = producer === undefined ? [] : rememberedRangesOf(producer)
  const index = ranges.findIndex(({ baseOffset }) => baseOffset === offset)
  return index < 0 ? [] : ranges.slice(0, index)
}

export class ImpliedAcks {
  /**
   * The batches that directly follow a failed one. Each has its own entry, because the agent can refuse a batch while
   * earlier ones are in flight. The value is false if the predecessor failed before the sequencer had judged its original.
   */
  readonly #successors = new BoundedMap<string, boolean>(produceLimits.successorsRemembered)

  noteFailure(batch: ProducedBatch, isBehindRisk = false): void {
    this.#successors.set(positionOf(keyOf(batch), batch.summary).next, isBehindRisk)
  }

  /** Returns the result that the producer may see. The results of one producer must arrive in order. */
  screen(batch: ProducedBatch, outcome: BatchCommitResult, state: LogState): BatchCommitResult {
    const rule = ruleOf(outcome)
    const isUnsafe = isAcknowledgement(rule) && this.#takeRisk(batch, outcome, state)
    if (!isUnsafe && rule.later !== "withhold") return outcome
    this.noteFailure(batch, true)
    return isUnsafe ? WITHHELD : outcome
  }

  /** Forgets the failures of this batch and of its predecessor. Returns whether the predecessor's original may be at risk. */
  #takeRisk(batch: ProducedBatch, { baseOffset }: BatchCommitResult, state: LogState): boolean {
    if (this.#successors.size === 0 || batch.summary.producerId < 0) return false
    const { own, next } = positionOf(keyOf(batch), batch.summary)
    this.#successors.delete(next)
    const isBehindRisk = this.#successors.get(own)
    if (!this.#successors.delete(own)) return false
    const mayBeBehindRisk = isBehindRisk === true || state.atRisk.size + state.usedLocalSets.size > 0
    return mayBeBehindRisk && !areEarlierBatchesSafe(state, batch, baseOffset)
  }
}

/** Returns whether the log state shows that the batch at `offset` may vouch for its producer's earlier batches. */
const areEarlierBatchesSafe = (
  state: LogState,
  { topicId, partition, summary }: ProducedBatch,
  offset: number
): boolean => {
  const stored = state.topicById(topicId)?.partitions[partition]
  if (stored === undefined) return false
  // Only a mirror writes to such a topic, and it draws no conclusion from an acknowledgement.
  if (isMirrored(stored.topic)) return true
  const implied = impliedRangesOf(stored.producers?.get(summary.producerId), offset)
  const hasQuorum = (range: PartitionRange): boolean =>
    state.abandoned.lastRangeIn(range) === undefined && soleRegionsOf(state, range).length === 0
  return implied.length > 0 && implied.every((range) => hasQuorum({ topicId, partition, ...range }))
}

/** Waits until the connection's earlier requests have been screened, and returns the responses that the client may see. */
export type Screen = (responses: TopicResponses) => Effect.Effect<TopicResponses>

const BEHIND_FAILED = "the batch before this one has failed: send both again"

/**
 * Requests must enter in the connection's order, while their bytes are still valid. Each must then be screened, unless
 * the connection ends.
 */
export const enterTransactional = (
  history: Pick<ConnectionHistory, "transactionalAcks">,
  request: Pick<RequestOf<typeof Produce>, "topicData">
): Screen => {
  const acks = (history.transactionalAcks ??= {
    behindFailed: new BoundedMap(produceLimits.failuresPerConnection),
    lastScreened: Effect.void
  })
  const positions = request.topicData.map(({ name, partitionData }) =>
    partitionData.map(({ index, records }) => transactionalPositionOf(name, index, records))
  )
  const previous = acks.lastScreened
  const screened = Deferred.makeUnsafe<void>()
  acks.lastScreened = Deferred.await(screened)
  const screenAll = (responses: TopicResponses): TopicResponses =>
    responses.map((topic, at) => ({
      ...topic,
      partitionResponses: topic.partitionResponses.map((each, slot) => screenResponse(acks, positions[at]![slot], each))
    }))
  return (responses) =>
    previous.pipe(
      Effect.map(() => screenAll(responses)),
      Effect.tap(() => Deferred.succeed(screened, undefined))
    )
}

const screenResponse = (
  { behindFailed }: TransactionalAcks,
  position: Position | undefined,
  response: PartitionResponse
): PartitionResponse => {
  if (position === undefined) return response
  const isWithheld = behindFailed.delete(position.own) && isAppended(response)
  if (isWithheld || !isAppended(response)) behindFailed.set(position.next, true)
  else behindFailed.delete(position.next)
  return isWithheld ? refused(response.index, errorCodes[OUTCOME_RULES.withheld.error], BEHIND_FAILED) : response
}

/** The batch has not been validated. One that cannot be a transactional batch of any topic has no position. */
const transactionalPositionOf = (topic: string, partition: number, records: Buffer | null): Position | undefined => {
  if (!batchHeader.startsWithTransactional(records) || topic.length > limits.topicNameLengthMax) return undefined
  return positionOf(`${batchHeader.producerId(records, 0)}/${topic}/${partition}`, {
    producerEpoch: batchHeader.producerEpoch(records, 0),
    baseSequence: batchHeader.baseSequence(records, 0),
    offsetCount: batchHeader.offsetCount(records, 0)
  })
}
