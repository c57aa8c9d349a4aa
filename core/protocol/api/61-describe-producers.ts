/**
 * 61 DescribeProducers, version 0, flexible.
 *
 * producer_epoch is an int32 here, an int16 everywhere else.
 */
import { api, array, int16, int32, int64, string } from "../schema.ts"
import { partitionIndexesOfTopic } from "../shared-fields.ts"

export const DescribeProducers = api({
  key: 61,
  name: "DescribeProducers",
  versions: "0",
  flexible: "0+",
  request: {
    topics: array(partitionIndexesOfTopic)
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    topics: array({
      name: string(),
      partitions: array({
        partitionIndex: int32(),
        errorCode: int16(),
        errorMessage: string({ nullable: true, default: null }),
        activeProducers: array({
          producerId: int64(),
          producerEpoch: int32(),
          lastSequence: int32({ default: -1 }),
          lastTimestamp: int64({ default: -1 }),
          coordinatorEpoch: int32(),
          currentTxnStartOffset: int64({ default: -1 })
        })
      })
    })
  }
})
