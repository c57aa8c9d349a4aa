/**
 * 91 AlterShareGroupOffsets, version 0, flexible.
 *
 *   request  => group_id [topics]
 *     topics => topic_name [partition_index start_offset]
 *   response => throttle_time_ms error_code error_message [responses]
 *     responses => topic_name topic_id [partition_index error_code error_message]
 */
import { api, array, int32, int64, string } from "../schema.ts"
import { namedTopicFields, outcomeFields } from "../share-fields.ts"

export const AlterShareGroupOffsets = api({
  key: 91,
  name: "AlterShareGroupOffsets",
  versions: "0",
  flexible: "0+",
  request: {
    groupId: string(),
    topics: array({
      topicName: string(),
      partitions: array({ partitionIndex: int32(), startOffset: int64() })
    })
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    ...outcomeFields,
    responses: array({ ...namedTopicFields, partitions: array({ partitionIndex: int32(), ...outcomeFields }) })
  }
})
