/**
 * 92 DeleteShareGroupOffsets, version 0, flexible.
 *
 *   request  => group_id [topic_name]
 *   response => throttle_time_ms error_code error_message [responses]
 *     responses => topic_name topic_id error_code error_message
 */
import { api, array, int32, string } from "../schema.ts"
import { namedTopicFields, outcomeFields } from "../share-fields.ts"

export const DeleteShareGroupOffsets = api({
  key: 92,
  name: "DeleteShareGroupOffsets",
  versions: "0",
  flexible: "0+",
  request: { groupId: string(), topics: array({ topicName: string() }) },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    ...outcomeFields,
    responses: array({ ...namedTopicFields, ...outcomeFields })
  }
})
