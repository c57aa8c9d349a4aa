/** 46 ListPartitionReassignments, version 0, flexible. */
import { api, array, int16, int32, string } from "../schema.ts"
import { partitionIndexesOfTopic } from "../shared-fields.ts"

export const ListPartitionReassignments = api({
  key: 46,
  name: "ListPartitionReassignments",
  versions: "0",
  flexible: "0+",
  request: {
    timeoutMs: int32({ default: 60_000 }),
    /** Null selects all topics. */
    topics: array({ nullable: true, default: null }, partitionIndexesOfTopic)
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    errorCode: int16(),
    errorMessage: string({ nullable: true }),
    topics: array({
      name: string(),
      partitions: array({
        partitionIndex: int32(),
        replicas: array(int32()),
        addingReplicas: array(int32()),
        removingReplicas: array(int32())
      })
    })
  }
})
