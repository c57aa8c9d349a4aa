/**
 * ShareAcknowledge (key 79), v1-2. It accepts, releases or rejects records, and from v2 on also renews their locks.
 *
 * The response is sent once the change is in the log. The closing epoch then releases the session's other records.
 */
import { Effect } from "effect"
import { ShareAcknowledge } from "#core/protocol/api/79-share-acknowledge.ts"
import { errorCodes, refusal } from "#core/protocol/error-codes.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { CLOSING_EPOCH, OPENING_EPOCH } from "#core/groups/shares/share-sessions.ts"
import { defineHandler } from "../handler.ts"
import {
  acknowledge,
  admitSession,
  byTopic,
  failureOf,
  findReadable,
  NO_LEADER,
  READS_GROUP,
  requestedOf,
  successOf
} from "../shares/session-requests.ts"

export const shareAcknowledge = defineHandler(ShareAcknowledge, READS_GROUP, (services) =>
  Effect.fnUntraced(function* (request, context, access) {
    const { log, shares } = services
    const { shareSessionEpoch: epoch, isRenewAck } = request
    if (epoch === OPENING_EPOCH)
      return failureOf(refusal(errorCodes.INVALID_SHARE_SESSION_EPOCH, "Only ShareFetch opens a share session."))
    const session = admitSession(services, request, context, { added: [], forgotten: [] })
    if ("errorCode" in session) return failureOf(session)
    const requested = requestedOf(request)
    if (requested.some((place) => "errorCode" in findReadable(log.state, access, place, "allows")))
      yield* confirmState(log)
    const committed = acknowledge({ services, session, access, isRenewAck }, requested)
    if (epoch === CLOSING_EPOCH) shares.close(session)
    const outcomes = yield* committed
    const partitions = requested.map(({ topicId, partition }, at) => ({
      topicId,
      partitionIndex: partition,
      ...outcomes[at]!,
      currentLeader: NO_LEADER
    }))
    return successOf(services, session, byTopic(partitions))
  })
)
