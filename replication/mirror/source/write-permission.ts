/**
 * Checks that the mirror's user may write to the source, without writing a record.
 *
 * The check sends a Produce request for a partition that cannot exist. A broker checks permissions before it looks up
 * the partition, so it returns either a denial or UNKNOWN_TOPIC_OR_PARTITION. The batch has a producer id, because
 * brokers before Kafka 2.8 then also require IdempotentWrite on the cluster.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { type Cluster, type ClusterError } from "#core/client/cluster.ts"
import { retrying } from "#core/client/leaders.ts"
import { buildProduceRequest, PRODUCE_BY_NAME } from "#core/client/produce-request.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { mirrorLimits } from "../limits.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { namesText, sourceNameOf } from "../mirrored-topic.ts"

const NO_PARTITION = 2 ** 31 - 1

/** Returns a message for each kind of permission that is missing. `topics` are names at the source. */
export const findMissingWritePermissions = Effect.fnUntraced(function* (
  source: Cluster,
  topics: ReadonlyArray<string>
): Effect.fn.Return<ReadonlyArray<string>, ClusterError> {
  const denials = yield* findDenials(source, topics)
  const byCode = Map.groupBy(denials.keys(), (topic) => denials.get(topic)!)
  return Array.from(byCode, ([errorCode, denied]) => denialText(errorCode, denied.toSorted()))
})

/** Returns a message for each topic to which the mirror cannot write, by its name at the source. */
export const findUnwritableTopics = (
  source: Cluster,
  topics: ReadonlyArray<string>
): Effect.Effect<ReadonlyMap<string, string>, ClusterError> =>
  Effect.map(
    findDenials(source, topics),
    (denials) => new Map(denials.entries().map(([topic, errorCode]) => [topic, denialText(errorCode, [topic])]))
  )

/** Returns a line for each mirror topic whose reverse feed would stop right after its promotion. */
export const checkFeedPermissions = Effect.fnUntraced(function* (
  { source, document }: OpenMirror,
  topics: ReadonlyArray<TopicState>
): Effect.fn.Return<ReadonlyArray<string>, ClusterError> {
  if (document.reverse !== true) return []
  const names = new Map(topics.map((topic) => [sourceNameOf(topic), topic.name]))
  const unwritable = yield* findUnwritableTopics(source, [...names.keys()])
  const lines = Array.from(unwritable, ([sourceTopic, why]) => `topic ${names.get(sourceTopic)}: ${why}`)
  return lines.slice(0, mirrorLimits.mirrorProblemsShown)
})

const DENIALS = new Set<number>([errorCodes.TOPIC_AUTHORIZATION_FAILED, errorCodes.CLUSTER_AUTHORIZATION_FAILED])

/** Returns the error code of each denied topic. */
const findDenials = Effect.fnUntraced(function* (source: Cluster, topics: ReadonlyArray<string>) {
  const chunks = yield* Effect.forEach(chunksOf(topics, mirrorLimits.mirrorTopicsPerRequest), (some) =>
    probe(source, some)
  )
  const codes = chunks
    .flat()
    .flatMap(({ name, partitionResponses }) => partitionResponses.map(({ errorCode }) => [name, errorCode] as const))
  return new Map(codes.filter(([, errorCode]) => DENIALS.has(errorCode)))
})

const denialText = (errorCode: number, topics: ReadonlyArray<string>): string => {
  const permission =
    errorCode === errorCodes.TOPIC_AUTHORIZATION_FAILED
      ? `Write on ${topics.length === 1 ? "topic" : "topics"} ${namesText(topics)}`
      : "IdempotentWrite on the cluster"
  return `the mirror's user cannot write to the source: allow it ${permission}`
}

const probe = (source: Cluster, topics: ReadonlyArray<string>) => {
  const producer = { producerId: 0, producerEpoch: 0, baseSequence: 0 }
  const records = buildBatch({ ...producer, timestampMs: 0, records: [{ key: null, value: null }] })
  const batches = topics.map((topic) => ({ topic, partition: NO_PARTITION, records }))
  const body = buildProduceRequest(batches, source.requestTimeoutMs)
  const request = { api: Produce, versionMax: PRODUCE_BY_NAME, items: topics.length, body }
  return retrying(
    source,
    { operation: "check of the write permission", timeoutMs: mirrorLimits.mirrorQueryMs },
    ({ from }) => Effect.map(source.request(from, request), ({ responses }) => responses)
  )
}
