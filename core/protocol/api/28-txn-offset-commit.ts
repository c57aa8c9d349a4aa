/**
 * 28 TxnOffsetCommit, versions 0-5, flexible from 3.
 *
 * The offsets take effect when the transaction commits. From v3 on, the request identifies the group member that
 * consumed the records, so that the coordinator can fence it (KIP-447). Version 5 selects transaction protocol 2,
 * in which the request also does the work of AddOffsetsToTxn (KIP-890).
 */
import { api, array, int16, int32, int64, string } from "../schema.ts"
import { partitionErrors } from "../shared-fields.ts"

export const TxnOffsetCommit = api({
  key: 28,
  name: "TxnOffsetCommit",
  versions: "0-5",
  flexible: "3+",
  request: {
    transactionalId: string(),
    groupId: string(),
    producerId: int64(),
    producerEpoch: int16(),
    generationId: int32("3+", { default: -1 }),
    memberId: string("3+", { default: "" }),
    groupInstanceId: string("3+", { nullable: true, default: null }),
    topics: array({
      name: string(),
      partitions: array({
        partitionIndex: int32(),
        committedOffset: int64(),
        committedLeaderEpoch: int32("2+", { default: -1, ignorable: true }),
        committedMetadata: string({ nullable: true })
      })
    })
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    topics: array(partitionErrors)
  }
})
