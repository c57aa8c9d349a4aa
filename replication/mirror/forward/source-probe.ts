/**
 * Checks that a mirror's source still has the original of a duplicate (core/produce/retries/retry-review.ts). The
 * mirror's copy proves only that the source had it once, because the source may have recreated the topic.
 */
import { Effect } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { fetchOnce } from "#core/client/reading/fetch-once.ts"
import { mirrorNameOf, shiftOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type ProbeSource } from "#core/produce/write-forwarding.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { mirrorLimits } from "../limits.ts"
import { MirrorError } from "../mirror-error.ts"
import { sourceNameOf } from "../mirrored-topic.ts"
import { untranslatedIdOf } from "../source/source-producer-ids.ts"

export const makeProbeSource = (state: LogState, clientOf: (mirror: string) => Cluster | undefined): ProbeSource =>
  Effect.fnUntraced(function* (partition, baseOffset, { producerId, producerEpoch, baseSequence }) {
    const { topic } = partition
    const source = clientOf(mirrorNameOf(topic) ?? "")
    if (source === undefined) return yield* new MirrorError({ message: `writes to ${topic.name} are not forwarded` })
    const place = {
      topic: sourceNameOf(topic),
      partition: partition.partition,
      offset: baseOffset - shiftOf(partition)
    }
    // A broker returns the first batch whole, however small the limit is.
    const options = { partitionBytes: batchHeader.BATCH_HEADER_BYTES, timeoutMs: mirrorLimits.mirrorQueryMs }
    const { batches } = (yield* fetchOnce(source, [place], options))[0]!
    const isOriginal =
      batches.length >= batchHeader.BATCH_HEADER_BYTES &&
      untranslatedIdOf(state, batchHeader.producerId(batches, 0)) === producerId &&
      batchHeader.producerEpoch(batches, 0) === producerEpoch &&
      batchHeader.baseSequence(batches, 0) === baseSequence
    if (!isOriginal) return yield* new MirrorError({ message: `the source of ${topic.name} lacks a retry's original` })
  })
