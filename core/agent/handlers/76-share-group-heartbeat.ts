/**
 * ShareGroupHeartbeat (key 76), v1. Members use it to join, stay in and leave a share group (KIP-932).
 *
 * The rules are in core/groups/shares/share-members.ts. An agent that is redirecting its clients rejects the request.
 */
import { Effect } from "effect"
import { defineGroupApi } from "#core/groups/coordinator/group-api.ts"
import { ShareGroupHeartbeat } from "#core/protocol/api/76-share-group-heartbeat.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { SHARE_OUTCOMES } from "#core/groups/shares/share-errors.ts"
import { heartbeatRefusalOf } from "#core/groups/shares/share-members.ts"
import {
  isGroupElsewhere,
  onGroup,
  submitToCoordinator,
  groupHandler,
  subscribesToDenied
} from "../groups/group-handler.ts"
import { TOPIC_DENIED } from "#core/security/requests/access-checks.ts"

export const shareGroupHeartbeatApi = defineGroupApi({
  api: ShareGroupHeartbeat,
  isRepeatable: true,
  handle: (request, { shareMembers }, { clientId, clientHost }) =>
    shareMembers.heartbeat({ ...request, clientId, clientHost }),
  refusalOf: () => (errorCode) => heartbeatRefusalOf({ errorCode, errorMessage: null })
})

export const shareGroupHeartbeat = groupHandler(
  shareGroupHeartbeatApi,
  onGroup("Read", shareGroupHeartbeatApi),
  (services) =>
    Effect.fnUntraced(function* (request, context, access) {
      if (yield* subscribesToDenied(services, access, request.subscribedTopicNames))
        return heartbeatRefusalOf(TOPIC_DENIED)
      // A member that is leaving does not retry, so its request is always proxied.
      if (request.memberEpoch >= 0 && isGroupElsewhere(services, context.listener))
        return heartbeatRefusalOf(SHARE_OUTCOMES.deposed)
      const response = yield* submitToCoordinator(services, shareGroupHeartbeatApi, request, context)
      if (response.errorCode === errorCodes.GROUP_MAX_SIZE_REACHED)
        services.shares.telemetry.noteLimitReached(request.groupId, response)
      return response
    })
)
