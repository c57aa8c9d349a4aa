/**
 * 78 ShareFetch, versions 1-2, flexible.
 *
 * `records` has whole batches. The consumer gets only those of their offsets that `acquired_records` lists.
 */
import { api, array, bool, int16, int32, int64, int8, records, string, uuid } from "../schema.ts"
import {
  acknowledgedTopics,
  currentLeader,
  nodeEndpoints,
  outcomeFields,
  sessionFields,
  partitionsOfTopicId
} from "../shared-fields.ts"

export const ShareFetch = api({
  key: 78,
  name: "ShareFetch",
  versions: "1-2",
  flexible: "0+",
  request: {
    ...sessionFields,
    maxWaitMs: int32(),
    minBytes: int32(),
    maxBytes: int32({ default: 0x7fffffff }),
    maxRecords: int32(),
    batchSize: int32(),
    shareAcquireMode: int8("2+", { default: 0, ignorable: true }),
    isRenewAck: bool("2+", { default: false }),
    topics: acknowledgedTopics,
    forgottenTopicsData: array(partitionsOfTopicId)
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    ...outcomeFields,
    acquisitionLockTimeoutMs: int32(),
    responses: array({
      topicId: uuid(),
      partitions: array({
        partitionIndex: int32(),
        ...outcomeFields,
        acknowledgeErrorCode: int16(),
        acknowledgeErrorMessage: string({ nullable: true, default: null }),
        currentLeader,
        records: records(),
        acquiredRecords: array({ firstOffset: int64(), lastOffset: int64(), deliveryCount: int16() })
      })
    }),
    nodeEndpoints
  }
})
