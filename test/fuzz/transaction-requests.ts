/** Requests of a transactional producer that a fuzzed agent can accept. The producer's id is the first of the log. */
import { buildMoveToBase } from "#core/log/features/producers/feature.ts"

const TOPIC = "plain"
const transactionalId = "fuzz"

/** Returns undefined if the API is not about transactions. */
export const transactionRequestsOf = (key: number, clusterId?: string): ReadonlyArray<unknown> | undefined => {
  const producerId = buildMoveToBase({ clusterId, nextProducerId: 0 }).base
  const identities = [0, 1].map((producerEpoch) => ({ transactionalId, producerId, producerEpoch }))
  const topics = [{ name: TOPIC, partitions: [0, 1] }]
  switch (key) {
    case 22:
      return [null, transactionalId].map((id) => ({ transactionalId: id, transactionTimeoutMs: 60_000 }))
    case 24:
      return identities.map((identity) => ({
        transactions: [false, true].map((verifyOnly) => ({ ...identity, verifyOnly, topics })),
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: identity.producerId,
        v3AndBelowProducerEpoch: identity.producerEpoch,
        v3AndBelowTopics: topics
      }))
    case 25:
      return identities.map((identity) => ({ ...identity, groupId: "offsets" }))
    case 26:
      return identities.map((identity, index) => ({ ...identity, committed: index === 0 }))
    case 27:
      return [false, true].map((transactionResult) => ({
        markers: [
          {
            ...identities[0],
            transactionResult,
            coordinatorEpoch: 0,
            topics: [{ name: TOPIC, partitionIndexes: [0, 99] }]
          }
        ]
      }))
    case 28:
      return identities.map((identity) => ({
        ...identity,
        groupId: "offsets",
        topics: [{ name: TOPIC, partitions: [{ partitionIndex: 0, committedOffset: 1, committedMetadata: "m" }] }]
      }))
    case 65:
      return [{ transactionalIds: [transactionalId, "unknown"] }]
    case 66:
      return [
        {
          stateFilters: ["Ongoing", "other"],
          producerIdFilters: [producerId],
          durationFilter: 0,
          transactionalIdPattern: "f.*"
        }
      ]
    default:
      return undefined
  }
}
