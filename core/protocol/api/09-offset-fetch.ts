/**
 * 9 OffsetFetch, versions 0-10, flexible from 6.
 *
 * A partition without a committed offset returns -1, empty metadata and no error. v8+ requests many groups at once. With
 * require_stable, an offset that a transaction may still change returns UNSTABLE_OFFSET_COMMIT (KIP-447).
 */
import { api, array, bool, int16, int32, int64, string, uuid } from "../schema.ts"
import { partitionIndexesOfTopic } from "../shared-fields.ts"

export const OffsetFetch = api({
  key: 9,
  name: "OffsetFetch",
  versions: "0-10",
  flexible: "6+",
  request: {
    groupId: string("0-7"),
    /** From v2 on, null selects all topics. */
    topics: array("0-7", { nullable: "2-7" }, partitionIndexesOfTopic),
    groups: array("8+", {
      groupId: string(),
      memberId: string("9+", { nullable: true, default: null, ignorable: true }),
      memberEpoch: int32("9+", { default: -1, ignorable: true }),
      /** Null selects all topics. */
      topics: array(
        { nullable: true },
        {
          name: string("8-9", { ignorable: true }),
          topicId: uuid("10+", { ignorable: true }),
          partitionIndexes: array(int32())
        }
      )
    }),
    requireStable: bool("7+", { default: false })
  },
  response: {
    throttleTimeMs: int32("3+", { ignorable: true }),
    topics: array("0-7", {
      name: string(),
      partitions: array({
        partitionIndex: int32(),
        committedOffset: int64(),
        committedLeaderEpoch: int32("5-7", { default: -1, ignorable: true }),
        metadata: string({ nullable: true }),
        errorCode: int16()
      })
    }),
    errorCode: int16("2-7", { default: 0, ignorable: true }),
    groups: array("8+", {
      groupId: string(),
      topics: array({
        name: string("8-9", { ignorable: true }),
        topicId: uuid("10+", { ignorable: true }),
        partitions: array({
          partitionIndex: int32(),
          committedOffset: int64(),
          committedLeaderEpoch: int32({ default: -1, ignorable: true }),
          metadata: string({ nullable: true }),
          errorCode: int16()
        })
      }),
      errorCode: int16({ default: 0 })
    })
  }
})
