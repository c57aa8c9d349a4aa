/**
 * Remembers the batches of idempotent producers that failed to commit, until they are retried [pure]. These are called
 * "lost" batches.
 *
 * By the time a client learns that a batch was lost, it has already sent more batches. The agent refuses those later
 * batches with a definite, retriable error until the lost batch is retried or appears in the log. Sending them to the
 * sequencer would cause one of two problems:
 * - If the partition has no state for the producer, it accepts any first sequence number. It would accept the second
 *   batch, and the retried first batch would then be out of order forever.
 * - If the partition has state for the producer, it returns "out of order". That error is fatal for clients that assume
 *   that a batch with an unknown outcome was appended (librdkafka before 2.3).
 *
 * A producer that gives up on the lost batch either continues with a new epoch, or gets "out of order" once
 * `produceLimits.lostBatchHeldMs` has passed. `SequenceGaps` covers a batch that was lost on another agent.
 */
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { isSequenceAfter } from "#core/log/state/producer-states.ts"
import { ImpliedAcks } from "./implied-acks.ts"
import { produceLimits } from "../limits.ts"
import { type ClientBatch, keyOf, type ProducedBatch } from "../produced-batch.ts"

/** Returns the next sequence of the batch's producer, or undefined if the log has no batch of it in that epoch. */
const expectedSequenceOf = ({ topicId, partition, summary }: ProducedBatch, state: LogState): number | undefined =>
  state.topicById(topicId)?.partitions[partition]?.expectedSequence(summary.producerId, summary.producerEpoch)

interface Lost {
  readonly producerEpoch: number
  /** The base sequence of the earliest lost batch. */
  readonly baseSequence: number
  /** The time of the latest loss. */
  readonly atMs: number
}

/** Returns whether the log has all batches before this one, which means that the lost batch was committed after all. */
const isInOrder = (batch: ProducedBatch, state: LogState): boolean => {
  const { baseSequence } = batch.summary
  const expected = expectedSequenceOf(batch, state)
  return expected !== undefined && (expected === baseSequence || isSequenceAfter(expected, baseSequence))
}

/** Returns whether the sequencer will refuse the batch whatever its sequence is, because its producer is fenced. */
const isFenced = ({ summary }: ProducedBatch, state: LogState): boolean => {
  const known = summary.transaction === undefined ? undefined : state.transactions.ofProducer(summary.producerId)
  return known !== undefined && (known.producerId !== summary.producerId || known.producerEpoch > summary.producerEpoch)
}

export class LostBatches {
  readonly impliedAcks = new ImpliedAcks()
  readonly #lost = new BoundedMap<string, Lost>(produceLimits.lostBatchesRemembered)

  add(batch: ProducedBatch, atMs: number): void {
    const { producerId, producerEpoch, baseSequence } = batch.summary
    if (producerId < 0) return
    this.impliedAcks.noteFailure(batch)
    const key = keyOf(batch)
    const known = this.#lost.get(key)
    const isEarlier =
      known === undefined || known.producerEpoch !== producerEpoch || isSequenceAfter(known.baseSequence, baseSequence)
    this.#lost.set(key, isEarlier ? { producerEpoch, baseSequence, atMs } : { ...known, atMs })
  }

  /**
   * Returns whether the batch must be refused, because an earlier batch from its producer was lost and has not been
   * retried yet.
   */
  isBehindLost(batch: ProducedBatch, state: LogState, nowMs: number): boolean {
    const { producerId, producerEpoch, baseSequence } = batch.summary
    if (this.#lost.size === 0 || producerId < 0) return false
    const key = keyOf(batch)
    const lost = this.#lost.get(key)
    if (lost === undefined || isFenced(batch, state)) return false
    const isCurrent = lost.producerEpoch === producerEpoch && nowMs - lost.atMs < produceLimits.lostBatchHeldMs
    if (isCurrent && isSequenceAfter(baseSequence, lost.baseSequence) && !isInOrder(batch, state)) return true
    // This is a retry of a batch before the lost one. Accept it, but keep remembering the lost batch.
    if (isCurrent && isSequenceAfter(lost.baseSequence, baseSequence)) return false
    this.#lost.delete(key)
    return false
  }
}

interface Gap {
  readonly producerEpoch: number
  /** The first missing sequence. */
  readonly expected: number
  /** The base sequence of the last batch that was excused. */
  readonly baseSequence: number
}

/** Returns the sequence for which the partition waits while it has no batch of the producer's epoch. */
const awaitedSequenceOf = ({ topicId, partition, summary }: ClientBatch, state: LogState): number | undefined => {
  const producer = state.topicById(topicId)?.partitions[partition]?.producers?.get(summary.producerId)
  return producer?.epoch === summary.producerEpoch ? producer.firstSequence : undefined
}

/**
 * Gives a producer one retry before a gap in its sequences becomes fatal.
 *
 * When a partition's leader changes, librdkafka can send batch 8 to the new leader before it has put the failed batch 7
 * back into its queue. The new leader has never seen batch 7, so it does not know that it was lost.
 * A client with the trait `stopsAtSequenceGap` would stop at "out of order". After a retriable error, it starts again
 * with batch 7.
 *
 * Invariant: a batch is excused only once for each gap. A producer whose earlier records are really gone therefore gets
 * "out of order" with its next attempt.
 */
export class SequenceGaps {
  readonly #gaps = new BoundedMap<string, Gap>(produceLimits.lostBatchesRemembered)

  /** Returns whether a batch that the sequencer has found out of order gets a retriable error instead. */
  excuses(batch: ClientBatch, state: LogState): boolean {
    if (batch.client?.traits.has("stopsAtSequenceGap") !== true) return false
    const { producerEpoch, baseSequence } = batch.summary
    const expected = expectedSequenceOf(batch, state) ?? awaitedSequenceOf(batch, state)
    if (expected === undefined || !isSequenceAfter(baseSequence, expected)) return false
    const key = keyOf(batch)
    const known = this.#gaps.get(key)
    const isSameGap = known?.producerEpoch === producerEpoch && known.expected === expected
    if (isSameGap && !isSequenceAfter(baseSequence, known.baseSequence)) return false
    this.#gaps.set(key, { producerEpoch, expected, baseSequence })
    return true
  }
}
