/**
 * Checks that a mirror's source still has the original of a duplicate (core/produce/retries/retry-review.ts). The
 * mirror's copy proves only that the source had it once, because the source may have recreated the topic.
 */
import { Effect } from "effect"
import { listOffsetsAt } from "#core/client/admin/list-offsets.ts"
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
  Effect.fnUntraced(function* (
    partition,
    { baseOffset, nextOffset },
    { producerId, producerEpoch, baseSequence, offsetCount }
  ) {
    const { topic } = partition
    const source = clientOf(mirrorNameOf(topic) ?? "")
    if (source === undefined) return yield* new MirrorError({ message: `writes to ${topic.name} are not forwarded` })
    const isOriginal = (bytes: Buffer, at: number): boolean =>
      untranslatedIdOf(state, batchHeader.producerId(bytes, at)) === producerId &&
      batchHeader.producerEpoch(bytes, at) === producerEpoch &&
      batchHeader.baseSequence(bytes, at) === baseSequence
    // A broker returns the first batch whole, however small the limit is.
    const isExact = nextOffset - baseOffset <= offsetCount
    const partitionBytes = isExact ? batchHeader.BATCH_HEADER_BYTES : mirrorLimits.mirrorProbeBytes
    const options = { partitionBytes, timeoutMs: mirrorLimits.mirrorQueryMs }
    const [place, shift] = [{ topic: sourceNameOf(topic), partition: partition.partition }, shiftOf(partition)]
    // A wider range ends at a later batch of the same producer, so the original is near its end.
    let offset = Math.max(baseOffset, nextOffset - offsetCount - mirrorLimits.mirrorProbeOffsets) - shift
    if (!isExact) {
      const [earliest] = yield* listOffsetsAt(source, [place], "earliest", options.timeoutMs)
      offset = Math.max(offset, earliest!.offset)
    }
    while (offset < nextOffset - shift) {
      const fetched = (yield* fetchOnce(source, [{ ...place, offset }], options))[0]!
      if (batchHeader.someBatch(fetched.batches, isOriginal)) return
      if (isExact || fetched.batches.length === 0) break
      offset = fetched.nextOffset
    }
    return yield* new MirrorError({ message: `the source of ${topic.name} lacks a retry's original` })
  })
