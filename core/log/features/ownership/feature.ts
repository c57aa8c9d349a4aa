/**
 * The command and the effect that give forwarded producers their owners [pure]. Requires format level 5.
 *
 * The log learns of a forwarded producer when a mirror copies its batches, which do not name a principal. The agent
 * that has forwarded a batch therefore reports the principal, so that `max.producers.per.principal` applies.
 *
 *     claim-producers, producers-claimed  [topic id (16 bytes), partition, producer id, epoch, owner]
 */
import { list, number, record, uuid } from "../../format/field.ts"
import { type ProducerIdentity, type TopicPartition } from "../transactions/format.ts"

export interface ProducerClaim extends TopicPartition, ProducerIdentity {
  readonly owner: number
}

/** A claim has no effect on a producer that has an owner, or on a topic that is not a mirror topic. */
export interface ClaimProducers {
  readonly kind: "claim-producers"
  readonly claims: ReadonlyArray<ProducerClaim>
}

export interface ProducersClaimed {
  readonly kind: "producers-claimed"
  readonly claims: ReadonlyArray<ProducerClaim>
}

const CLAIM_BYTES_MIN = 20
export const CLAIM_BYTES_MAX = 48

const claimField = record<ProducerClaim>({
  topicId: uuid("claim's topic"),
  partition: number("claim's partition"),
  producerId: number("claim's producer id"),
  producerEpoch: number("claim's epoch"),
  owner: number("claim's owner")
})

export const claimsField = record({ claims: list("claims", CLAIM_BYTES_MIN, claimField) })
