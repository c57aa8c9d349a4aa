/**
 * DeleteShareGroupOffsets (key 92), v0.
 *
 * Deletes the progress of a share group without members in some topics. They then follow `share.auto.offset.reset` again.
 */
import { Effect } from "effect"
import { auditItems } from "#core/security/authorization/change-audit.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { DeleteShareGroupOffsets } from "#core/protocol/api/92-delete-share-group-offsets.ts"
import { DONE, errorCodes, refusal } from "#core/protocol/error-codes.ts"
import { groupResource, topicResource } from "#core/security/rules/acl.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { resetShareGroup } from "#core/groups/shares/reset-group.ts"
import { LOG_UNAVAILABLE, SHARE_OUTCOMES } from "#core/groups/shares/share-errors.ts"
import { defineHandler } from "../handler.ts"
import { GROUP_DENIED, TOPIC_DENIED } from "#core/security/requests/access-checks.ts"

const NO_OFFSETS = refusal(errorCodes.UNKNOWN_TOPIC_OR_PARTITION, "The share group has no offsets for this topic.")

export const deleteShareGroupOffsets = defineHandler(
  DeleteShareGroupOffsets,
  { of: ({ groupId }) => ["Delete", groupResource(groupId)], denied: () => ({ ...GROUP_DENIED, responses: [] }) },
  ({ log }) =>
    Effect.fnUntraced(function* ({ groupId, topics }, context, access) {
      if ((yield* confirmState(log)) === "unconfirmed") return { ...LOG_UNAVAILABLE, responses: [] }
      const names = [...new Set(topics.map(({ topicName }) => topicName))]
      const allowed = new Set(names.filter((name) => access.authorize("Read", topicResource(name))))
      yield* auditItems("audit.delete_offsets", context, [...allowed], (some) => ({
        group: truncate(groupId),
        topics: some.map((name) => truncate(name))
      }))
      if (groupId !== "" && log.state.shares.group(groupId) === undefined)
        return { ...SHARE_OUTCOMES.unknown, responses: [] }
      const stored = Map.groupBy(log.state.shares.partitionsOf(groupId), ({ topicId }) => topicId)
      const responses = names.map((topicName) => {
        if (!allowed.has(topicName)) return { topicName, topicId: UUID_ZERO, ...TOPIC_DENIED }
        const topicId = log.state.topicByName(topicName)?.topicId ?? UUID_ZERO
        return stored.has(topicId) ? { topicName, topicId, ...DONE } : { topicName, topicId: UUID_ZERO, ...NO_OFFSETS }
      })
      const removed = responses.flatMap(({ topicId }) =>
        (stored.get(topicId) ?? []).map(({ partition }) => ({ topicId, partition }))
      )
      const outcome = yield* resetShareGroup(log, groupId, { removed })
      return { ...outcome, responses: outcome === DONE ? responses : [] }
    })
)
