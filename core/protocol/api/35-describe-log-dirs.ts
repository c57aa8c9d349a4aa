/** 35 DescribeLogDirs, versions 0-5, flexible from 2. */
import { api, array, bool, int16, int32, int64, string } from "../schema.ts"
import { partitionsOfTopic } from "../shared-fields.ts"

export const DescribeLogDirs = api({
  key: 35,
  name: "DescribeLogDirs",
  versions: "0-5",
  flexible: "2+",
  request: {
    /** Null selects all topics. */
    topics: array({ nullable: true }, partitionsOfTopic)
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    errorCode: int16("3+", { ignorable: true }),
    results: array({
      errorCode: int16(),
      logDir: string(),
      topics: array({
        name: string(),
        partitions: array({
          partitionIndex: int32(),
          partitionSize: int64(),
          offsetLag: int64(),
          isFutureKey: bool()
        })
      }),
      totalBytes: int64("4+", { default: -1, ignorable: true }),
      usableBytes: int64("4+", { default: -1, ignorable: true }),
      isCordoned: bool("5+", { default: false, ignorable: true })
    })
  }
})
