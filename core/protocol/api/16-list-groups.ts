/**
 * 16 ListGroups, versions 0-5, flexible from 3.
 *
 *   request  => [states_filter](4+) [types_filter](5+)                           empty: all
 *   response => throttle_time_ms(1+) error_code [groups]
 *     groups => group_id protocol_type group_state(4+) group_type(5+)
 *
 * Each broker lists the groups that it coordinates.
 */
import { api, array, int16, int32, string } from "../schema.ts"

export const ListGroups = api({
  key: 16,
  name: "ListGroups",
  versions: "0-5",
  flexible: "3+",
  request: {
    statesFilter: array("4+", string()),
    typesFilter: array("5+", string())
  },
  response: {
    throttleTimeMs: int32("1+", { ignorable: true }),
    errorCode: int16(),
    groups: array({
      groupId: string(),
      protocolType: string(),
      groupState: string("4+", { ignorable: true }),
      groupType: string("5+", { ignorable: true })
    })
  }
})
