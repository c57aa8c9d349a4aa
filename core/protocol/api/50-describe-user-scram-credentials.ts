/**
 * 50 DescribeUserScramCredentials, version 0, flexible.
 *
 *   request  => [users]                                                          null or empty: all
 *     users => name
 *   response => throttle_time_ms error_code error_message [results]
 *     results => user error_code error_message [credential_infos]
 *       credential_infos => mechanism iterations
 *
 * Mechanisms: 1 SCRAM-SHA-256, 2 SCRAM-SHA-512 (KIP-554).
 */
import { api, array, int16, int32, int8, string } from "../schema.ts"

export const DescribeUserScramCredentials = api({
  key: 50,
  name: "DescribeUserScramCredentials",
  versions: "0",
  flexible: "0+",
  request: {
    users: array(
      { nullable: true },
      {
        name: string()
      }
    )
  },
  response: {
    throttleTimeMs: int32({ default: 0 }),
    errorCode: int16(),
    errorMessage: string({ nullable: true }),
    results: array({
      user: string(),
      errorCode: int16(),
      errorMessage: string({ nullable: true }),
      credentialInfos: array({
        mechanism: int8(),
        iterations: int32()
      })
    })
  }
})
