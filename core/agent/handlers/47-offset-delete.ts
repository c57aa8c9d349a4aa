/**
 * OffsetDelete (key 47), v0.
 *
 * Deletes the committed offsets of topics that no member of the group subscribes to. A partition that does not exist is
 * an error, but one without a committed offset is not. The response is sent once the deletion is in the log.
 */
import { Effect } from "effect"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ActingCoordinator } from "#core/groups/coordinator/acting-coordinator.ts"
import { removeOffsets } from "#core/groups/coordinator/committed-offsets.ts"
import { defineGroupApi } from "#core/groups/coordinator/group-api.ts"
import { offsetDeleteProblem, offsetDeleteTopicProblem } from "#core/groups/rules/group-views.ts"
import { OffsetDelete } from "#core/protocol/api/47-offset-delete.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { submitToCoordinator, onGroup, groupHandler } from "../groups/group-handler.ts"
import { type Certainty, confirmIfMissingByName, findPartitionByName } from "#core/server/topic-lookup.ts"
import { topicResource } from "#core/security/rules/acl.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { auditItems } from "#core/security/authorization/change-audit.ts"
import { authorizeEach } from "#core/security/requests/access-checks.ts"

const refused = (errorCode: number) => ({ errorCode, topics: [] })

export const offsetDeleteApi = defineGroupApi({
  api: OffsetDelete,
  isRepeatable: true,
  handle: (request, coordinator) =>
    Effect.flatMap(confirmIfMissingByName(coordinator.log, request.topics), (certainty) =>
      remove(request, coordinator, certainty)
    ),
  refusalOf: () => refused
})

export const offsetDelete = groupHandler(offsetDeleteApi, onGroup("Delete", offsetDeleteApi), (services) =>
  Effect.fnUntraced(function* ({ groupId, topics }, context, access) {
    const { allowed, denied } = yield* authorizeEach(services, access, "Read", topics, ({ name }) =>
      topicResource(name)
    )
    yield* auditItems("audit.delete_offsets", context, allowed, (some) => ({
      group: truncate(groupId),
      topics: some.map(({ name }) => truncate(name))
    }))
    const response = yield* submitToCoordinator(services, offsetDeleteApi, { groupId, topics: allowed }, context)
    if (response.errorCode !== errorCodes.NONE) return response
    const errorCode = errorCodes.TOPIC_AUTHORIZATION_FAILED
    const others = denied.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode }))
    }))
    return { ...response, topics: [...others, ...response.topics] }
  })
)

const remove = (
  { groupId, topics }: RequestOf<typeof OffsetDelete>,
  coordinator: ActingCoordinator,
  certainty: Certainty
) => {
  if (coordinator.isOver) return Effect.succeed(refused(errorCodes.NOT_COORDINATOR))
  const { groups, log } = coordinator
  const group = groups.get(groupId)
  const problem = groupId === "" ? errorCodes.INVALID_GROUP_ID : offsetDeleteProblem(group)
  if (problem !== errorCodes.NONE || group === undefined) return Effect.succeed(refused(problem))
  const places: Array<{ topicId: string; partition: number }> = []
  const topicResults = topics.map(({ name, partitions }) => {
    const topicProblem = offsetDeleteTopicProblem(group, name)
    return {
      name,
      partitions: partitions.map(({ partitionIndex }) => {
        const found = findPartitionByName(log.state, name, partitionIndex, certainty)
        if (typeof found === "number") return { partitionIndex, errorCode: found }
        if (topicProblem === errorCodes.NONE) places.push({ topicId: found.topic.topicId, partition: partitionIndex })
        return { partitionIndex, errorCode: topicProblem }
      })
    }
  })
  return Effect.map(removeOffsets(coordinator, groupId, places), (errorCode) =>
    errorCode === errorCodes.NONE ? { errorCode, topics: topicResults } : refused(errorCode)
  )
}
