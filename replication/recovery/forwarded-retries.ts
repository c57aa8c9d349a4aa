/**
 * Finds the batches that the lost log refused during a rollback, and whose retries were forwarded to the source [pure].
 *
 *     the buckets     own 1   own 2   copy of the retry of 2   copy 3
 *     result          own 1           copy of the retry of 2   copy 3
 *
 * A refused batch is in sequence, so the log would accept it. It would take an offset of the mirror's copies, and the
 * copy of its retry could then repeat it. The proof of the refusal is a newer copy that has the batch's sequence under a
 * producer id of a later term, because agents never forward the retry of a batch that the log has accepted.
 *
 * A copy of the same term is no proof. It precedes the promotion, and the batch may be its acknowledged retry.
 */
import { promotionOf, termOf } from "#core/log/features/ownership/topic-ownership.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { type BatchSummary, type ForwardedBatch, type RunSummary } from "#core/log/format/run.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { isSequenceAfter, sequenceAfter } from "#core/log/state/producer-states.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { forwardedTermOf, untranslatedIdOf } from "../mirror/source/source-producer-ids.ts"
import { type FoundSegment, nextOffsetOf } from "./found-segment.ts"

/** Forwarded writes of one producer, in a run that a mirror has copied. */
interface CopiedWrites {
  readonly segment: FoundSegment
  readonly run: RunSummary
  readonly writes: ForwardedBatch
}

export class ForwardedRetries {
  readonly #state: LogState
  /** The writes in the segments that are read but not yet committed, by partition and the client's producer id. */
  readonly #byProducer = new Map<string, Array<CopiedWrites>>()
  /** The last term that the committed copies of each topic show. The log state lacks the rollbacks of the lost log. */
  readonly #terms = new Map<Uuid, number>()

  constructor(state: LogState) {
    this.#state = state
  }

  add(segment: FoundSegment): void {
    for (const [key, copied] of this.#writesIn(segment)) {
      const others = this.#byProducer.get(key)
      if (others === undefined) this.#byProducer.set(key, [copied])
      else others.push(copied)
    }
  }

  /** Must be called when the segment is committed. */
  remove(segment: FoundSegment): void {
    for (const [key, copied] of this.#writesIn(segment)) {
      const others = this.#byProducer.get(key)?.filter((other) => other.segment !== segment) ?? []
      if (others.length === 0) this.#byProducer.delete(key)
      else this.#byProducer.set(key, others)
      const { topicId } = copied.run
      this.#terms.set(topicId, Math.max(this.#terms.get(topicId) ?? 0, this.#termOf(copied)))
    }
  }

  /** Returns the batches of producers that a copy replaces. A copy whose offsets are already taken replaces nothing. */
  findRefused({ runs, createdAtMs }: FoundSegment): ReadonlyArray<BatchSummary> {
    return (this.#byProducer.size === 0 ? [] : runs).flatMap((run) => {
      const partition = this.#partitionOf(run)
      if (partition === undefined) return []
      const term = this.#currentTermOf(partition)
      const isRestorable = (copied: CopiedWrites): boolean =>
        copied.segment.createdAtMs > createdAtMs &&
        this.#termOf(copied) > term &&
        nextOffsetOf(copied.run) > partition.highWatermark
      return run.batches.filter((batch) =>
        this.#byProducer
          .get(keyOf(run, batch.producerId))
          ?.some((copied) => hasSequence(copied.writes, batch) && isRestorable(copied))
      )
    })
  }

  *#writesIn(segment: FoundSegment): Iterable<readonly [string, CopiedWrites]> {
    for (const [index, batches] of segment.forwarded.entries()) {
      const run = segment.runs[index]!
      for (const writes of batches) {
        const clientId = untranslatedIdOf(this.#state, writes.producerId)
        if (clientId !== writes.producerId) yield [keyOf(run, clientId), { segment, run, writes }]
      }
    }
  }

  #termOf({ run, writes }: CopiedWrites): number {
    return forwardedTermOf(this.#state, writes.producerId, this.#partitionOf(run)?.producers) ?? 0
  }

  #currentTermOf({ topic }: PartitionState): number {
    return Math.max(promotionOf(this.#state, topic)?.term ?? termOf(topic), this.#terms.get(topic.topicId) ?? 0)
  }

  #partitionOf({ topicId, partition }: RunSummary): PartitionState | undefined {
    return this.#state.topicById(topicId)?.partitions[partition]
  }
}

const keyOf = (run: RunSummary, producerId: number): string => `${partitionKeyOf(run)} ${producerId}`

const hasSequence = (writes: ForwardedBatch, batch: BatchSummary): boolean =>
  writes.producerEpoch === batch.producerEpoch &&
  !isSequenceAfter(writes.baseSequence, batch.baseSequence) &&
  !isSequenceAfter(sequenceAfter(batch), sequenceAfter(writes))
