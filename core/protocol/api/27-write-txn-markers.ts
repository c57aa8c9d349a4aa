/**
 * 27 WriteTxnMarkers, versions 0-2, flexible from 1.
 *
 * transaction_result is true for a commit and false for an abort. In Kafka, transaction coordinators send this request
 * to partition leaders. An admin client sends it to abort a hanging transaction (KIP-664).
 */
import { api, array, bool, int16, int32, int64, int8 } from "../schema.ts"
import { partitionErrors, partitionIndexesOfTopic } from "../shared-fields.ts"

export const WriteTxnMarkers = api({
  key: 27,
  name: "WriteTxnMarkers",
  versions: "0-2",
  flexible: "1+",
  request: {
    markers: array({
      producerId: int64(),
      producerEpoch: int16(),
      transactionResult: bool(),
      topics: array(partitionIndexesOfTopic),
      coordinatorEpoch: int32(),
      transactionVersion: int8("2+", { ignorable: true })
    })
  },
  response: {
    markers: array({
      producerId: int64(),
      topics: array(partitionErrors)
    })
  }
})
