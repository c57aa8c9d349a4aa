/**
 * The server side of one connection between agents.
 *
 * Invariant: no handler sees a request until the other agent has been accepted (peer-greeting.ts). Before that, any
 * request that is not part of the handshake closes the connection.
 */
import { Effect } from "effect"
import { type Hold } from "#core/server/request.ts"
import { type ServedApi } from "#core/server/dispatcher.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { buildApiVersionsResponse } from "#core/server/api-versions.ts"
import { assert } from "#core/model/assert.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { type Api, type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { PeerHello } from "./api/10000-peer-hello.ts"
import { PeerSubmit } from "./api/10001-peer-submit.ts"
import { PeerEntries } from "./api/10002-peer-entries.ts"
import { PeerPing } from "./api/10003-peer-ping.ts"
import { PeerBlock } from "./api/10004-peer-block.ts"
import { PeerGroup } from "./api/10005-peer-group.ts"
import { PeerWriteCheck } from "./api/10006-peer-write-check.ts"
import { PeerAddresses } from "./api/10007-peer-addresses.ts"
import { PeerReport } from "./api/10008-peer-report.ts"
import { PeerProof } from "./api/10009-peer-proof.ts"
import { type PeerGreeting } from "./peer-greeting.ts"
import { type PeerIdentity } from "./peer-identity.ts"
import { PeerDenials } from "./api/10010-peer-denials.ts"
import { PeerCommand } from "./api/10011-peer-command.ts"
import { PeerUpkeep } from "./api/10012-peer-upkeep.ts"
import { PeerPut } from "./api/10013-peer-put.ts"
import { PeerSubmitEarly } from "./api/10014-peer-submit-early.ts"
import { PeerQuorumReached } from "./api/10015-peer-quorum-reached.ts"
import { advertise } from "#core/protocol/registry.ts"

/** The APIs whose responses are sent in request order, by the name of their handler. */
const ORDERED = {
  submit: PeerSubmit,
  submitEarly: PeerSubmitEarly,
  quorumReached: PeerQuorumReached,
  entries: PeerEntries,
  ping: PeerPing,
  block: PeerBlock,
  addresses: PeerAddresses
}

/** The APIs whose responses are sent as soon as they are ready. */
const UNORDERED = {
  writeCheck: PeerWriteCheck,
  report: PeerReport,
  denials: PeerDenials,
  command: PeerCommand,
  upkeep: PeerUpkeep,
  put: PeerPut,
  group: PeerGroup
}

const HANDLED = { ...ORDERED, ...UNORDERED }

/**
 * The APIs that a peer listener serves: the agents' own APIs, and ApiVersions, which starts every connection.
 *
 * The agents' APIs are private. They may change between Meridian versions, but only by adding API versions, because
 * agents of adjacent versions run together during an upgrade.
 *
 * The list is sorted by key. Keys below 10,000 belong to Kafka.
 */
export const peerApis = [ApiVersions, PeerHello, PeerProof, ...Object.values(HANDLED)].sort(
  (left, right) => left.key - right.key
)

export const advertisedPeerVersions = advertise(peerApis)

/** The connection on which a request arrived. Handlers get the same object for all requests on that connection. */
export interface PeerConnectionContext {
  readonly peer: PeerIdentity
  /**
   * Calls the listener once when the connection closes, or immediately if it is already closed. Returns a function that
   * removes the listener.
   */
  readonly onClose: (listener: () => void) => () => void
}

/**
 * The handlers for requests from other agents. On one connection, handlers start in request order, so whatever they do
 * before their first wait happens in that order. They then run concurrently. Closing the connection interrupts the
 * handlers. A handler owns the byte fields of its request.
 */
export type PeerHandlers = {
  readonly [Name in Exclude<keyof typeof HANDLED, "group">]: Handle<(typeof HANDLED)[Name]>
} & {
  /**
   * The responses to group requests are sent in any order. The last argument is `park`. The handler must call it if the
   * response may take a long time and it no longer needs the request's bytes, which then leave the request budget.
   */
  readonly group: Handle<typeof PeerGroup, () => void>
}

/** A `Hold` registers memory to be released once the response has been written to the socket. */
type Handle<A extends Api, Last = Hold> = (
  request: RequestOf<A>,
  from: PeerConnectionContext,
  last: Last
) => Effect.Effect<ResponseInput<A>>

interface PeerSession {
  readonly served: ReadonlyArray<ServedApi>
  /** The listener calls this when the connection has closed. */
  readonly closed: () => void
}

export const makePeerSession = (greeting: PeerGreeting, handlers: PeerHandlers): PeerSession => {
  const closeListeners = new Set<() => void>()
  let context: PeerConnectionContext | undefined
  let isClosed = false
  const onClose = (listener: () => void): (() => void) => {
    if (isClosed) listener()
    else closeListeners.add(listener)
    return () => void closeListeners.delete(listener)
  }
  const handled = Object.entries(HANDLED).map(([name, api]): ServedApi => {
    const handle = handlers[name as keyof PeerHandlers] as unknown as Handle<Api, Hold | (() => void)>
    return {
      api,
      overlaps: true,
      isUnordered: name in UNORDERED,
      handle: (request, { hold, park }) => {
        const { peer } = greeting
        if (peer === undefined) return Effect.succeed({ hangup: `${api.name} before PeerHello was accepted` })
        context ??= { peer, onClose }
        return handle(request, context, api === PeerGroup ? park : hold)
      }
    }
  })
  const handleVersions = (request: RequestOf<typeof ApiVersions>, { apiVersion }: RequestContext) =>
    buildApiVersionsResponse(advertisedPeerVersions, request, apiVersion)
  return {
    served: [
      { api: ApiVersions, overlaps: false, handle: handleVersions },
      { api: PeerHello, overlaps: false, handle: (request) => greeting.hello(request) },
      { api: PeerProof, overlaps: false, handle: (request) => greeting.proof(request) },
      ...handled
    ],
    closed: () => {
      assert(!isClosed, "a connection must close only once")
      isClosed = true
      const listeners = [...closeListeners]
      closeListeners.clear()
      for (const listener of listeners) listener()
    }
  }
}
