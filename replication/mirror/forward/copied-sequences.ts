/**
 * Finds the batches of idempotent producers among the batches that a mirror copies [pure]. The log tracks their sequences
 * under the clients' producer ids, so that it recognizes a retry after the promotion as a duplicate. That includes the
 * source's own producers, which may be switched to this cluster at any time.
 */
import { logLimits } from "#core/log/limits.ts"
import { ACCEPTED_COUNT_MAX, isSequenceAfter, sequenceAfter } from "#core/log/state/producer-states.ts"
import { storedTimestampOf } from "#core/model/stored-timestamp.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { collisionKeyOf, type Issuer, producerIdKindOf } from "#core/log/state/producer-id-ranges.ts"
import { SOURCE_OWNER } from "#core/security/rules/producer-owner.ts"
import { type Copy } from "../copy/copied-batches.ts"
import { clientProducerIdOf, IDS_PER_TERM } from "../source/source-producer-ids.ts"
import { type ForwardedBatch } from "#core/segment/run-summary.ts"

/** How the log lists a batch. */
type Listed = Pick<ForwardedBatch, "producerId"> & Partial<ForwardedBatch>

/** Adds the batches of idempotent producers to the copy's summary. */
export const withForwardedBatches = (copy: Copy, issuer: Issuer, term: number): Copy => {
  const { batch } = copy
  const forwarded = findForwarded(batch.batch, (sourceId) => listedAs(issuer, term, sourceId))
  return forwarded.length === 0 ? copy : { ...copy, batch: { ...batch, copied: { ...batch.copied!, forwarded } } }
}

export const listedAs = (issuer: Issuer, term: number, sourceId: number): Listed | undefined => {
  const producerId = clientProducerIdOf({ clusterId: issuer.clusterId!, term }, sourceId)
  if (producerId !== undefined) return { producerId }
  if (sourceId < 0 || sourceId >= IDS_PER_TERM) return undefined
  const isAmbiguous = producerIdKindOf(issuer, sourceId) === "ambiguous"
  return { producerId: isAmbiguous ? collisionKeyOf(sourceId) : sourceId, owner: SOURCE_OWNER }
}

/** Returns the last of each producer's batches for which `idOf` returns an id. Its result replaces the header's fields. */
export const findForwarded = (
  batches: Buffer,
  idOf: (sourceId: number, at: number) => Listed | undefined
): ReadonlyArray<ForwardedBatch> => {
  const byProducer = new Map<number, Array<ForwardedBatch>>()
  batchHeader.walkBatches(batches, (at) => {
    const listed = batchHeader.isTransactional(batches, at) ? undefined : idOf(batchHeader.producerId(batches, at), at)
    const found = listed && readForwarded(batches, at, listed)
    if (found !== undefined) byProducer.set(found.producerId, appended(byProducer.get(found.producerId) ?? [], found))
  })
  return [...byProducer.values()].flat()
}

/** Returns undefined for a header that no producer has written. */
const readForwarded = (batches: Buffer, at: number, listed: Listed): ForwardedBatch | undefined => {
  const isAppendTime = batchHeader.timestampType(batches, at) === "append"
  const found = {
    producerEpoch: batchHeader.producerEpoch(batches, at),
    baseSequence: batchHeader.baseSequence(batches, at),
    offsetCount: batchHeader.offsetCount(batches, at),
    baseOffset: batchHeader.baseOffset(batches, at),
    appendTimeMs: isAppendTime ? storedTimestampOf(batchHeader.maxTimestamp(batches, at)) : -1,
    ...listed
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
  if (last !== undefined && isDelayed(next, last)) return list
  if (last?.producerEpoch !== next.producerEpoch || sequenceAfter(last) !== next.baseSequence) return [next]
  if (list.push(next) <= logLimits.producerBatchesRemembered + 1) return list
  const first = list.shift()!
  const offsetCount = first.offsetCount + list[0]!.offsetCount
  if (offsetCount <= ACCEPTED_COUNT_MAX) list[0] = { ...first, offsetCount }
  return list
}

/** The source accepts an old batch if its producer has continued under its other id. */
const isDelayed = (next: ForwardedBatch, last: ForwardedBatch): boolean =>
  next.owner !== last.owner &&
  (next.producerEpoch === last.producerEpoch
    ? !isSequenceAfter(next.baseSequence, last.baseSequence)
    : next.producerEpoch < last.producerEpoch)
