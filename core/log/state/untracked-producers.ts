/**
 * Limits the number of producers of mirrors' sources whose sequences the log tracks [pure].
 *
 * Beyond the limit, a partition keeps one placeholder for all further producers, which expires when the last of them
 * would have. Until then, the first batch of any producer from another cluster may be a retry, and is refused.
 */
import { logLimits } from "#core/log/limits.ts"
import { SOURCE_OWNER } from "#core/security/producer-owner.ts"
import { collisionKeyOf, type Issuer, producerIdKindOf, producerIdOfKey } from "./producer-id-ranges.ts"
import { type ProducerState } from "./producer-states.ts"
import { type BatchSummary, type ForwardedBatch } from "#core/log/format/run.ts"

type ProducerOf = (key: number) => ProducerState | undefined

/** This key is above all collision keys. Checkpoints store it, so it must never change. */
export const UNTRACKED_KEY = 2 ** 51 + 2 ** 40

const isStranger = (issuer: Issuer, producerOf: ProducerOf, producerId: number): boolean =>
  producerOf(producerId) === undefined &&
  producerOf(collisionKeyOf(producerId)) === undefined &&
  producerIdKindOf(issuer, producerId) !== "own"

/** Returns the batch itself, or the placeholder's batch if the log has no room for its producer. */
export const withinTrackingLimit = (
  issuer: Issuer,
  producerOf: ProducerOf,
  trackedCount: number,
  batch: ForwardedBatch
): ForwardedBatch =>
  batch.owner === SOURCE_OWNER &&
  trackedCount >= logLimits.sourceProducersMax &&
  isStranger(issuer, producerOf, producerIdOfKey(batch.producerId))
    ? { ...batch, producerId: UNTRACKED_KEY, producerEpoch: 0, baseSequence: 0 }
    : batch

export const hasUntracked = (producerOf: ProducerOf): boolean => producerOf(UNTRACKED_KEY)?.owner === SOURCE_OWNER

export const mayBeUntracked = (issuer: Issuer, producerOf: ProducerOf, { producerId }: BatchSummary): boolean =>
  isStranger(issuer, producerOf, producerId) && hasUntracked(producerOf)
