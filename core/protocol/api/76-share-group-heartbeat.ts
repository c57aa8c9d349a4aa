/**
 * 76 ShareGroupHeartbeat, version 1, flexible.
 *
 * See KIP-932. A member sends the epoch 0 to join, and -1 to leave. A null field is unchanged since the last heartbeat.
 */
import { api, array, int32, string } from "../schema.ts"
import { ConsumerGroupHeartbeat } from "./68-consumer-group-heartbeat.ts"

const UNSET = { nullable: true, default: null } as const

export const ShareGroupHeartbeat = api({
  key: 76,
  name: "ShareGroupHeartbeat",
  versions: "1",
  flexible: "0+",
  request: {
    groupId: string(),
    memberId: string(),
    memberEpoch: int32(),
    rackId: string(UNSET),
    subscribedTopicNames: array({ ...UNSET }, string())
  },
  response: ConsumerGroupHeartbeat.response.fields
})
