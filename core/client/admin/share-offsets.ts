/** Reads and sets the start offsets of a share group. It works with brokers since Kafka 4.1. */
import { type Effect } from "effect"
import { DescribeShareGroupOffsets } from "#core/protocol/api/90-describe-share-group-offsets.ts"
import { AlterShareGroupOffsets } from "#core/protocol/api/91-alter-share-group-offsets.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Cluster, type ClusterError } from "../cluster.ts"
import { atGroup, type GroupRequest } from "../coordinators.ts"
import { unavailable, checkErrorCodes } from "../leaders.ts"
import { byTopic, type PartitionOffset } from "./list-offsets.ts"

/** Kafka reports the offset -1 until the first acknowledgement, and also while it cannot read the group's state. */
export interface StartOffset extends PartitionOffset {
  readonly topicId: string
  /** The number of unfinished offsets, or -1 if the broker does not report it. */
  readonly lag: number
}

/** Returns the group's start offsets in these topics. The list is empty if the group does not exist. */
export const fetchStartOffsets = (
  cluster: Cluster,
  { groupId, timeoutMs }: GroupRequest,
  topics: Pick<ReadonlySet<string>, "has">
): Effect.Effect<ReadonlyArray<StartOffset>, ClusterError> => {
  const operation = DescribeShareGroupOffsets.name
  return atGroup(cluster, { groupId, timeoutMs }, operation, function* (coordinator) {
    const body = { groups: [{ groupId, topics: null }] }
    const keeps = { "groups[].topics[]": ({ topicName }: { readonly topicName: string }) => topics.has(topicName) }
    const request = { api: DescribeShareGroupOffsets, body, items: "all", keeps } as const
    const [group] = (yield* cluster.request(coordinator, request)).groups
    if (group === undefined) return yield* unavailable(operation, "the response does not contain the group")
    if (group.errorCode === errorCodes.GROUP_ID_NOT_FOUND) return []
    yield* checkErrorCodes([group, ...group.topics.flatMap(({ partitions }) => partitions)], operation)
    return group.topics.flatMap(({ topicName: topic, topicId, partitions }) =>
      partitions.map(({ partitionIndex: partition, startOffset: offset, lag }) => ({
        topic,
        topicId,
        partition,
        offset,
        lag
      }))
    )
  })
}

/** Creates the group if necessary. After a failure, some of the offsets may be stored. */
export const alterStartOffsets = (
  cluster: Cluster,
  group: GroupRequest,
  offsets: ReadonlyArray<PartitionOffset>
): Effect.Effect<"stored" | "has-members", ClusterError> => {
  const operation = AlterShareGroupOffsets.name
  const topics = byTopic(offsets, ({ partition, offset }) => ({ partitionIndex: partition, startOffset: offset }))
  const body = {
    groupId: group.groupId,
    topics: topics.map(({ name, partitions }) => ({ topicName: name, partitions }))
  }
  const request = { api: AlterShareGroupOffsets, body, items: offsets.length }
  return atGroup(cluster, group, operation, function* (coordinator) {
    const response = yield* cluster.request(coordinator, request)
    if (response.errorCode === errorCodes.NON_EMPTY_GROUP) return "has-members" as const
    const results = response.responses.flatMap(({ partitions }) => partitions)
    yield* checkErrorCodes([response, ...results], operation)
    if (results.length < offsets.length) return yield* unavailable(operation, "the response lacks a partition")
    return "stored" as const
  })
}
