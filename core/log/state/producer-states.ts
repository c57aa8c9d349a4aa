/**
 * The state of an idempotent producer in one partition, and the rules for its sequences [pure]. The state has the
 * epoch, the last five batches (KIP-98), and the number of sequences accepted in the epoch. With that count, the
 * partition recognizes older duplicates too (docs/internals/decisions/0015).
 */
import { type SequenceRange } from "#core/records/transaction-marker.ts"
import { logLimits } from "../limits.ts"
import { type BatchResult, isDeferred } from "../format/batch-result.ts"
import { hasFeature } from "../format/format-level.ts"
import { SEQUENCES } from "#core/records/batch-header.ts"
import { type ProducerOwner, SOURCE_OWNER } from "#core/security/rules/producer-owner.ts"
import { type OffsetRange, type TopicPartition } from "../format/partition.ts"
import { type ProducerIdentity, SEQUENCE_MAX } from "../format/run.ts"
import { type BatchSummary } from "#core/segment/run-summary.ts"

/**
 * The cap on `acceptedCount`. The cap is half of the sequence space. With a larger count, a future sequence could look
 * like an old one. A batch after a gap would then be treated as a duplicate and silently lost.
 */
export const ACCEPTED_COUNT_MAX = SEQUENCES / 2
/** How many numbers one remembered batch takes in ProducerState.batches. */
export const NUMBERS_PER_BATCH = 4
const NUMBERS_MAX = NUMBERS_PER_BATCH * logLimits.producerBatchesRemembered

export interface ProducerState {
  /** The principal that sent the producer's first batch to this cluster, or `SOURCE_OWNER`. */
  owner: ProducerOwner
  epoch: number
  /** The log state's producerTimeMs when the last batch was accepted. */
  seenMs: number
  /**
   * The number of sequences accepted in this epoch since the state was created or the last transaction began, capped at
   * ACCEPTED_COUNT_MAX. They are contiguous, and end with the last sequence of the last batch.
   */
  acceptedCount: number
  /**
   * The last batches of this epoch, oldest first. Each is four numbers: base sequence, last sequence, base offset, and
   * append time (or -1).
   */
  batches: Array<number>
  /** The sequence that must come next while there are no batches. It is 0 unless `awaitBatch` has set it. */
  firstSequence: number
}

export interface AcceptedBatch {
  readonly owner?: ProducerOwner
  readonly producerEpoch: number
  readonly baseSequence: number
  readonly offsetCount: number
  readonly baseOffset: number
  /** True for a transaction's first batch in the partition. The producer's earlier batches are then forgotten. */
  readonly beginsTransaction?: boolean
  /** The append time if the topic uses LogAppendTime, otherwise -1. */
  readonly appendTimeMs: number
}

/** Gives a forwarded producer its owner. */
export interface ProducerClaim extends TopicPartition, ProducerIdentity {
  readonly owner: number
}

const lastSequenceOf = (baseSequence: number, offsetCount: number): number =>
  (baseSequence + offsetCount - 1) % SEQUENCES

export const nextSequenceOf = (lastSequence: number): number => (lastSequence === SEQUENCE_MAX ? 0 : lastSequence + 1)

/** Returns the first sequence of the batch that follows this one. */
export const sequenceAfter = ({
  baseSequence,
  offsetCount
}: Pick<BatchSummary, "baseSequence" | "offsetCount">): number => (baseSequence + offsetCount) % SEQUENCES

/** Returns the distance from one sequence to another, allowing for wraparound. */
const stepsBetween = (from: number, to: number): number => (to - from + SEQUENCES) % SEQUENCES

/** Returns whether `sequence` is ahead of `other` by less than half of the sequence space. */
export const isSequenceAfter = (sequence: number, other: number): boolean =>
  sequence !== other && stepsBetween(other, sequence) < SEQUENCES / 2

export const sequenceCountOf = (baseSequence: number, lastSequence: number): number =>
  stepsBetween(baseSequence, lastSequence) + 1

export const countAccepted = (acceptedCount: number, more: number): number =>
  Math.min(acceptedCount + more, ACCEPTED_COUNT_MAX)

/** Returns the index in `batches` of the remembered batch that this batch duplicates, or -1 if there is none. */
export const duplicateIndexOf = (state: ProducerState, batch: BatchSummary): number => {
  if (batch.producerEpoch !== state.epoch) return -1
  const lastSequence = lastSequenceOf(batch.baseSequence, batch.offsetCount)
  for (let index = 0; index < state.batches.length; index += NUMBERS_PER_BATCH) {
    if (state.batches[index] === batch.baseSequence && state.batches[index + 1] === lastSequence) return index
  }
  return -1
}

/**
 * Returns a range that contains the original of a duplicate. It starts at `firstOffset` if the original starts before
 * the remembered batches.
 */
