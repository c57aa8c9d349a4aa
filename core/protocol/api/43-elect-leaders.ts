/**
 * 43 ElectLeaders, versions 0-2, flexible from 2.
 *
 * Election types: 0 the preferred replica, 1 any that is alive (KIP-460). Version 0 has no top-level error, so
 * its error_code must be omitted.
 */
import { api, array, int16, int32, int8, string } from "../schema.ts"
import { partitionsOfTopic } from "../shared-fields.ts"

export const ElectLeaders = api({
  key: 43,
  name: "ElectLeaders",
  versions: "0-2",
  flexible: "2+",
  request: {
    electionType: int8("1+"),
    /** Null selects all partitions. */
    topicPartitions: array({ nullable: true }, partitionsOfTopic),
    timeoutMs: int32({ default: 60_000 })
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    errorCode: int16("1+"),
    replicaElectionResults: array({
      topic: string(),
      partitionResult: array({
        partitionId: int32(),
        errorCode: int16(),
        errorMessage: string({ nullable: true })
      })
    })
  }
})
