/**
 * AlterShareGroupOffsets (key 91), v0.
 *
 * Sets start offsets of a share group without members, and creates the group if necessary. The partitions lose their locks
 * and delivery counts. With the offset -1, a partition follows `share.auto.offset.reset` again. With a lower
 * offset, it starts at the log start offset.
 */
import { Effect } from "effect"
import { type TopicState } from "#core/log/state/log-state.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { AlterShareGroupOffsets } from "#core/protocol/api/91-alter-share-group-offsets.ts"
import { DONE, type Outcome, invalidRequest } from "#core/protocol/error-codes.ts"
import { groupResource, topicResource } from "#core/security/rules/acl.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { resetShareGroup } from "#core/groups/shares/reset-group.ts"
import { LOG_UNAVAILABLE } from "#core/groups/shares/share-errors.ts"
import { defineHandler } from "../handler.ts"
import { GROUP_DENIED, TOPIC_DENIED } from "#core/security/requests/access-checks.ts"
import { NEGATIVE_PARTITION, UNKNOWN_PARTITION } from "../shares/session-requests.ts"

const UNSET = -1
const OFFSET_MAX = 2 ** 52

export const alterShareGroupOffsets = defineHandler(
  AlterShareGroupOffsets,
  { of: ({ groupId }) => ["Read", groupResource(groupId)], denied: () => ({ ...GROUP_DENIED, responses: [] }) },
  ({ log }) =>
    Effect.fnUntraced(function* ({ groupId, topics }, _context, access) {
      if ((yield* confirmState(log)) === "unconfirmed") return { ...LOG_UNAVAILABLE, responses: [] }
      const responses = topics.map(({ topicName, partitions }) => {
        const isAllowed = access.authorize("Read", topicResource(topicName))
        const topic = isAllowed ? log.state.topicByName(topicName) : undefined
        const checked = partitions.map((each) => ({ ...each, ...(isAllowed ? outcomeOf(topic, each) : TOPIC_DENIED) }))
        return { topicName, topicId: topic?.topicId ?? UUID_ZERO, partitions: checked }
      })
      const known = responses.filter(({ topicId }) => topicId !== UUID_ZERO)
      if (known.some(({ partitions }) => partitions.some(({ partitionIndex }) => partitionIndex < 0)))
        return { ...NEGATIVE_PARTITION, responses: [] }
      const valid = responses.flatMap(({ topicId, partitions }) =>
        partitions
          .filter(({ errorCode }) => errorCode === DONE.errorCode)
          .map(({ partitionIndex, startOffset }) => ({
            topicId,
            partition: partitionIndex,
            offset: startOffset < UNSET ? 0 : startOffset
          }))
      )
      const outcome = yield* resetShareGroup(
        log,
        groupId,
        Object.groupBy(valid, ({ offset }) => (offset === UNSET ? "removed" : "offsets"))
      )
      return { ...outcome, responses: outcome === DONE ? responses : [] }
    })
)

const outcomeOf = (
  topic: TopicState | undefined,
  { partitionIndex, startOffset }: { readonly partitionIndex: number; readonly startOffset: number }
): Outcome => {
  if (topic?.partitions[partitionIndex] === undefined) return UNKNOWN_PARTITION
  return startOffset <= OFFSET_MAX ? DONE : invalidRequest(`StartOffset must be at most ${OFFSET_MAX}.`)
}