export const originalOffsetsOf = (
  { batches }: ProducerState,
  batch: BatchSummary,
  firstOffset: number
): OffsetRange => {
  const offsetOf = (sequence: number): number | undefined => {
    for (let at = 0; at < batches.length; at += NUMBERS_PER_BATCH) {
      const steps = stepsBetween(batches[at]!, sequence)
      if (steps < sequenceCountOf(batches[at]!, batches[at + 1]!)) return batches[at + 2]! + steps
    }
    return undefined
  }
  const lastOffset = offsetOf(lastSequenceOf(batch.baseSequence, batch.offsetCount)) ?? batches[2]! - 1
  return { baseOffset: offsetOf(batch.baseSequence) ?? firstOffset, nextOffset: lastOffset + 1 }
}

/** Returns the offsets of each remembered batch, oldest first. */
export const rememberedRangesOf = ({ batches }: ProducerState): ReadonlyArray<OffsetRange> =>
  Array.from({ length: batches.length / NUMBERS_PER_BATCH }, (_, index) => {
    const at = index * NUMBERS_PER_BATCH
    const baseOffset = batches[at + 2]!
    return { baseOffset, nextOffset: baseOffset + sequenceCountOf(batches[at]!, batches[at + 1]!) }
  })

/** Returns ranges that contain all records of the producer from `firstOffset` on. Only the first may contain others. */
export const rangesSince = (state: ProducerState | undefined, firstOffset: number): ReadonlyArray<OffsetRange> => {
  const remembered = state === undefined ? [] : rememberedRangesOf(state)
  const nextOffset = remembered[0]?.baseOffset ?? Infinity
  return firstOffset < nextOffset ? [{ baseOffset: firstOffset, nextOffset }, ...remembered] : remembered
}

/** Returns the offset after the producer's last record, or Infinity if the partition has forgotten it. */
export const endOffsetOf = (state: ProducerState | undefined): number => {
  const [baseSequence, lastSequence, baseOffset] = state?.batches.slice(-NUMBERS_PER_BATCH) ?? []
  return baseOffset === undefined ? Infinity : baseOffset + sequenceCountOf(baseSequence!, lastSequence!)
}

/** Returns whether all of the batch's sequences are in the accepted range, which ends at `lastSequence`. */
const isAcceptedBefore = (state: ProducerState, lastSequence: number, batch: BatchSummary): boolean => {
  const steps = stepsBetween(lastSequenceOf(batch.baseSequence, batch.offsetCount), lastSequence)
  return steps + batch.offsetCount <= state.acceptedCount
}

/**
 * Applies Kafka's sequence rules to a batch that is not one of the producer's last five batches. Unlike Kafka, the
 * function recognizes a duplicate of any age in this epoch, if all of the batch's sequences were already accepted. If
 * only some were accepted, or if the batch precedes the first accepted sequence, the batch is out of order. Treating
 * such a batch as a duplicate would silently lose records.
 *
 * A producer that comes from a mirror's source may skip sequences, because it may have written there after the promotion.
 * The log may have seen only some of its earlier sequences.
 */
export const sequenceResult = (state: ProducerState, batch: BatchSummary): BatchResult => {
  if (batch.producerEpoch < state.epoch) return "invalidProducerEpoch"
  if (state.owner === SOURCE_OWNER && isAhead(state, batch)) return "accepted"
  if (batch.producerEpoch > state.epoch) return batch.baseSequence === 0 ? "accepted" : "outOfOrderSequence"
  const lastSequence = lastAcceptedSequence(state)
  if (batch.baseSequence === nextSequenceOf(lastSequence)) return "accepted"
  if (precedesAwaited(state, batch)) return "accepted"
  if (state.owner === SOURCE_OWNER && !isAcceptedBefore(state, lastSequence, batch)) return "unverifiable"
  return isAcceptedBefore(state, lastSequence, batch) ? "duplicateWithoutOffset" : "outOfOrderSequence"
}

/** Returns whether the batch starts after all batches that were accepted from its producer. */
export const isAhead = (state: ProducerState, batch: Pick<BatchSummary, "producerEpoch" | "baseSequence">): boolean =>
  batch.producerEpoch === state.epoch
    ? state.batches.length === 0 || isSequenceAfter(batch.baseSequence, lastAcceptedSequence(state))
    : batch.producerEpoch > state.epoch

/** Returns the next expected sequence, or undefined if the epoch differs or no batch has been accepted. */
export const expectedSequence = (state: ProducerState, producerEpoch: number): number | undefined =>
  state.epoch !== producerEpoch || state.batches.length === 0 ? undefined : nextSequenceOf(lastAcceptedSequence(state))

