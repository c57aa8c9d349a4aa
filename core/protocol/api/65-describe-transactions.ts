/**
 * 65 DescribeTransactions, version 0, flexible.
 *
 * The topics are those of the open transaction (KIP-664).
 */
import { api, array, int16, int32, int64, string } from "../schema.ts"
import { partitionsOfTopic } from "../shared-fields.ts"

export const DescribeTransactions = api({
  key: 65,
  name: "DescribeTransactions",
  versions: "0",
  flexible: "0+",
  request: {
    transactionalIds: array(string())
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    transactionStates: array({
      errorCode: int16(),
      transactionalId: string(),
      transactionState: string(),
      transactionTimeoutMs: int32(),
      transactionStartTimeMs: int64(),
      producerId: int64(),
      producerEpoch: int16(),
      topics: array(partitionsOfTopic)
    })
  }
})
