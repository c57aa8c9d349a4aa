/** The fields that several API tables have. */
import { array, int16, int32, int64, int8, string, struct, uuid } from "./schema.ts"

/** The value that `authorized_operations` fields have if the client did not request them. */
export const OPERATIONS_UNKNOWN = -2_147_483_648

export const partitionErrors = { name: string(), partitions: array({ partitionIndex: int32(), errorCode: int16() }) }

export const partitionIndexesOfTopic = { name: string(), partitionIndexes: array(int32()) }

export const partitionsOfTopic = { topic: string(), partitions: array(int32()) }

export const partitionsOfTopicId = { topicId: uuid(), partitions: array(int32()) }

export const nodeEndpoint = {
  nodeId: int32(),
  host: string(),
  port: int32(),
  rack: string({ nullable: true, default: null })
}

// --- share groups (KIP-932) -----------------------------------------------------------------------------------------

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

export const nodeEndpoints = array(nodeEndpoint)
