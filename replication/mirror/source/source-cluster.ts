/** Reads the topics of a mirror's source, with their configs, offsets and batches. */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { type Cluster, type ClusterError } from "#core/client/cluster.ts"
import { isUnsupported, retrying, unavailable } from "#core/client/leaders.ts"
import { type TopicConfigs, topicConfigs } from "#core/client/admin/topic-configs.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { type FetchedOnce, fetchOnce } from "#core/client/reading/fetch-once.ts"
import { listOffsetsAt, type PartitionOffset, type PartitionPlace, type When } from "#core/client/admin/list-offsets.ts"
import { isIncluded, matches, type Patterns } from "../document/topic-patterns.ts"
import { mirrorLimits } from "../limits.ts"
import { offsetsByPlace, placeText } from "../mirrored-topic.ts"

export interface SourceTopic {
  readonly name: string
  /** UUID_ZERO if the source is too old to have topic ids. */
  readonly topicId: string
  readonly partitions: number
  readonly replicas: number
  /** True for a topic that Kafka maintains for itself, such as __consumer_offsets. */
  readonly isInternal: boolean
}

type DescribedTopic = ResponseOf<typeof Metadata>["topics"][number]

/** Older versions create the topics that a request names. */
const WITHOUT_CREATION_SINCE = 4

/**
 * Requests `names`, or all topics, and returns those that `isKept` accepts, sorted by name. The response is reduced while
 * it is decoded, so the other topics take no memory. An old source always lists all topics.
 */
const readTopics = (
  cluster: Cluster,
  names: Iterable<string> | undefined,
  makeFilter: () => (name: string, errorCode: number) => boolean
): Effect.Effect<ReadonlyArray<SourceTopic>, ClusterError> => {
  const operation = names === undefined ? "Metadata of all topics" : "Metadata"
  const named = names === undefined ? null : Array.from(names, (name) => ({ name }))
  const body = (version: number) => ({
    topics: version < WITHOUT_CREATION_SINCE ? null : named,
    allowAutoTopicCreation: false
  })
  return retrying(cluster, { operation, timeoutMs: mirrorLimits.mirrorQueryMs }, ({ from }) => {
    const [found, isKept] = [new Array<SourceTopic>(), makeFilter()]
    let [partitions, replicas] = [0, 1]
    // A topic's partitions are decoded before the topic itself.
    const countPartition = ({ replicaNodes }: DescribedTopic["partitions"][number]): false => {
      if (partitions++ === 0) replicas = Math.max(1, replicaNodes.length)
      return false
    }
    const takeTopic = ({ name, topicId, isInternal, errorCode }: DescribedTopic): false => {
      if (name !== null && isKept(name, errorCode)) found.push({ name, topicId, partitions, replicas, isInternal })
      ;[partitions, replicas] = [0, 1]
      return false
    }
    const keeps = { "topics[].partitions[]": countPartition, "topics[]": takeTopic }
    const response = cluster.request(from, { api: Metadata, body, items: "all", keeps })
    return Effect.map(response, () => found.sort((left, right) => (left.name < right.name ? -1 : 1)))
  })
}

/** Returns those of `names` that exist, by name. It omits topics that the source hides or reports with an error. */
export const findSourceTopics = (
  cluster: Cluster,
  names: Iterable<string>
): Effect.Effect<ReadonlyMap<string, SourceTopic>, ClusterError> => {
  const wanted = new Set(names)
  if (wanted.size === 0) return Effect.succeed(new Map())
  const isKept = (name: string, errorCode: number): boolean => errorCode === errorCodes.NONE && wanted.has(name)
  const found = readTopics(cluster, wanted, () => isKept)
  return Effect.map(found, (topics) => new Map(topics.map((topic) => [topic.name, topic])))
}

/**
 * Lists the topics that `patterns` include or that are `known`, and up to `mirrorOtherTopicsMax` others. If any topic
 * matches a pattern, at least one such topic is listed. `count` includes the topics that are not listed.
 */
export const listSourceTopics = Effect.fnUntraced(function* (
  cluster: Cluster,
  patterns: Patterns,
  known: ReadonlySet<string> = new Set()
): Effect.fn.Return<{ readonly topics: ReadonlyArray<SourceTopic>; readonly count: number }, ClusterError> {
  let count = 0
  const topics = yield* readTopics(cluster, undefined, () => {
    let unmatched = [...(patterns.include ?? []), ...(patterns.exclude ?? [])]
    let othersLeft: number = mirrorLimits.mirrorOtherTopicsMax
    count = 0
    return (name, errorCode) => {
      if (errorCode !== errorCodes.NONE) return false
      count++
      const isFirstMatch = unmatched.some((pattern) => matches(pattern, name))
      if (isFirstMatch) unmatched = unmatched.filter((pattern) => !matches(pattern, name))
      return isFirstMatch || known.has(name) || isIncluded(patterns, name) || othersLeft-- > 0
    }
  })
  return { topics, count }
})

/** Returns those of `names` for which the source confirms that it has no topic. */
export const findAbsentTopics = (
  cluster: Cluster,
  names: ReadonlyArray<string>
): Effect.Effect<ReadonlyArray<string>, ClusterError> => {
  if (names.length === 0) return Effect.succeed([])
  const absent = readTopics(cluster, names, () => (_, errorCode) => errorCode === errorCodes.UNKNOWN_TOPIC_OR_PARTITION)
  return Effect.map(absent, (topics) => topics.map(({ name }) => name))
}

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

/** Returns the places in their order, each with the source's start or end offset. */
export const withSourceOffsets = <Place extends PartitionPlace>(
  cluster: Cluster,
  places: ReadonlyArray<Place>,
  when: When,
  timeoutMs: number = mirrorLimits.mirrorQueryMs
): Effect.Effect<ReadonlyArray<Place & PartitionOffset>, ClusterError> =>
  Effect.map(listOffsetsAt(cluster, places, when, timeoutMs), (found) => {
    const offsets = offsetsByPlace(found)
    return places.map((place) => ({ ...place, offset: offsets.get(placeText(place))! }))
  })

export const fetchAt = (
  cluster: Cluster,
  start: PartitionOffset,
  partitionBytes: number,
  { isReadCommitted = false } = {}
): Effect.Effect<FetchedOnce, ClusterError> => {
  const options = { partitionBytes, timeoutMs: mirrorLimits.mirrorQueryMs, isReadCommitted }
  return Effect.map(fetchOnce(cluster, [start], options), ([fetched]) => fetched!)
}
