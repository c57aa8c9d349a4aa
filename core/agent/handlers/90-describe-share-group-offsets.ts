/**
 * DescribeShareGroupOffsets (key 90), v0-1. Any agent responds from its log state, after a barrier.
 *
 * A partition without a start offset gets -1, also if the group or the topic does not exist. v1 adds the lag (KIP-1226).
 */
import { Effect } from "effect"
import { type Access } from "#core/security/authorization/access.ts"
import { lagOf, startOffsetOf } from "#core/log/features/shares/share-partition.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { LOG_EPOCH } from "#core/model/leader-epoch.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { DescribeShareGroupOffsets } from "#core/protocol/api/90-describe-share-group-offsets.ts"
import { DONE, type Outcome } from "#core/protocol/error-codes.ts"
import { groupResource, topicResource } from "#core/security/rules/acl.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { LOG_UNAVAILABLE } from "#core/groups/shares/share-errors.ts"
import { defineHandler, PER_RESOURCE } from "../handler.ts"
import { GROUP_DENIED, TOPIC_DENIED } from "#core/security/requests/access-checks.ts"
import { byTopic, NEGATIVE_PARTITION, unclassified } from "../shares/session-requests.ts"

interface RequestedTopic {
  readonly topicName: string
  readonly partitions: ReadonlyArray<number>
}

export const describeShareGroupOffsets = defineHandler(DescribeShareGroupOffsets, PER_RESOURCE, ({ log }) =>
  Effect.fnUntraced(function* (request, _context, access) {
    const certainty = yield* confirmState(log)
    // A group that is listed twice is described once, because its description can be far longer than its id.
    const distinct = new Map(request.groups.map(({ groupId, topics }) => [groupId, topics]))
    const groups = Array.from(distinct, ([groupId, topics]) => {
      if (!access.authorize("Describe", groupResource(groupId))) return { groupId, topics: [], ...GROUP_DENIED }
      if (certainty === "unconfirmed") return { groupId, topics: [], ...LOG_UNAVAILABLE }
      const requested = topics ?? visibleTopicsOf(log.state, access, groupId)
      const visible = requested.filter(({ topicName }) => isVisible(log.state, access, topicName))
      const problem = refusalOf(groupId, visible)
      if (problem !== undefined) return { groupId, topics: [], ...problem }
      return { groupId, topics: requested.map((topic) => describeTopic(log.state, access, groupId, topic)), ...DONE }
    })
    return { groups }
  })
)

const isVisible = (state: LogState, access: Access, topicName: string): boolean =>
  state.topicByName(topicName) !== undefined && access.allows("Describe", topicResource(topicName))

/** As in Kafka, a request is checked only if it has offsets to look up. */
const refusalOf = (groupId: string, visible: ReadonlyArray<RequestedTopic>): Outcome | undefined => {
  if (groupId === "" && visible.length > 0) return unclassified("GroupId must not be empty.")
  return visible.some(({ partitions }) => partitions.some((index) => index < 0)) ? NEGATIVE_PARTITION : undefined
}

const visibleTopicsOf = (state: LogState, access: Access, groupId: string): ReadonlyArray<RequestedTopic> =>
  byTopic(state.shares.partitionsOf(groupId)).flatMap(({ topicId, partitions }) => {
    const topicName = state.topicById(topicId)?.name
    if (topicName === undefined || !isVisible(state, access, topicName)) return []
    return { topicName, partitions: partitions.map(({ partition }) => partition).sort((left, right) => left - right) }
  })

const describeTopic = (state: LogState, access: Access, groupId: string, { topicName, partitions }: RequestedTopic) => {
  const isAllowed = access.authorize("Describe", topicResource(topicName))
  const topic = isAllowed ? state.topicByName(topicName) : undefined
  const topicId = topic?.topicId ?? UUID_ZERO
  const described = partitions.map((partition) => {
    const share = state.shares.partition({ groupId, topicId, partition })
    const stored = topic?.partitions[partition]
    const progress =
      share && stored
        ? { startOffset: startOffsetOf(share, stored), lag: lagOf(share, stored) }
        : { startOffset: -1, lag: -1 }
    return { partitionIndex: partition, leaderEpoch: LOG_EPOCH, ...progress, ...(isAllowed ? DONE : TOPIC_DENIED) }
  })
  return { topicName, topicId, partitions: described }
}
