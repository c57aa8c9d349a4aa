/** The fields that several APIs of share groups have (KIP-932). */
import { array, int16, int32, int64, int8, string, struct, uuid } from "./schema.ts"

export const outcomeFields = { errorCode: int16(), errorMessage: string({ nullable: true, default: null }) }

export const namedTopicFields = { topicName: string(), topicId: uuid() }

/** The epoch 0 opens a share session, and -1 closes it. */
export const sessionFields = {
  groupId: string({ nullable: true, default: null }),
  memberId: string({ nullable: true }),
  shareSessionEpoch: int32()
}

/** A batch has either one type for all of its offsets, or one for each. */
export const acknowledgedTopics = array({
  topicId: uuid(),
  partitions: array({
    partitionIndex: int32(),
    acknowledgementBatches: array({ firstOffset: int64(), lastOffset: int64(), acknowledgeTypes: array(int8()) })
  })
})

export const currentLeader = struct({ leaderId: int32(), leaderEpoch: int32() })

export const nodeEndpoints = array({
  nodeId: int32(),
  host: string(),
  port: int32(),
  rack: string({ nullable: true, default: null })
})
