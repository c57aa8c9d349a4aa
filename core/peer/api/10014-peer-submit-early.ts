/**
 * 10014 PeerSubmitEarly, version 0, flexible: submits the commit of a segment that does not have its quorum yet.
 *
 * The request and the response are those of PeerSubmit, and both APIs share one order on a connection. The receiver
 * holds the command, and all later commands on the connection, until it knows that the segment has a quorum
 * (core/log/sequencer/held-commands.ts). This is an API of its own and not a flag, so that a receiver which does not
 * know it cannot commit the segment by mistake.
 */
import { api, bytes, int16, int32, int64, string } from "#core/protocol/schema.ts"

export const PeerSubmitEarly = api({
  key: 10_014,
  name: "PeerSubmitEarly",
  versions: "0",
  flexible: "0+",
  request: {
    shard: int32(),
    epoch: int64(),
    command: bytes()
  },
  response: {
    errorCode: int16(),
    errorMessage: string({ nullable: true }),
    seq: int64(),
    answer: bytes()
  }
})
