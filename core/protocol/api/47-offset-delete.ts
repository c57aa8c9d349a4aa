/**
 * 47 OffsetDelete, version 0, never flexible.
 *
 * error_code comes before throttle_time_ms, unlike in most other responses.
 */
import { api, array, int16, int32, string } from "../schema.ts"
import { partitionErrors } from "../shared-fields.ts"

export const OffsetDelete = api({
  key: 47,
  name: "OffsetDelete",
  versions: "0",
  flexible: "none",
  request: {
    groupId: string(),
    topics: array({
      name: string(),
      partitions: array({
        partitionIndex: int32()
      })
    })
  },
  response: {
    errorCode: int16(),
    throttleTimeMs: int32({ ignorable: true }),
    topics: array(partitionErrors)
  }
})
