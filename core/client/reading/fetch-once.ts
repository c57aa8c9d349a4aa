/**
 * Fetches some batches from partitions, with one request to each leader. Use it to inspect a partition. To read a
 * partition continuously, use a reader (reader.ts).
 */
import { Effect } from "effect"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Cluster, ClusterError } from "../cluster.ts"
import { atLeaders, unavailable, checkErrorCode } from "../leaders.ts"
import { clientLimits } from "../limits.ts"
import { type PartitionOffset } from "../admin/list-offsets.ts"
import { byTopic, FETCH_BY_NAME, readValidBatches } from "./reader-loops.ts"

export interface FetchedOnce extends PartitionOffset {
  /** Whole batches, starting with the one that contains the offset. Empty if the offset is out of range. */
  readonly batches: Buffer
  readonly nextOffset: number
  readonly isOutOfRange: boolean
  readonly lastStableOffset: number
  readonly hasOpenTransaction: boolean
}

interface FetchOnceOptions {
  readonly partitionBytes: number
  readonly timeoutMs: number
  /** How long a leader may wait for records. By default it responds at once. */
  readonly waitMs?: number
  /** If true, the fetch ends at the last stable offset, and `batches` omits markers and aborted records. */
  readonly isReadCommitted?: boolean
}

/**
 * Fetches up to `partitionBytes` from each partition. A larger batch is returned only if its partition is the first one
 * with records in its leader's response.
 */
export const fetchOnce = (
  cluster: Cluster,
  starts: ReadonlyArray<PartitionOffset>,
  { partitionBytes, timeoutMs, waitMs = 0, isReadCommitted = false }: FetchOnceOptions
): Effect.Effect<ReadonlyArray<FetchedOnce>, ClusterError> =>
  atLeaders(
    cluster,
    { places: starts, name: "Fetch", timeoutMs },
    Effect.fnUntraced(function* (leader, some) {
      const topics = byTopic(some, ({ partition, offset }) => {
        return { partition, fetchOffset: offset, partitionMaxBytes: partitionBytes }
      })
      const maxBytes = clientLimits.consumerBytesMax
      const isolationLevel = isReadCommitted ? 1 : 0
      const minBytes = waitMs > 0 ? 1 : 0
      const body = { maxWaitMs: waitMs, minBytes, isolationLevel, maxBytes, topics, forgottenTopicsData: [] }
      const request = { api: Fetch, versionMax: FETCH_BY_NAME, body, items: some.length }
      const { responses } = yield* cluster.request(leader, request)
      const byPlace = new Map(
        responses.flatMap(({ topic, partitions }) =>
          partitions.map((each) => [`${topic}/${each.partitionIndex}`, each])
        )
      )
      const found: Array<FetchedOnce> = []
      for (const start of some) {
        const place = `${start.topic}/${start.partition}`
        const operation = `Fetch from ${place}`
        const response = byPlace.get(place)
        // A broker that throttles a client responds without partitions.
        if (response === undefined) return yield* unavailable(operation, "the response does not contain the partition")
        const { errorCode, records, lastStableOffset, highWatermark } = response
        const isOutOfRange = errorCode === errorCodes.OFFSET_OUT_OF_RANGE
        if (!isOutOfRange) yield* checkErrorCode(errorCode, operation)
        const { batches, nextOffset, problem } = yield* readValidBatches(records ?? Buffer.alloc(0), start.offset)
        if (problem !== undefined) {
          return yield* new ClusterError({ reason: "InvalidBatch", outcome: "definite", operation, cause: problem })
        }
        const hasOpenTransaction = lastStableOffset >= 0 && lastStableOffset < highWatermark
        const visible = isReadCommitted ? committedBatches(batches, response.abortedTransactions ?? []) : batches
        found.push({ ...start, batches: visible, nextOffset, isOutOfRange, lastStableOffset, hasOpenTransaction })
      }
      return found
    })
  )

interface ListedAbort {
  readonly producerId: number
  readonly firstOffset: number
}

/**
 * Filters a read_committed fetch response, as Kafka's consumers do.
 *
 * Returns the batches without transaction markers and aborted records. An aborted transaction covers its producer's
 * batches from its first offset to the producer's next marker.
 */
export const committedBatches = (batches: Buffer, aborts: ReadonlyArray<ListedAbort>): Buffer => {
  const upcoming = aborts.toSorted((left, right) => right.firstOffset - left.firstOffset)
  const aborting = new Set<number>()
  const kept: Array<Buffer> = []
  batchHeader.walkBatches(batches, (at) => {
    const lastOffset = batchHeader.lastOffset(batches, at)
    while ((upcoming.at(-1)?.firstOffset ?? Infinity) <= lastOffset) aborting.add(upcoming.pop()!.producerId)
    const producerId = batchHeader.producerId(batches, at)
    if (batchHeader.isControl(batches, at)) aborting.delete(producerId)
    else if (!batchHeader.isTransactional(batches, at) || !aborting.has(producerId)) {
      kept.push(batches.subarray(at, at + batchHeader.batchBytes(batches, at)))
    }
  })
  return Buffer.concat(kept)
}
