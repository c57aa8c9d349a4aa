/**
 * The ownership of mirrored topics, and of their forwarded producers [pure]. A topic's owner is stored in configs
 * (topic-ownership.ts, reserved-names.ts), so it needs no command of its own. The features that write to topics call
 * mirror-rules.ts and reserved-names.ts.
 *
 * The log learns of a forwarded producer when a mirror copies its batches, which do not name a principal. The agent
 * that has forwarded a batch therefore claims the producer, so that `max.producers.per.principal` applies.
 */
import { type LogFeature, type Sent } from "../feature.ts"
import { assertIdentity, assertOwner, assertPartition, EFFECT_BYTES_MAX } from "#core/log/format/checks.ts"
import { list, number, record } from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { type ProducerClaim } from "#core/log/state/producer-states.ts"
import { decodeOwnership } from "#core/model/mirror-config.ts"
import { LOCAL, type TopicOwnership } from "#core/model/ownership.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { ownershipOf, type OwnershipOverlay } from "./topic-ownership.ts"
import { PARTITION_FIELDS } from "#core/log/format/partition.ts"
import { type Tagged, type Verdict, verdict } from "#core/log/format/kinds.ts"

const CLAIM_BYTES_MIN = 20
const CLAIM_BYTES_MAX = 48

const claimField = record<ProducerClaim>({
  ...PARTITION_FIELDS,
  producerId: number("claim's producer id"),
  producerEpoch: number("claim's epoch"),
  owner: number("claim's owner")
})

const claimsField = record({ claims: list("claims", CLAIM_BYTES_MIN, claimField) })

/** A claim has no effect on a producer that has an owner, or on a topic that is not a mirror topic. */
export type ClaimProducers = Tagged<"claim-producers", typeof claimsField>

export const OWNERSHIP: LogFeature<{
  commands: Sent<ClaimProducers, Verdict<"claimed">>
  effects: Tagged<"producers-claimed", typeof claimsField>
  overlay: OwnershipOverlay
}> = {
  commands: {
    "claim-producers": {
      number: 60,
      fields: claimsField,
      result: verdict("claimed"),
      check: ({ claims }) => {
        for (const claim of claims) {
          assertPartition(claim)
          assertIdentity(claim)
          assertOwner(claim.owner)
        }
      },
      bytesMax: ({ claims }) => EFFECT_BYTES_MAX + claims.length * CLAIM_BYTES_MAX,
      decide: ({ overlay, emit }, command) => {
        // In a promoted topic, a producer state without batches would demand sequence 0.
        const claims = command.claims.filter(
          (claim) => overlay.hasPartition(claim) && overlay.isMirrored(claim.topicId)
        )
        if (claims.length > 0) emit({ kind: "producers-claimed", claims })
        return { result: "claimed" }
      }
    }
  },
  effects: {
    "producers-claimed": {
      number: 60,
      level: FEATURE_LEVELS.sourceWrites,
      fields: claimsField,
      apply: (state, { claims }) => {
        for (const claim of claims) {
          const partition = state.topicById(claim.topicId)?.partitions[claim.partition]
          partition?.claimProducer(claim, state.producerTimeMs, state.producersByOwner)
        }
      }
    }
  },
  createOverlay: (state, base) => {
    const ownershipInEntry = (topicId: Uuid): TopicOwnership => {
      const changed = base.changedConfigsOf(topicId)
      if (changed !== undefined) return decodeOwnership(new Map(changed))
      const topic = state.topicById(topicId)
      return topic === undefined ? LOCAL : ownershipOf(topic)
    }
    return { ownershipOf: ownershipInEntry, isMirrored: (topicId) => "link" in ownershipInEntry(topicId) }
  }
}
