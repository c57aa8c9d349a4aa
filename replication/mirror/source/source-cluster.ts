/** Reads the topics of a mirror's source, and their configs. */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { type Cluster, type ClusterError } from "#core/client/cluster.ts"
import { toClusterError, isUnsupported, retrying, unavailable } from "#core/client/leaders.ts"
import { type TopicConfigs, topicConfigs } from "#core/client/admin/topic-configs.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { mirrorLimits } from "../limits.ts"

export interface SourceTopic {
  readonly name: string
  /** UUID_ZERO if the source is too old to have topic ids. */
  readonly topicId: string
  readonly partitions: number
  readonly replicas: number
  /** True for a topic that Kafka maintains for itself, such as __consumer_offsets. */
  readonly isInternal: boolean
}

const readMetadata = (cluster: Cluster, names: ReadonlyArray<string> | undefined) => {
  const operation = names === undefined ? "Metadata of all topics" : "Metadata"
  const body = { topics: names?.map((name) => ({ name })) ?? null, allowAutoTopicCreation: false }
  const request = { api: Metadata, body, items: "all" } as const
  return retrying(cluster, { operation, timeoutMs: mirrorLimits.mirrorQueryMs }, ({ from }) =>
    Effect.mapError(cluster.request(from, request), (error) => toClusterError(operation, error))
  )
}

/** Lists all topics, or those of `names` that exist. It omits topics that the source hides or reports with an error. */
export const listSourceTopics = (
  cluster: Cluster,
  names?: ReadonlyArray<string>
): Effect.Effect<ReadonlyArray<SourceTopic>, ClusterError> =>
  Effect.map(readMetadata(cluster, names), ({ topics }) =>
    topics
      .filter(({ errorCode, name }) => errorCode === errorCodes.NONE && name !== null)
      .map(({ name, topicId, partitions, isInternal }) => ({
        name: name!,
        topicId,
        partitions: partitions.length,
        replicas: Math.max(1, partitions[0]?.replicaNodes.length ?? 1),
        isInternal
      }))
      .toSorted((left, right) => (left.name < right.name ? -1 : 1))
  )

/** Returns those of `names` for which the source confirms that it has no topic. */
export const findAbsentTopics = (
  cluster: Cluster,
  names: ReadonlyArray<string>
): Effect.Effect<ReadonlyArray<string>, ClusterError> =>
  names.length === 0
    ? Effect.succeed([])
    : Effect.map(readMetadata(cluster, names), ({ topics }) =>
        topics.filter(({ errorCode }) => errorCode === errorCodes.UNKNOWN_TOPIC_OR_PARTITION).map(({ name }) => name!)
      )

/** Returns undefined if the source does not support DescribeConfigs. */
export const readSourceConfigs = (
  cluster: Cluster,
  topics: ReadonlyArray<string>,
  names?: ReadonlyArray<string>
): Effect.Effect<TopicConfigs | undefined, ClusterError> =>
  Effect.forEach(chunksOf(topics, mirrorLimits.mirrorTopicsPerRequest), (some) =>
    topicConfigs(cluster, some, mirrorLimits.mirrorQueryMs, names)
  ).pipe(
    Effect.map((found) => {
      const lacking = unavailable("DescribeConfigs", "the response lacks the topic")
      return new Map(topics.map((topic) => [topic, found.find((some) => some.has(topic))?.get(topic) ?? lacking]))
    }),
    Effect.catchIf(isUnsupported, () => Effect.undefined)
  )
