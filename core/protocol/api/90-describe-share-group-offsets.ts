/**
 * 90 DescribeShareGroupOffsets, versions 0-1, flexible.
 *
 *   request  => [groups]
 *     groups => group_id [topics]                                                null: all topics
 *   response => throttle_time_ms [groups]
 *     groups => group_id [topics] error_code error_message
 *       topics => topic_name topic_id [partitions]
 *         partitions => partition_index start_offset leader_epoch lag(1+) error_code error_message
 */
import { api, array, int32, int64, string } from "../schema.ts"
import { namedTopicFields, outcomeFields } from "../share-fields.ts"

export const DescribeShareGroupOffsets = api({
  key: 90,
  name: "DescribeShareGroupOffsets",
  versions: "0-1",
  flexible: "0+",
  request: {
    groups: array({
      groupId: string(),
      topics: array({ nullable: true }, { topicName: string(), partitions: array(int32()) })
    })
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    groups: array({
      groupId: string(),
      topics: array({
        ...namedTopicFields,
        partitions: array({
          partitionIndex: int32(),
          startOffset: int64(),
          leaderEpoch: int32(),
          lag: int64("1+", { default: -1, ignorable: true }),
          ...outcomeFields
        })
      }),
      ...outcomeFields
    })
  }
})
