/** 79 ShareAcknowledge, versions 1-2, flexible. */
import { api, array, bool, int32, uuid } from "../schema.ts"
import { acknowledgedTopics, currentLeader, nodeEndpoints, outcomeFields, sessionFields } from "../shared-fields.ts"

export const ShareAcknowledge = api({
  key: 79,
  name: "ShareAcknowledge",
  versions: "1-2",
  flexible: "0+",
  request: { ...sessionFields, isRenewAck: bool("2+", { default: false }), topics: acknowledgedTopics },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    ...outcomeFields,
    acquisitionLockTimeoutMs: int32("2+", { ignorable: true }),
    responses: array({
      topicId: uuid(),
      partitions: array({ partitionIndex: int32(), ...outcomeFields, currentLeader })
    }),
    nodeEndpoints
  }
})
