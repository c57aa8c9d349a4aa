/** 91 AlterShareGroupOffsets, version 0, flexible. */
import { api, array, int32, int64, string } from "../schema.ts"
import { namedTopicFields, outcomeFields } from "../shared-fields.ts"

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
