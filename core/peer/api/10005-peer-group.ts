/**
 * 10005 PeerGroup, version 0, flexible: proxies a client's group request to the coordinator.
 *
 * The request and the response each carry a Kafka frame (header and body), whose correlation id is meaningless. A
 * response may take minutes, and does not wait for earlier responses. NOT_COORDINATOR means that nothing was done,
 * because the receiver is not the coordinator in this `epoch` or a later one. The sender has already checked the
 * permissions of `principal`. Agents without authentication send no principal. Only TxnOffsetCommit uses `seen_seq`.
 * Only offset commits have an `origin`. `seq` is the last row that the coordinator has applied.
 */
import { api, bytes, int16, int32, int64, string, struct } from "#core/protocol/schema.ts"
import { ANONYMOUS } from "#core/security/rules/principal.ts"

export const PeerGroup = api({
  key: 10_005,
  name: "PeerGroup",
  versions: "0",
  flexible: "0+",
  request: {
    shard: int32(),
    epoch: int64(),
    clientHost: string(),
    request: bytes(),
    principal: string({ tag: 0, default: ANONYMOUS }),
    seenSeq: int64({ tag: 1, default: 0 }),
    origin: struct({ tag: 2 }, { connectionId: string(), requestNumber: int64(), sentAfterSeq: int64() })
  },
  response: {
    errorCode: int16(),
    errorMessage: string({ nullable: true }),
    answer: bytes(),
    seq: int64({ tag: 0, default: 0 })
  }
})
