/**
 * Checks that the mirror's user may write to the source, without writing a record.
 *
 * The check sends a Produce request for a partition that cannot exist. A broker checks permissions before it looks up
 * the partition, so it returns either a denial or UNKNOWN_TOPIC_OR_PARTITION. The batch has a producer id, because
 * brokers before Kafka 2.8 then also require IdempotentWrite on the cluster.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { type ClusterError } from "#core/client/cluster-error.ts"
import { type Cluster } from "#core/client/cluster.ts"
import { retrying } from "#core/client/leaders.ts"
import { ACKS_ALL, PRODUCE_BY_NAME } from "#core/client/producer.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { mirrorLimits } from "./limits.ts"
import { namesText } from "./problems.ts"

const NO_PARTITION = 2 ** 31 - 1

/** Returns a message for each kind of permission that is missing. `topics` are names at the source. */
export const findMissingWritePermissions = Effect.fnUntraced(function* (
  source: Cluster,
  topics: ReadonlyArray<string>
): Effect.fn.Return<ReadonlyArray<string>, ClusterError> {
  const chunks = yield* Effect.forEach(chunksOf(topics, mirrorLimits.mirrorTopicsPerRequest), (some) =>
    probe(source, some)
  )
  const deniedWith = (errorCode: number): ReadonlyArray<string> =>
    chunks
      .flat()
      .flatMap(({ name, partitionResponses }) => (partitionResponses[0]?.errorCode === errorCode ? [name] : []))
  const denied = deniedWith(errorCodes.TOPIC_AUTHORIZATION_FAILED).toSorted()
  const missing = [
    ...(denied.length > 0 ? [`Write on ${denied.length === 1 ? "topic" : "topics"} ${namesText(denied)}`] : []),
    ...(deniedWith(errorCodes.CLUSTER_AUTHORIZATION_FAILED).length > 0 ? ["IdempotentWrite on the cluster"] : [])
  ]
  return missing.map((permission) => `the mirror's user cannot write to the source: allow it ${permission}`)
})

const probe = (source: Cluster, topics: ReadonlyArray<string>) => {
  const producer = { producerId: 0, producerEpoch: 0, baseSequence: 0 }
  const records = buildBatch({ ...producer, timestampMs: 0, records: [{ key: null, value: null }] })
  const topicData = topics.map((name) => ({ name, partitionData: [{ index: NO_PARTITION, records }] }))
  const body = { transactionalId: null, acks: ACKS_ALL, timeoutMs: source.requestTimeoutMs, topicData }
  const request = { api: Produce, versionMax: PRODUCE_BY_NAME, items: topics.length, body }
  return retrying(
    source,
    { operation: "check of the write permission", timeoutMs: mirrorLimits.mirrorQueryMs },
    ({ from }) => Effect.map(source.request(from, request), ({ responses }) => responses)
  )
}
