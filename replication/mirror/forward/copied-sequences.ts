/**
 * Finds this cluster's forwarded batches among the batches that a mirror copies [pure]. The log tracks their sequences
 * under the clients' producer ids, so that it recognizes a retry after the promotion as a duplicate.
 */
import { type ForwardedBatch } from "#core/log/format/command.ts"
import { logLimits } from "#core/log/limits.ts"
import { ACCEPTED_COUNT_MAX, sequenceAfter } from "#core/log/state/producer-states.ts"
import { limits } from "#core/model/limits.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Copy } from "../copied-batches.ts"
import { clientProducerIdOf, type IdScope } from "../source-producer-ids.ts"

/** Adds the forwarded batches to the copy's summary. */
export const withForwardedBatches = (copy: Copy, scope: IdScope): Copy => {
  const { batch } = copy
  const forwarded = findForwarded(batch.batch, (sourceId) => clientProducerIdOf(scope, sourceId))
  return forwarded.length === 0 ? copy : { ...copy, batch: { ...batch, copied: { ...batch.copied!, forwarded } } }
}

/** Returns the last batches of each producer for which `idOf` returns an id, under that id. */
export const findForwarded = (
  batches: Buffer,
  idOf: (sourceId: number) => number | undefined
): ReadonlyArray<ForwardedBatch> => {
  const byProducer = new Map<number, Array<ForwardedBatch>>()
  batchHeader.walkBatches(batches, (at) => {
    const producerId = idOf(batchHeader.producerId(batches, at))
    const found = producerId === undefined ? undefined : readForwarded(batches, at, producerId)
    if (found !== undefined) byProducer.set(found.producerId, appended(byProducer.get(found.producerId) ?? [], found))
  })
  return [...byProducer.values()].flat()
}

/** Returns undefined for a header that no agent has written. */
const readForwarded = (batches: Buffer, at: number, producerId: number): ForwardedBatch | undefined => {
  const isAppendTime = batchHeader.timestampType(batches, at) === "append"
  const found = {
    producerId,
    producerEpoch: batchHeader.producerEpoch(batches, at),
    baseSequence: batchHeader.baseSequence(batches, at),
    offsetCount: batchHeader.offsetCount(batches, at),
    baseOffset: batchHeader.baseOffset(batches, at),
    appendTimeMs: isAppendTime
      ? Math.max(-1, Math.min(batchHeader.maxTimestamp(batches, at), limits.timestampMsMax))
      : -1
  }
  const isValid = found.producerEpoch >= 0 && found.baseSequence >= 0 && found.offsetCount <= ACCEPTED_COUNT_MAX
  return isValid ? found : undefined
}

/**
 * Keeps a producer's list short. The log remembers only the last batches, and needs only the number of sequences before
 * them, so all earlier batches are merged into one. A batch that does not continue the list replaces it.
 */
const appended = (list: Array<ForwardedBatch>, next: ForwardedBatch): Array<ForwardedBatch> => {
  const last = list.at(-1)
  if (last?.producerEpoch !== next.producerEpoch || sequenceAfter(last) !== next.baseSequence) return [next]
  if (list.push(next) <= logLimits.producerBatchesRemembered + 1) return list
  const first = list.shift()!
  const offsetCount = first.offsetCount + list[0]!.offsetCount
  if (offsetCount <= ACCEPTED_COUNT_MAX) list[0] = { ...first, offsetCount }
  return list
}
