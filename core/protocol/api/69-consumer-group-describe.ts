/**
 * 69 ConsumerGroupDescribe, versions 0-1, flexible from 0.
 *
 * Consumer groups only (KIP-848). Member types: 0 classic, 1 consumer (KIP-1099).
 */
import { api, array, bool, int16, int32, int8, string, struct, uuid } from "../schema.ts"
import { OPERATIONS_UNKNOWN } from "../shared-fields.ts"

export const describedAssignment = {
  topicPartitions: array({
    topicId: uuid(),
    topicName: string(),
    partitions: array(int32())
  })
}

export const ConsumerGroupDescribe = api({
  key: 69,
  name: "ConsumerGroupDescribe",
  versions: "0-1",
  flexible: "0+",
  request: {
    groupIds: array(string()),
    includeAuthorizedOperations: bool()
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    groups: array({
      errorCode: int16(),
      errorMessage: string({ nullable: true, default: null }),
      groupId: string(),
      groupState: string(),
      groupEpoch: int32(),
      assignmentEpoch: int32(),
      assignorName: string(),
      members: array({
        memberId: string(),
        instanceId: string({ nullable: true, default: null }),
        rackId: string({ nullable: true, default: null }),
        memberEpoch: int32(),
        clientId: string(),
        clientHost: string(),
        subscribedTopicNames: array(string()),
        subscribedTopicRegex: string({ nullable: true, default: null }),
        assignment: struct(describedAssignment),
        targetAssignment: struct(describedAssignment),
        memberType: int8("1+", { default: -1, ignorable: true })
      }),
      authorizedOperations: int32({ default: OPERATIONS_UNKNOWN })
    })
  }
})
