/**
 * 0 Produce, versions 3-13, flexible from 9.
 *
 * It is advertised as 0-13 (registry.ts). Version 12 signals that the client uses the newer transaction protocol (KIP-890).
 */
import { api, array, int16, int32, int64, records, string, struct, uuid } from "../schema.ts"
import { nodeEndpoint } from "../shared-fields.ts"

export const Produce = api({
  key: 0,
  name: "Produce",
  versions: "3-13",
  flexible: "9+",
  request: {
    transactionalId: string({ nullable: true, default: null }),
    acks: int16(),
    timeoutMs: int32(),
    topicData: array({
      name: string("0-12", { ignorable: true }),
      topicId: uuid("13+", { ignorable: true }),
      partitionData: array({
        index: int32(),
        records: records({ nullable: true })
      })
    })
  },
  response: {
    responses: array({
      name: string("0-12", { ignorable: true }),
      topicId: uuid("13+", { ignorable: true }),
      partitionResponses: array({
        index: int32(),
        errorCode: int16(),
        baseOffset: int64(),
        logAppendTimeMs: int64({ default: -1, ignorable: true }),
        logStartOffset: int64("5+", { default: -1, ignorable: true }),
        recordErrors: array(
          "8+",
          { ignorable: true },
          {
            batchIndex: int32(),
            batchIndexErrorMessage: string({ nullable: true, default: null })
          }
        ),
        errorMessage: string("8+", { nullable: true, default: null, ignorable: true }),
        currentLeader: struct(
          "10+",
          { tag: 0 },
          {
            leaderId: int32({ default: -1 }),
            leaderEpoch: int32({ default: -1 })
          }
        )
      })
    }),
    throttleTimeMs: int32({ default: 0, ignorable: true }),
    nodeEndpoints: array("10+", { tag: 0 }, nodeEndpoint)
  }
})
