/**
 * The replicas of a partition as clients see them. The replica list only tells clients where to connect. Any agent can
 * serve any partition, except that a pinned topic is served only in its region.
 */
import { type TopicState } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { residencyOf } from "#core/model/topic-placement.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type ClusterView, NO_REPLICAS, type Routes } from "#core/ports/cluster-view.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { AUTHORIZED_OPERATIONS_UNKNOWN } from "#core/security/rules/operation-set.ts"
import { type TopicReference } from "#core/server/topic-lookup.ts"
import { type AgentServices } from "../handler.ts"

/** The topics that this agent serves to the clients of a listener. For other topics they get NOT_LEADER_OR_FOLLOWER. */
export class ServedTopics {
  /** Whether the agent serves the topics that are not pinned. */
  readonly isAdvertised: boolean
  readonly #cluster: ClusterView["Service"]
  readonly #listener: string
  #servesPinned: boolean | undefined

  /** The object does not follow later changes of the cluster, so it must not be kept across a wait. */
  constructor(cluster: ClusterView["Service"], listener: string, followsPinned = false) {
    this.isAdvertised = cluster.isAdvertised(listener) || (followsPinned && cluster.servesPinned(listener))
    this.#cluster = cluster
    this.#listener = listener
  }

  get isEmpty(): boolean {
    return !this.isAdvertised && !this.#hasPinned()
  }

  has(topic: TopicState): boolean {
    const residency = residencyOf(topic, this.#cluster.region)
    return residency === "anywhere" ? this.isAdvertised : residency === "here" && this.#hasPinned()
  }

  #hasPinned(): boolean {
    return (this.#servesPinned ??= this.#cluster.servesPinned(this.#listener))
  }
}

/**
 * Returns whether an agent that serves only pinned topics also serves the request's other topics, because its client
 * needs a single leader (regions/client-routes.ts). Call it once for each request.
 *
 * A client that uses no pinned topic may be here with outdated metadata. So a connection's first request is redirected,
 * unless it names a pinned topic. The client then refreshes its metadata, and returns only if this agent is its leader.
 */
export const admitFollowingTopics = (
  { cluster, log }: Pick<AgentServices, "cluster" | "log">,
  { client, listener, history }: RequestContext,
  topicNames: () => ReadonlyArray<string>
): boolean => {
  if (cluster.isAdvertised(listener) || !cluster.servesPinned(listener)) return false
  if (!client.traits.has("needsSingleLeader")) return false
  if (history.hasUsedPinnedLeader) return true
  history.hasUsedPinnedLeader = true
  const topics = topicNames().flatMap((name) => log.state.topicByName(name) ?? [])
  return topics.some((topic) => residencyOf(topic, cluster.region) === "here")
}

/** Describes a topic for Metadata and DescribeTopicPartitions responses. A topic with an error has no partitions. */
export const describeTopic = <P = never>(
  { name, topicId }: TopicReference,
  errorCode: number,
  partitions: Array<P> = []
) => ({
  errorCode,
  name,
  topicId,
  isInternal: isInternalTopic(name ?? ""),
  partitions,
  topicAuthorizedOperations: AUTHORIZED_OPERATIONS_UNKNOWN
})

/** Describes a partition for Metadata and DescribeTopicPartitions responses. */
export const describePartition = (routes: Routes, topicId: string, partitionIndex: number) => {
  const { leader, nodeIds, inSync, offline } = routes.replicasOf(topicId, partitionIndex)
  return {
    errorCode: leader === NO_REPLICAS.leader ? errorCodes.LEADER_NOT_AVAILABLE : errorCodes.NONE,
    partitionIndex,
    leaderId: leader,
    leaderEpoch: routes.leaderEpoch,
    replicaNodes: nodeIds,
    isrNodes: inSync,
    offlineReplicas: offline
  }
}

/**
 * Returns `default.replication.factor`. If that is 0, it returns the number of zones that have an agent for this
 * listener's clients.
 */
export const defaultReplicationFactor = (
  { settings, cluster }: Pick<AgentServices, "settings" | "cluster">,
  listener: string
): number =>
  settings.defaultReplicationFactor === 0
    ? Math.min(cluster.replicasOf(listener, UUID_ZERO, 0).nodeIds.length, limits.replicationFactorMax)
    : settings.defaultReplicationFactor

/**
 * Validates a manual assignment, with Kafka's messages. The brokers need not exist, because the assignment is only
 * reported. `replicas` is the replica count of the topic's other partitions, if it is known.
 */
export const brokersProblem = (brokerIds: ReadonlyArray<number>, replicas?: number): string | undefined => {
  if (brokerIds.length === 0) return "The manual partition assignment includes an empty replica list."
  const sorted = brokerIds.toSorted((left, right) => left - right)
  if (sorted[0]! < 0) {
    return `The manual partition assignment includes broker ${sorted[0]}, but no such broker is registered.`
  }
  const repeated = sorted.find((brokerId, index) => brokerId === sorted[index - 1])
  if (repeated !== undefined) return `The manual partition assignment includes the broker ${repeated} more than once.`
  if (brokerIds.length > limits.replicationFactorMax) {
    return `The manual partition assignment includes more than ${limits.replicationFactorMax} replicas.`
  }
  return replicas === undefined || brokerIds.length === replicas
    ? undefined
    : `The manual partition assignment includes a partition with ${brokerIds.length} replica(s), but this is not consistent with previous partitions, which have ${replicas} replica(s).`
}
