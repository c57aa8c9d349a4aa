/**
 * 68 ConsumerGroupHeartbeat, versions 0-1, flexible from 0.
 *
 * See KIP-848. A member sends the epoch 0 to join, -1 to leave, and -2 to leave temporarily as a static member. A null
 * field, or a timeout of -1, means that the value is unset or unchanged since the last heartbeat. From v1 on, the member
 * generates its own id (KIP-1082).
 */
import { api, array, int16, int32, string, struct } from "../schema.ts"
import { partitionsOfTopicId } from "../shared-fields.ts"

export const ConsumerGroupHeartbeat = api({
  key: 68,
  name: "ConsumerGroupHeartbeat",
  versions: "0-1",
  flexible: "0+",
  request: {
    groupId: string(),
    memberId: string(),
    memberEpoch: int32(),
    instanceId: string({ nullable: true, default: null }),
    rackId: string({ nullable: true, default: null }),
    rebalanceTimeoutMs: int32({ default: -1 }),
    subscribedTopicNames: array({ nullable: true, default: null }, string()),
    subscribedTopicRegex: string("1+", { nullable: true, default: null }),
    serverAssignor: string({ nullable: true, default: null }),
    topicPartitions: array({ nullable: true, default: null }, partitionsOfTopicId)
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    errorCode: int16(),
    errorMessage: string({ nullable: true, default: null }),
    memberId: string({ nullable: true, default: null }),
    memberEpoch: int32(),
    heartbeatIntervalMs: int32(),
    /** Null means that it is unchanged. */
    assignment: struct({ nullable: true, default: null }, { topicPartitions: array(partitionsOfTopicId) })
  }
})
