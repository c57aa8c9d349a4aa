/**
 * 75 DescribeTopicPartitions, version 0, flexible.
 *
 * See KIP-966. Topics are sorted by name, starting at the cursor. A null cursor starts at the first topic, and a null
 * next_cursor means that nothing is left.
 */
import { api, array, bool, int16, int32, string, struct, uuid } from "../schema.ts"
import { OPERATIONS_UNKNOWN } from "../shared-fields.ts"

const cursor = struct({ nullable: true, default: null }, { topicName: string(), partitionIndex: int32() })

export const DescribeTopicPartitions = api({
  key: 75,
  name: "DescribeTopicPartitions",
  versions: "0",
  flexible: "0+",
  request: {
    /** An empty list selects all topics. */
    topics: array({
      name: string()
    }),
    responsePartitionLimit: int32({ default: 2000 }),
    cursor
  },
  response: {
    throttleTimeMs: int32({ ignorable: true }),
    topics: array({
      errorCode: int16(),
      name: string({ nullable: true }),
      topicId: uuid({ ignorable: true }),
      isInternal: bool({ default: false, ignorable: true }),
      partitions: array({
        errorCode: int16(),
        partitionIndex: int32(),
        leaderId: int32(),
        leaderEpoch: int32({ default: -1, ignorable: true }),
        replicaNodes: array(int32()),
        isrNodes: array(int32()),
        eligibleLeaderReplicas: array({ nullable: true, default: null }, int32()),
        lastKnownElr: array({ nullable: true, default: null }, int32()),
        offlineReplicas: array({ ignorable: true }, int32())
      }),
      topicAuthorizedOperations: int32({ default: OPERATIONS_UNKNOWN })
    }),
    nextCursor: cursor
  }
})
