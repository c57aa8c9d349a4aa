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
import { API_VERSIONS_REQUEST } from "#core/client/connection.ts"
import { retrying } from "#core/client/leaders.ts"
import { buildProduceRequest, PRODUCE_BY_NAME } from "#core/client/produce-request.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { commitOffsets } from "#core/client/admin/commit-offsets.ts"
import { type Problem } from "#core/config/problem.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { mirrorLimits } from "../limits.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { namesText, sourceNameOf } from "../mirrored-topic.ts"
import { isIncluded } from "../document/topic-patterns.ts"
import { type Failure } from "../mirror-error.ts"
import { syncedTopicsOf } from "../offsets/two-way-topics.ts"
import { type SourceGroups } from "./source-groups.ts"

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
  const chunks = chunksOf(topics, mirrorLimits.mirrorTopicsPerRequest)
  const denials = new Map<string, number>()
  for (const { name, partitionResponses } of (yield* Effect.forEach(chunks, (some) => probe(source, some))).flat())
    for (const { errorCode } of partitionResponses) if (DENIALS.has(errorCode)) denials.set(name, errorCode)
  return denials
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
  const query = { operation: "check of the write permission", timeoutMs: mirrorLimits.mirrorQueryMs }
  return retrying(source, query, ({ from }) => Effect.map(source.request(from, request), ({ responses }) => responses))
}

/**
 * Finds the groups whose offsets the mirror's user may not commit at the source, without committing any.
 *
 * Checks the selected groups that have offsets for the mirror's topics, in either cluster. `sourceTopic` is any topic
 * that the mirror reads.
 */
export const checkGroupPermissions = Effect.fnUntraced(function* (
  { log, source, document }: OpenMirror,
  { groups }: Pick<SourceGroups, "groups">,
  sourceTopic: string | undefined
): Effect.fn.Return<ReadonlyArray<Problem>, Failure> {
  if (document.reverse !== true || sourceTopic === undefined) return []
  const topicIds = new Set(syncedTopicsOf(log.state, document.name).map(({ topicId }) => topicId))
  const here = [...log.state.groups()].filter(
    ({ groupId, offsets }) => offsets.hasAnyOf(topicIds) && isIncluded(document.groups, groupId)
  )
  const offsets = [{ topic: sourceTopic, partition: 0, offset: 0, metadata: "" }]
  const denied = yield* Effect.filter(
    new Set([...groups, ...here].map(({ groupId }) => groupId)),
    (groupId) =>
      commitOffsets(source, { groupId, offsets, isProbe: true, timeoutMs: mirrorLimits.mirrorQueryMs }).pipe(
        Effect.map((codes) => codes.includes(DENIED)),
        // Without Describe on the group, the lookup of its coordinator is denied already.
        Effect.catchIf(
          ({ cause }) => cause === errorName(DENIED),
          () => Effect.succeed(true)
        )
      ),
    { concurrency: mirrorLimits.mirrorGroupsAtOnce }
  )
  if (denied.length === 0) return []
  const message = `the mirror's user may not commit the offsets of these groups at the source: ${namesText(denied.toSorted())}: grant it Read on them, or add them to groups.exclude`
  return [{ path: "reverse", message }]
})

const DENIED = errorCodes.GROUP_AUTHORIZATION_FAILED

const hasKip360 = (api: { readonly apiKey: number; readonly maxVersion: number }): boolean =>
  api.apiKey === InitProducerId.key && api.maxVersion >= 3

/**
 * Checks that the source is recent enough for `forward` and `reverse`.
 *
 * Both need a broker that accepts any sequence number from a producer that it does not know (KIP-360). An older broker
 * rejects the next batch of a producer whose records it has deleted, and a forwarded producer's first batch after a
 * rollback. Kafka 2.5 completed that change, and is the first release with version 3 of InitProducerId.
 *
 * Queries only one broker, so that the check also passes while another broker is down.
 */
export const acceptsUnknownProducers = (source: Cluster): Effect.Effect<boolean, ClusterError> =>
  retrying(source, { operation: "ApiVersions", timeoutMs: mirrorLimits.mirrorQueryMs }, ({ from }) =>
    Effect.map(source.request(from, API_VERSIONS_REQUEST), ({ apiKeys }) => apiKeys.some(hasKip360))
  )
