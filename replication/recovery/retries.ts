/** Finds the retry of an idempotent producer's batch among the segments that a recovery has read but not yet committed [pure]. */
import { type FoundSegment } from "./found-segment.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type BatchSummary, type RunSummary } from "#core/segment/run-summary.ts"

export interface SentBatch {
  readonly batch: BatchSummary
  /** The CRC of the batch's records, without its header. */
  readonly crc: number
}

/**
 * Returns whether two batches of one producer and partition are certainly attempts to write the same records. That can
 * be proven only for a retry within one producer epoch, because such a retry keeps its sequence number. A new epoch
 * renumbers the batches, and an application may send equal records with equal timestamps on purpose.
 */
export const isSameBatch = (left: SentBatch, right: SentBatch): boolean =>
  left.crc === right.crc &&
  left.batch.offsetCount === right.batch.offsetCount &&
  left.batch.producerEpoch === right.batch.producerEpoch &&
  left.batch.baseSequence === right.batch.baseSequence

/** Identifies a producer in one partition. */
const producerKeyOf = ({ topicId, partition }: TopicPartition, producerId: number): string =>
  `${topicId}/${partition} ${producerId}`

export class Retries {
  /** Searches are rare, so a segment is indexed only when a search needs it. */
  readonly #unindexed = new Set<FoundSegment>()
  readonly #byProducer = new Map<string, Array<SentBatch>>()

  add(segment: FoundSegment): void {
    this.#unindexed.add(segment)
  }

  /** Must be called before the segment is committed. */
  remove(segment: FoundSegment): void {
    if (this.#unindexed.delete(segment)) return
    for (const [key, { batch }] of idempotentBatchesOf(segment)) {
      const batches = this.#byProducer.get(key) ?? []
      const index = batches.findIndex((other) => other.batch === batch)
      if (index >= 0) batches.splice(index, 1)
      if (batches.length === 0) this.#byProducer.delete(key)
    }
  }

  has(run: RunSummary, sent: SentBatch): boolean {
    return this.batchesOf(run, sent.batch.producerId).some((other) => isSameBatch(other, sent))
  }

  batchesOf(place: TopicPartition, producerId: number): ReadonlyArray<SentBatch> {
    for (const segment of this.#unindexed) {
      for (const [key, each] of idempotentBatchesOf(segment)) {
        const batches = this.#byProducer.get(key)
        if (batches === undefined) this.#byProducer.set(key, [each])
        else batches.push(each)
      }
    }
    this.#unindexed.clear()
    return this.#byProducer.get(producerKeyOf(place, producerId)) ?? []
  }
}

function* idempotentBatchesOf({ runs, recordCrcs }: FoundSegment): Iterable<readonly [string, SentBatch]> {
  for (const [number, run] of runs.entries()) {
    for (const [index, batch] of run.batches.entries()) {
      if (batch.producerId >= 0)
        yield [producerKeyOf(run, batch.producerId), { batch, crc: recordCrcs[number]![index]! }]
    }
  }
}
