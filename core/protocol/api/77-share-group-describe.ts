/** 77 ShareGroupDescribe, version 1, flexible. */
import { api, array, bool, int32, string, struct } from "../schema.ts"
import { outcomeFields, OPERATIONS_UNKNOWN } from "../shared-fields.ts"
import { describedAssignment } from "./69-consumer-group-describe.ts"

export const ShareGroupDescribe = api({
  key: 77,
  name: "ShareGroupDescribe",
  versions: "1",
  flexible: "0+",
  request: { groupIds: array(string()), includeAuthorizedOperations: bool() },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    groups: array({
      ...outcomeFields,
      groupId: string(),
      groupState: string(),
      groupEpoch: int32(),
      assignmentEpoch: int32(),
      assignorName: string(),
      members: array({
        memberId: string(),
        rackId: string({ nullable: true, default: null }),
        memberEpoch: int32(),
        clientId: string(),
        clientHost: string(),
        subscribedTopicNames: array(string()),
        assignment: struct(describedAssignment)
      }),
      authorizedOperations: int32({ default: OPERATIONS_UNKNOWN })
    })
  }
})
