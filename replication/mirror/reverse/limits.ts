/** Limits and intervals of the reverse feed. */
import { KiB, MiB } from "#core/model/byte-units.ts"

export const feedLimits = {
  /** The bytes that one mirror on one agent has read and the source has not acknowledged, in total and by partition. */
  queuedBytesMax: 32 * MiB,
  partitionQueuedBytesMax: 2 * MiB,
  /** The size of one read, and of one partition in it. */
  readBytes: 8 * MiB,
  partitionReadBytes: 1 * MiB,
  /** The number of reads in flight, and the memory that the blocks of their runs may use together. */
  readers: 2,
  readBudgetBytes: 64 * MiB,
  /** After a read of fewer bytes than `smallReadBytes`, the next read waits this long, so that it finds more records. */
  smallReadBytes: 256 * KiB,
  gatherMs: 10,
  /** The number of batches of one partition in flight. Kafka recognizes a retry of only the last five. */
  batchesInFlight: 5,
  /** The size of a Produce request. Each timeout halves it, down to the minimum, and each success adds that minimum. */
  requestBytesMax: 4 * MiB,
  requestBytesMin: 64 * KiB,
  /**
   * A batch holds the records of several batches up to this uncompressed size. Compressed batches are joined only if
   * they are smaller than `compressedJoinBytes`, because joining them means compressing them again.
   */
  joinedBytes: 512 * KiB,
  uncompressedJoinBytes: 128 * KiB,
  compressedJoinBytes: 4 * KiB,
  /** How often the progress is stored, and how often while a rollback waits for it. */
  storeMs: 1_000,
  heldStoreMs: 50,
  /** A partition is not read further while this many of its jumps have not been stored. One read adds a limited number. */
  unstoredJumpsMax: 3_072,
  jumpsPerRead: 1_024,
  /** The samples of one partition that wait for the archive (fed-partition.ts). A further sample replaces the newest one. */
  markerSamplesMax: 256,
  /** How often the feed checks whether a batch that waits for the archive may be sent. */
  heldBatchMs: 100,
  /** A command that stores progress takes no further partition once it has this size. */
  commandBytes: 1 * MiB,
  /** How often the source's end offset of an idle or stopped partition is compared with the expected one. */
  checkMs: 2_000,
  /** A batch is sent only if the source has confirmed the partition's position within this time. */
  confirmedMs: 6_000,
  /** The bytes that are fetched from one source partition at a time, and the number of partitions that are fetched at once. */
  scanBytes: 1 * MiB,
  scansAtOnce: 8,
  /** A broker with outdated metadata can report a missing topic or a low end offset. The feed stops if that lasts this long. */
  doubtMs: 10_000,
  /** The pauses of a partition after consecutive failures. */
  backoff: { firstMs: 50, maxMs: 5_000 }
} as const
