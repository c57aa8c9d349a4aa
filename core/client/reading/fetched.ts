/** The types that a reader delivers and reports (reader.ts). */
import { type Effect } from "effect"
import { type Uuid } from "#core/model/uuid.ts"
import { type ClusterError } from "../cluster.ts"

/**
 * The start and end offsets of a partition in the cluster being read. An offset that the broker does not report is -1.
 */
export interface PartitionEnds {
  readonly topic: string
  /** The id of the topic that was read, or UUID_ZERO if the cluster has no topic ids. */
  readonly topicId: Uuid
  readonly partition: number
  readonly highWatermark: number
  readonly logStartOffset: number
  readonly lastStableOffset: number
}

/** Whole batches of one partition, unchanged. They include control batches, empty batches and offset gaps. */
export interface Fetched extends PartitionEnds {
  /** The offset that was requested. The first batch may start before it, and `eachRecord` skips those records. */
  readonly fromOffset: number
  readonly nextOffset: number
  /** The concatenated batches. The receiver owns this buffer. */
  readonly batches: Buffer
  /**
   * True if the reader did not watch the partition continuously since the previous batches: it has just started, a
   * fetch failed, the leader changed, or no fetch covered the partition for `readerInterruptionMs`. The topic may have
   * been recreated meanwhile, which a cluster without topic ids does not reveal.
   */
  readonly isAfterInterruption: boolean
}

export interface PartitionProblem {
  readonly topic: string
  readonly partition: number
  /** The next offset that the reader would read. */
  readonly offset: number
  readonly reason:
    /** The cluster being read does not have this offset. See `ends`. */
    | "OffsetOutOfRange"
    /** The cluster being read has lost records that the reader has already read. See `endOffset`. */
    | "Truncated"
    | "UnknownTopic"
    /** A batch does not match its checksum, or cannot be parsed. */
    | "Damaged"
    /** The broker returned a permanent error. See `error`. */
    | "Refused"
  /** If false, the reader stops fetching the partition until `Reader.read` is called for it. */
  readonly isRetried: boolean
  /** For `OffsetOutOfRange`, the partition's current offset range. */
  readonly ends?: { readonly logStartOffset: number; readonly highWatermark: number }
  /** For `Truncated`, the offset up to which the partition still has the records that were read. */
  readonly endOffset?: number
  readonly error: ClusterError
}

export interface ReaderOptions {
  /** Receives batches. The partition's next batches are delivered after this effect completes. */
  readonly onFetched: (fetched: Fetched) => Effect.Effect<void>
  /** Called when a partition's start or end offsets change, before the batches of the same response are delivered. */
  readonly onEnds?: (ends: PartitionEnds) => void
  /**
   * Called once for each problem. The same problem is not reported again until the partition has been read
   * successfully.
   */
  readonly onProblem: (problem: PartitionProblem) => Effect.Effect<void>
  /** Called for each failure that will be retried, so that it can be reported to the user. */
  readonly onRetry?: (error: ClusterError) => void
  /**
   * The limit on bytes that are buffered for `onFetched` or requested from brokers. One batch per broker may exceed the
   * limit. The default is `readerBytesMax`.
   */
  readonly bytesHeldMax?: number
}

export interface ReadStart {
  readonly topic: string
  readonly partition: number
  readonly fromOffset: number
}
