/**
 * Aborts the transactions that are still open in a mirror topic when it is promoted. No producer will ever end them, so
 * `read_committed` consumers would otherwise wait at them forever.
 */
import { Effect } from "effect"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type SegmentBuffer } from "#core/produce/segment-buffer.ts"
import { abortMarkers, buildCopy } from "../copy/copied-batches.ts"
import { failureOf } from "../copy/partition-copier.ts"

/** Returns the reason if the abort markers were not written. */
export const abortOpenTransactions = (
  buffer: Pick<SegmentBuffer["Service"], "append">,
  { topic, partition, highWatermark, transactions }: PartitionState,
  timestampMs: number
): Effect.Effect<string | undefined> => {
  const producers = [...(transactions?.open.keys() ?? [])]
  if (producers.length === 0) return Effect.succeed(undefined)
  const place = { topicId: topic.topicId, partition, expectedOffset: highWatermark }
  const { batch } = buildCopy(place, abortMarkers(producers, { baseOffset: highWatermark, timestampMs }))
  return Effect.callback((resume) => {
    buffer.append([batch], ([outcome]) => resume(Effect.succeed(failureOf(outcome!))))
  })
}
