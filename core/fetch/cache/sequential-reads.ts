/**
 * Detects sequential reads of a partition, which trigger read-ahead [pure].
 *
 * A read is sequential if it starts within an earlier read or directly after it. A one-off read of old records is not
 * sequential. The identity of the reader is ignored, because consumers use many connections, and two consumers that
 * follow each other benefit from read-ahead as much as a single consumer.
 *
 * The detector stores fetchLimits.sequentialReadsPerPartition reads for each of the fetchLimits.sequentialPartitions
 * most recently read partitions.
 */
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { fetchLimits } from "../limits.ts"

export interface Covered {
  readonly offset: number
  readonly nextOffset: number
}

export class SequentialReads {
  /** The recent reads of each partition, oldest first. */
  readonly #byPartition = new BoundedMap<object, Array<Covered>>(fetchLimits.sequentialPartitions)
  /** The time at which each partition last read a long run, oldest first. */
  readonly #longReadsMs = new BoundedMap<object, number>(fetchLimits.sequentialPartitions)

  /** Remembers a read, and returns whether it continues an earlier one. */
  note(partition: object, read: Covered): boolean {
    const known = this.#byPartition.get(partition) ?? []
    const before = known.findIndex(({ offset, nextOffset }) => offset < read.offset && read.offset <= nextOffset)
    if (before >= 0) known.splice(before, 1)
    known.push(read)
    if (known.length > fetchLimits.sequentialReadsPerPartition) known.shift()
    this.#byPartition.set(partition, known)
    return before >= 0
  }

  /** Records that the partition is reading long runs. Returns the number of such partitions, which share the cache. */
  noteLong(partition: object, nowMs: number): number {
    const times = this.#longReadsMs
    times.set(partition, nowMs)
    for (const [oldest, readMs] of times) {
      if (nowMs - readMs < fetchLimits.longRunIdleMs) break
      times.delete(oldest)
    }
    return times.size
  }
}
