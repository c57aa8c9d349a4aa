/**
 * The producer ids under which this cluster writes to a mirror's source [pure].
 *
 * Kafka and Meridian never allocate a producer id as high as 2^52. The ids above are divided as follows:
 *
 *     2^52          + (origin + term * 2^40 + the client's id) mod 2^51    forwarded writes
 *     2^52 + 2^51   + (origin + term * 2^40 + a number)        mod 2^50    the reverse feed
 *
 * The origin is a hash of the cluster id, so the ids of two clusters that have each issued a million ids overlap with a
 * probability of one in a billion. The term is the number of rollbacks of the topic. Each term has its own ids, because
 * a producer's sequences continue in Meridian between two terms, and the source would reject the gap.
 *
 * The ids are stored in the source's log, so these functions must never change.
 */
import { hash } from "node:crypto"
import { assert } from "#core/model/assert.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { type ProducerFields } from "#core/records/stamp-batch.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Issuer, producerIdKindOf } from "#core/log/state/producer-id-ranges.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"

export interface IdScope {
  readonly clusterId: string
  readonly term: number
}

/** The number of ids in one term. A client's id must be lower to be translated. */
export const IDS_PER_TERM = 2 ** 40

interface IdRange {
  readonly first: number
  readonly count: number
}

const FORWARDED: IdRange = { first: 2 ** 52, count: 2 ** 51 }
const FEED: IdRange = { first: 2 ** 52 + 2 ** 51, count: 2 ** 50 }

/** The epoch of a forwarded batch without a producer id. Brokers store the epoch of such a batch, but ignore it. */
const ANONYMOUS_EPOCH = 0x4d46

/** An agent has one cluster id, but a simulation has several. */
const origins = new BoundedMap<string, number>(8)

const originOf = (clusterId: string): number => {
  if (!origins.has(clusterId))
    origins.set(clusterId, Number(hash("sha256", clusterId, "buffer").readBigUInt64BE() >> 13n))
  return origins.get(clusterId)!
}

const idIn = ({ first, count }: IdRange, { clusterId, term }: IdScope, number: number): number => {
  assert(number >= 0 && number < IDS_PER_TERM, "only a producer id below 2^40 can be translated")
  return first + ((originOf(clusterId) + ((term * IDS_PER_TERM) % count) + number) % count)
}

/** The inverse of `idIn`. Returns undefined for an id of another range, cluster or term. */
const numberIn = (range: IdRange, scope: IdScope, sourceId: number): number | undefined => {
  const number = distanceIn(range, scope, sourceId)
  return number !== undefined && number < IDS_PER_TERM ? number : undefined
}

/** Returns how far the id is behind the first id of the term, or undefined if it is outside the range. */
const distanceIn = (range: IdRange, scope: IdScope, sourceId: number): number | undefined =>
  sourceId >= range.first && sourceId < range.first + range.count
    ? (sourceId - idIn(range, scope, 0) + range.count) % range.count
    : undefined

/** Returns the id under which the source knows a client's producer. */
export const forwardedIdOf = (scope: IdScope, producerId: number): number => idIn(FORWARDED, scope, producerId)

/** Returns the client's producer id, or undefined if this cluster did not forward the id in this term. */
export const clientProducerIdOf = (scope: IdScope, sourceId: number): number | undefined =>
  numberIn(FORWARDED, scope, sourceId)

/** Returns the client's id for a translated id of any term, and any other id unchanged. */
export const untranslatedIdOf = ({ clusterId = "" }: Issuer, sourceId: number): number => {
  const distance = distanceIn(FORWARDED, { clusterId, term: 0 }, sourceId)
  return distance === undefined ? sourceId : distance % IDS_PER_TERM
}

/** Returns an id of the reverse feed. Brokers keep producer state by partition, so partitions may share a number. */
export const feedIdOf = (scope: IdScope, number = 0): number => idIn(FEED, scope, number)

/** Returns the number that `feedIdOf` was given, or undefined if the id is not one of this term's feed. */
export const feedNumberOf = (scope: IdScope, sourceId: number): number | undefined => numberIn(FEED, scope, sourceId)

/**
 * Returns whether the feed wrote a batch in this term, or in one of the next terms, whose rollbacks a recovery has lost. A
 * feed's number is the source offset at which it started, which tells it from the feeds of other clusters.
 */
export const isFedBatch = (scope: IdScope, sourceId: number, baseOffset: number): boolean => {
  if (feedNumberOf(scope, sourceId) !== undefined) return true
  const distance = distanceIn(FEED, scope, sourceId) ?? Infinity
  return distance < (1 + LOST_TERMS_MAX) * IDS_PER_TERM && distance % IDS_PER_TERM <= baseOffset
}

const LOST_TERMS_MAX = 8

/** Returns the source offset at which the feed of a fed batch started. */
export const feedStartOf = (scope: IdScope, sourceId: number): number =>
  distanceIn(FEED, scope, sourceId)! % IDS_PER_TERM

/** Returns the term in which the feed wrote a fed batch. */
export const feedTermOf = (scope: IdScope, sourceId: number): number =>
  scope.term + Math.floor(distanceIn(FEED, scope, sourceId)! / IDS_PER_TERM)

/**
 * Returns the producer fields with which a batch is forwarded. A batch without a producer id stays without one, and
 * carries a mark of this cluster in its unused epoch and sequence.
 */
export const forwardedFieldsOf = (scope: IdScope, fields: ProducerFields): ProducerFields =>
  fields.producerId < 0
    ? { producerId: -1, producerEpoch: ANONYMOUS_EPOCH, baseSequence: anonymousMarkOf(scope.clusterId) }
    : {
        producerId: forwardedIdOf(scope, fields.producerId),
        producerEpoch: fields.producerEpoch,
        baseSequence: fields.baseSequence
      }

const anonymousMarkOf = (clusterId: string): number => originOf(clusterId) % 2 ** 31

/** The ids of forwarded writes repeat after this number of terms. */
export const FORWARDED_TERMS = FORWARDED.count / IDS_PER_TERM

type Producers = PartitionState["producers"]

/**
 * Returns the term in which this cluster has forwarded writes under this translated id, or undefined if it never has. A
 * switched producer has a foreign id, and is recognized only among the partition's `producers`.
 */
export const forwardedTermOf = (issuer: Issuer, sourceId: number, producers?: Producers): number | undefined => {
  const distance = distanceIn(FORWARDED, { clusterId: issuer.clusterId ?? "", term: 0 }, sourceId)
  if (distance === undefined) return undefined
  const producerId = distance % IDS_PER_TERM
  const isClient = producerIdKindOf(issuer, producerId) !== "foreign" || producers?.get(producerId) !== undefined
  return isClient ? Math.floor(distance / IDS_PER_TERM) : undefined
}

/** Returns whether the header of a batch at the source shows that this cluster has forwarded it, in any term. */
export const isForwardedBatch = (issuer: Issuer, batches: Buffer, at: number, producers?: Producers): boolean => {
  const producerId = batchHeader.producerId(batches, at)
  if (producerId >= 0) return forwardedTermOf(issuer, producerId, producers) !== undefined
  return (
    batchHeader.producerEpoch(batches, at) === ANONYMOUS_EPOCH &&
    batchHeader.baseSequence(batches, at) === anonymousMarkOf(issuer.clusterId ?? "")
  )
}
