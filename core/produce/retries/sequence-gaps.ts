/**
 * Gives a producer one retry before a gap in its sequences becomes fatal [pure].
 *
 * When a partition's leader changes, librdkafka can send batch 8 to the new leader before it has put the failed batch 7
 * back into its queue. The new leader has never seen batch 7, so it does not know that it was lost (lost-batches.ts).
 * A client with the trait `stopsAtSequenceGap` would stop at "out of order". After a retriable error, it starts again
 * with batch 7.
 *
 * Invariant: a batch is excused only once for each gap. A producer whose earlier records are really gone therefore gets
 * "out of order" with its next attempt.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { isSequenceAfter } from "#core/log/state/producer-states.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { produceLimits } from "../limits.ts"
import { type ClientBatch, expectedSequenceOf, keyOf } from "../produced-batch.ts"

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
