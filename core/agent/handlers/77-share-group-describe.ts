/** ShareGroupDescribe (key 77), v1. Any agent responds from its log state, after a barrier. */
import { Effect } from "effect"
import { type Access } from "#core/security/authorization/access.ts"
import { type ShareGroup } from "#core/log/features/shares/format.ts"
import { shareGroupStateOf } from "#core/log/features/shares/share-table.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { ShareGroupDescribe } from "#core/protocol/api/77-share-group-describe.ts"
import { DONE, errorCodes, refusal } from "#core/protocol/error-codes.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { groupResource, topicResource } from "#core/security/rules/acl.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { LOG_UNAVAILABLE, SHARE_OUTCOMES } from "#core/groups/shares/share-errors.ts"
import { partitionsUpTo } from "#core/groups/shares/share-members.ts"
import { undescribed, withOperations } from "../groups/group-handler.ts"
import { defineHandler, PER_RESOURCE } from "../handler.ts"
import { GROUP_DENIED, TOPIC_DENIED } from "#core/security/requests/access-checks.ts"

type Described = ResponseInput<typeof ShareGroupDescribe>["groups"][number]

export const shareGroupDescribe = defineHandler(ShareGroupDescribe, PER_RESOURCE, ({ log }) =>
  Effect.fnUntraced(function* (request, _context, access) {
    const certainty = yield* confirmState(log)
    const groups = [...new Set(request.groupIds)].map((groupId) => {
      if (!access.authorize("Describe", groupResource(groupId))) return undescribed(groupId, GROUP_DENIED)
      if (groupId === "")
        return undescribed(groupId, refusal(errorCodes.INVALID_GROUP_ID, "GroupId must not be empty."))
      if (certainty === "unconfirmed") return undescribed(groupId, LOG_UNAVAILABLE)
      const group = log.state.shares.group(groupId)
      if (group === undefined) return undescribed(groupId, SHARE_OUTCOMES.unknown)
      const described = describe(log.state, group, access)
      return described.errorCode === errorCodes.NONE ? withOperations(described, request, access) : described
    })
    return { groups }
  })
)

const describe = (state: LogState, group: ShareGroup, access: Access): Described => {
  const { groupId, epoch } = group
  const topics = new Set(
    group.members.flatMap(({ assigned }) => assigned.flatMap(({ topicId }) => state.topicById(topicId) ?? []))
  )
  if (topics.values().some(({ name }) => !access.authorize("Describe", topicResource(name))))
    return undescribed(groupId, TOPIC_DENIED)
  const members = group.members.map((member) => ({
    ...member,
    rackId: member.rackId ?? null,
    memberEpoch: member.epoch,
    subscribedTopicNames: member.topicNames,
    assignment: {
      topicPartitions: member.assigned.flatMap(({ topicId, partitionCount }) => {
        const topicName = state.topicById(topicId)?.name
        return topicName === undefined ? [] : { topicId, topicName, partitions: partitionsUpTo(partitionCount) }
      })
    }
  }))
  return {
    ...DONE,
    groupId,
    groupState: shareGroupStateOf(group),
    groupEpoch: epoch,
    assignmentEpoch: epoch,
    assignorName: "simple",
    members
  }
}
