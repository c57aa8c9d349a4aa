/** 90 DescribeShareGroupOffsets, versions 0-1, flexible. */
import { api, array, int32, int64, string } from "../schema.ts"
import { namedTopicFields, outcomeFields } from "../shared-fields.ts"

export const DescribeShareGroupOffsets = api({
  key: 90,
  name: "DescribeShareGroupOffsets",
  versions: "0-1",
  flexible: "0+",
  request: {
    groups: array({
      groupId: string(),
      /** Null selects all topics. */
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
