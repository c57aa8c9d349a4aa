/**
 * 15 DescribeGroups, versions 0-6, flexible from 5.
 *
 * It describes only classic groups. An unknown group has the state Dead and no error, or from v6 on GROUP_ID_NOT_FOUND
 * (KIP-1043). protocol_data, member_metadata and member_assignment are filled in only for a Stable group.
 */
import { api, array, bool, bytes, int16, int32, string } from "../schema.ts"
import { OPERATIONS_UNKNOWN } from "../shared-fields.ts"

export const DescribeGroups = api({
  key: 15,
  name: "DescribeGroups",
  versions: "0-6",
  flexible: "5+",
  request: {
    groups: array(string()),
    includeAuthorizedOperations: bool("3+")
  },
  response: {
    throttleTimeMs: int32("1+", { ignorable: true }),
    groups: array({
      errorCode: int16(),
      errorMessage: string("6+", { nullable: true, default: null }),
      groupId: string(),
      groupState: string(),
      protocolType: string(),
      protocolData: string(),
      members: array({
        memberId: string(),
        groupInstanceId: string("4+", { nullable: true, default: null, ignorable: true }),
        clientId: string(),
        clientHost: string(),
        memberMetadata: bytes(),
        memberAssignment: bytes()
      }),
      authorizedOperations: int32("3+", { default: OPERATIONS_UNKNOWN })
    })
  }
})
