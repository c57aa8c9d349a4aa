/**
 * Finds the producers that write to the source directly, while this cluster forwards the writes of other producers.
 *
 * The source's end offsets grow in both cases, so only the batch headers show who wrote. The search reads what the
 * source receives during the quiet period, and stops reading a topic at its first direct write.
 */
import { Effect } from "effect"
import { type ClusterError } from "#core/client/cluster.ts"
import { type FetchedOnce, fetchOnce } from "#core/client/reading/fetch-once.ts"
import { listOffsetsAt, type PartitionOffset } from "#core/client/admin/list-offsets.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { mirrorLimits } from "../limits.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { offsetsByPlace, placeText } from "../mirrored-topic.ts"
import { isForwardedBatch } from "../source/source-producer-ids.ts"
import { type IsSwitched, type SwitchedWrite } from "../forward/switched-producers.ts"

export interface DirectWrites {
  /** The producer ids that were found, by the topic's name at the source. A producer that is not idempotent has -1. */
  readonly producers: ReadonlyMap<string, ReadonlyArray<number>>
  /** False if the source received more records than the search could read in its time. */
  readonly isComplete: boolean
}

/** Waits for the quiet period, and then reads the records from `starts` on. */
export const watchDirectWrites = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  starts: ReadonlyArray<PartitionOffset>,
  querySwitched: Effect.Effect<IsSwitched>
): Effect.fn.Return<DirectWrites, ClusterError> {
  const { mirrorQuietMs, mirrorQueryMs: timeoutMs, mirrorDirectSearchMs, mirrorDirectSearchBytes } = mirrorLimits
  yield* Effect.sleep(mirrorQuietMs)
  const ends = yield* listOffsetsAt(mirror.source, starts, "latest", timeoutMs)
  // The source can show a batch before the forwarding agent has acknowledged it. Most searches never need the reports.
  const readSwitched = yield* Effect.cached(Effect.delay(querySwitched, mirrorLimits.mirrorForwardLeaseMs))
  const endOffsets = offsetsByPlace(ends)
  const producers = new Map<string, ReadonlyArray<number>>()
  const isUnread = (next: PartitionOffset): boolean =>
    next.offset < endOffsets.get(placeText(next))! && !producers.has(next.topic)
  let untilMs = (yield* monotonicMs) + mirrorDirectSearchMs
  let unread = starts.filter(isUnread)
  while (unread.length > 0 && (yield* monotonicMs) < untilMs) {
    const fetched = yield* fetchOnce(mirror.source, unread, { partitionBytes: mirrorDirectSearchBytes, timeoutMs })
    for (const each of fetched) {
      const suspects = suspectsIn(mirror, each, endOffsets.get(placeText(each))!)
      if (suspects.length === 0) continue
      const leftMs = untilMs - (yield* monotonicMs)
      const isSwitched = yield* readSwitched
      untilMs = (yield* monotonicMs) + leftMs
      const direct = suspects.filter((suspect) => !isSwitched(suspect)).map(({ producerId }) => producerId)
      const ids = new Set([...(producers.get(each.topic) ?? []), ...direct])
      if (ids.size > 0) producers.set(each.topic, [...ids].slice(0, mirrorLimits.mirrorLateProducersShown))
    }
    // A response has a size limit. The partitions that it omitted come first in the next request.
    unread = fetched
      .toSorted((left, right) => left.batches.length - right.batches.length)
      .map(({ topic, partition, nextOffset }) => ({ topic, partition, offset: nextOffset }))
      .filter(isUnread)
  }
  return { producers, isComplete: unread.length === 0 }
})

/** Returns the last batch below `endOffset` of each producer whose id does not show that it was forwarded. */
const suspectsIn = (
  { log }: OpenMirror,
  { topic: sourceTopic, partition, batches }: FetchedOnce,
  endOffset: number
): ReadonlyArray<SwitchedWrite> => {
  const lastOffsets = new Map<number, number>()
  batchHeader.walkBatches(batches, (at) => {
    const offset = batchHeader.baseOffset(batches, at)
    if (offset < endOffset && !isForwardedBatch(log.state, batches, at))
      lastOffsets.set(batchHeader.producerId(batches, at), offset)
  })
  return Array.from(lastOffsets, ([producerId, sourceOffset]) => ({ sourceTopic, partition, producerId, sourceOffset }))
}