/** Returns the sequence before the next one in the producer's current epoch, or -1 if it starts at 0. */
export const lastAcceptedSequence = (state: ProducerState | undefined): number =>
  state?.batches.at(1 - NUMBERS_PER_BATCH) ?? (state?.firstSequence ?? 0) - 1

/** Returns the sequences of a producer's last transaction, or undefined if the partition has forgotten its batches. */
export const transactionRangeOf = (state: ProducerState | undefined): SequenceRange | undefined => {
  if (state === undefined || state.acceptedCount === 0) return undefined
  const lastSequence = lastAcceptedSequence(state)
  const firstSequence = (lastSequence + 1 - state.acceptedCount + SEQUENCES) % SEQUENCES
  return { producerEpoch: state.epoch, firstSequence, lastSequence }
}

/**
 * Returns whether a partition that does not know the producer must wait for the retry of this refused batch. It accepts
 * any first sequence from an unknown producer, so the next batch could otherwise overtake the retry. librdkafka would
 * take that acknowledgement for one of both batches. A sequence above 0 belongs to a producer that was forgotten.
 */
export const mustAwait = (log: { readonly formatLevel: number }, batch: BatchSummary, result: BatchResult): boolean =>
  isDeferred(result) && (batch.baseSequence === 0 || (batch.baseSequence > 0 && hasFeature(log, "awaitedBatches")))

/** Sets the first sequence of a state that was just created, or that awaits a later batch. */
export const awaitBatch = (state: ProducerState, batch: BatchSummary, isNew: boolean): void => {
  if (isNew || precedesAwaited(state, batch)) state.firstSequence = batch.baseSequence
}

/** Omits a state that only awaits a forgotten producer's batch, because it says nothing about what the log has. */
export const unlessAwaiting = (state: ProducerState | undefined): ProducerState | undefined =>
  state !== undefined && state.firstSequence > 0 ? undefined : state

/** Omits any state without batches, which may also await sequence 0. It does not show where the producer has written. */
export const unlessEmpty = (state: ProducerState | undefined): ProducerState | undefined =>
  state?.batches.length === 0 ? undefined : state

/** An earlier batch may have failed on its way, so the awaited batch need not be the producer's first. */
const precedesAwaited = ({ epoch, firstSequence }: ProducerState, batch: BatchSummary): boolean =>
  firstSequence > 0 && epoch === batch.producerEpoch && isSequenceAfter(firstSequence, batch.baseSequence)

/** Starts a later epoch, whose first sequence must be 0. A transaction marker can do this without a batch. */
export const raiseEpoch = (state: ProducerState, epoch: number): void => {
  if (epoch > state.epoch) startEpoch(state, epoch)
}

export const startEpoch = (state: ProducerState, epoch: number): void => {
  state.epoch = epoch
  state.acceptedCount = 0
  state.batches.length = 0
  state.firstSequence = 0
}

export const rememberBatch = (state: ProducerState, batch: AcceptedBatch, seenMs: number): void => {
  if (batch.producerEpoch !== state.epoch || batch.beginsTransaction === true) startEpoch(state, batch.producerEpoch)
  if (state.owner === SOURCE_OWNER || batch.owner === SOURCE_OWNER) {
    if (expectedSequence(state, batch.producerEpoch) !== batch.baseSequence) startEpoch(state, batch.producerEpoch)
    state.owner = batch.owner
  }
  const { batches } = state
  const { baseSequence, baseOffset, appendTimeMs } = batch
  const lastSequence = lastSequenceOf(baseSequence, batch.offsetCount)
  // Unlike `push`, `concat` leaves no spare capacity.
  if (batches.length < NUMBERS_MAX)
    state.batches = batches.concat([baseSequence, lastSequence, baseOffset, appendTimeMs])
  else {
    // This runs for every batch, and `copyWithin` is many times slower on an array.
    const last = NUMBERS_MAX - NUMBERS_PER_BATCH
    for (let at = 0; at < last; at += 1) batches[at] = batches[at + NUMBERS_PER_BATCH]!
    batches[last] = baseSequence
    batches[last + 1] = lastSequence
    batches[last + 2] = baseOffset
    batches[last + 3] = appendTimeMs
  }
  state.acceptedCount = countAccepted(state.acceptedCount, batch.offsetCount)
  state.firstSequence = 0
  state.seenMs = seenMs
}

export const newProducerState = (epoch: number, owner?: ProducerOwner): ProducerState => ({
  owner,
  epoch,
  seenMs: 0,
  acceptedCount: 0,
  batches: [],
  firstSequence: 0
})

export const copyOfProducerState = (state: ProducerState): ProducerState => ({
  owner: state.owner,
  epoch: state.epoch,
  seenMs: state.seenMs,
  acceptedCount: state.acceptedCount,
  batches: state.batches.slice(),
  firstSequence: state.firstSequence
})
