/** 92 DeleteShareGroupOffsets, version 0, flexible. */
import { api, array, int32, string } from "../schema.ts"
import { namedTopicFields, outcomeFields } from "../shared-fields.ts"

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
