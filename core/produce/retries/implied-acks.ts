/**
 * Keeps the acknowledgement of a batch from vouching for the failed batch before it [pure] (docs/internals/decisions/0039).
 *
 * If batch 7 fails and batch 8 succeeds, librdkafka concludes that the log has both, and reports both as delivered. The
 * log does have batch 7, but its only copy may be in a lost region. Batch 8 therefore gets a retriable error too.
 *
 * Only an unbroken run of sequences is affected. A client always resends its oldest open batch first, and that batch
 * gets its own result. Outdated knowledge can therefore cost a producer one retry, but cannot block it.
 */
import { isDuplicate } from "#core/log/format/batch-result.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type ProducerState, rememberedRangesOf, sequenceAfter } from "#core/log/state/producer-states.ts"
import { soleRegionsOf } from "#core/log/features/risks/sole-copies.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { produceLimits } from "../limits.ts"
import { keyOf, type ProducedBatch } from "../produced-batch.ts"
import { type BatchCommitResult } from "#core/log/features/segments/format.ts"
import { type OffsetRange, type PartitionRange } from "#core/log/format/partition.ts"

export const ORIGINAL_AT_RISK: BatchCommitResult = { result: "originalAtRisk", baseOffset: -1, appendTimeMs: -1 }

/** Replaces an acknowledgement. Unlike a refusal by the sequencer, it is never reviewed, because a retry resolves it. */
const WITHHELD = { ...ORIGINAL_AT_RISK, isWithheld: true }

export const isWithheld = (outcome: BatchCommitResult): boolean => "isWithheld" in outcome

/** Returns the offsets of the remembered batches for which the acknowledgement of the batch at `offset` also vouches. */
export const impliedRangesOf = (producer: ProducerState | undefined, offset: number): ReadonlyArray<OffsetRange> => {
  const ranges = producer === undefined ? [] : rememberedRangesOf(producer)
  const index = ranges.findIndex(({ baseOffset }) => baseOffset === offset)
  return index < 0 ? [] : ranges.slice(0, index)
}

const sequenceKeyOf = (batch: ProducedBatch, sequence: number): string =>
  `${keyOf(batch)}/${batch.summary.producerEpoch}/${sequence}`

const successorKeyOf = (batch: ProducedBatch): string => sequenceKeyOf(batch, sequenceAfter(batch.summary))

export class ImpliedAcks {
  /**
   * The batches that directly follow a failed one. Each has its own entry, because the agent can refuse a batch while
   * earlier ones are in flight. The value is false if the predecessor failed before the sequencer had judged its original.
   */
  readonly #successors = new BoundedMap<string, boolean>(produceLimits.successorsRemembered)

  noteFailure(batch: ProducedBatch, isBehindRisk = false): void {
    this.#successors.set(successorKeyOf(batch), isBehindRisk)
  }

  /** Returns the result that the producer may see. The results of one producer must arrive in order. */
  screen(batch: ProducedBatch, outcome: BatchCommitResult, state: LogState): BatchCommitResult {
    const isUnsafe = isAcknowledgement(outcome) && this.#takeRisk(batch, outcome, state)
    if (!isUnsafe && outcome.result !== "originalAtRisk") return outcome
    this.noteFailure(batch, true)
    return isUnsafe ? WITHHELD : outcome
  }

  /** Forgets the failures of this batch and of its predecessor. Returns whether the predecessor's original may be at risk. */
  #takeRisk(batch: ProducedBatch, { baseOffset }: BatchCommitResult, state: LogState): boolean {
    if (this.#successors.size === 0 || batch.summary.producerId < 0) return false
    this.#successors.delete(successorKeyOf(batch))
    const key = sequenceKeyOf(batch, batch.summary.baseSequence)
    const isBehindRisk = this.#successors.get(key)
    if (!this.#successors.delete(key)) return false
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

const isAcknowledgement = ({ result }: BatchCommitResult): boolean => result === "accepted" || isDuplicate(result)
