/**
 * 10014 PeerSubmitEarly, version 0, flexible: submits the commit of a segment that does not have its quorum yet.
 *
 * The request and the response are those of PeerSubmit, and both APIs share one order on a connection. The receiver
 * holds the command, and all later commands on the connection, until it knows that the segment has a quorum
 * (core/log/sequencer/held-commands.ts). This is an API of its own and not a flag, so that a receiver which does not
 * know it cannot commit the segment by mistake.
 */
import { api } from "#core/protocol/schema.ts"
import { PeerSubmit } from "./10001-peer-submit.ts"

export const PeerSubmitEarly = api({
  key: 10_014,
  name: "PeerSubmitEarly",
  versions: "0",
  flexible: "0+",
  request: PeerSubmit.request.fields,
  response: PeerSubmit.response.fields
})
