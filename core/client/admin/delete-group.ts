/** Deletes a group without members, or its offsets in some topics. */
import { type Effect } from "effect"
import { DeleteGroups } from "#core/protocol/api/42-delete-groups.ts"
import { OffsetDelete } from "#core/protocol/api/47-offset-delete.ts"
import { DeleteShareGroupOffsets } from "#core/protocol/api/92-delete-share-group-offsets.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Cluster, type ClusterError } from "../cluster.ts"
import { atGroup } from "../coordinators.ts"
import { checkErrorCodes } from "../leaders.ts"
import { type ListedGroup } from "./groups.ts"
import { byTopic, type PartitionPlace } from "./list-offsets.ts"

/**
 * Without `places`, it deletes the whole group. A share group loses all offsets of their topics. A missing group counts as
 * success, because an earlier attempt may have deleted it.
 */
export const deleteGroup = (
  cluster: Cluster,
  { groupId, type }: Pick<ListedGroup, "groupId" | "type">,
  places: ReadonlyArray<PartitionPlace> | undefined,
  timeoutMs: number
): Effect.Effect<void, ClusterError> => {
  const operation = places === undefined ? `DeleteGroups of ${groupId}` : `deletion of offsets of ${groupId}`
  const topics = byTopic(places ?? [], ({ partition }) => ({ partitionIndex: partition }))
  return atGroup(cluster, { groupId, timeoutMs }, operation, function* (coordinator) {
    let results: ReadonlyArray<{ readonly errorCode: number }>
    if (places === undefined) {
      results = (yield* cluster.request(coordinator, { api: DeleteGroups, body: { groupsNames: [groupId] } })).results
    } else if (type === "share") {
      const body = { groupId, topics: topics.map(({ name }) => ({ topicName: name })) }
      const response = yield* cluster.request(coordinator, { api: DeleteShareGroupOffsets, body })
      results = [response, ...response.responses]
    } else {
      const response = yield* cluster.request(coordinator, { api: OffsetDelete, body: { groupId, topics } })
      results = [response, ...response.topics.flatMap(({ partitions }) => partitions)]
    }
    const relevant = results.filter(({ errorCode }) => errorCode !== errorCodes.GROUP_ID_NOT_FOUND)
    yield* checkErrorCodes(relevant, operation)
  })
}
