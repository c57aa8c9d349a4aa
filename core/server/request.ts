/**
 * The interface between a connection and the APIs: how a request is dispatched, what it may control, and what its
 * response is.
 */
import { type Effect } from "effect"
import { type Client } from "#core/model/client-libraries.ts"
import { type TlsSession } from "#core/ports/network.ts"
import { type ConnectionHistory } from "./connection-history.ts"
import { type ProduceOrder } from "./produce-order.ts"
import { type SaslHandshake } from "#core/protocol/api/17-sasl-handshake.ts"
import { type SaslAuthenticate } from "#core/protocol/api/36-sasl-authenticate.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"

export interface ResponseFrame {
  /** The response with its length prefix. If it is empty, nothing is sent (acks=0). */
  readonly chunks: ReadonlyArray<Buffer>
  /** How long the connection stops reading requests, because the client has exceeded a quota. */
  readonly throttleMs?: number
  /** If set, the connection is closed for this reason once the socket has accepted the response. */
  readonly closes?: string
}

/** Closes the connection after the earlier responses are written, as Kafka does if it cannot respond to a request. */
export interface Hangup {
  readonly hangup: string
}

/** How the requests of an API behave in their connection. */
export interface RequestTraits {
  /** Whether the requests may run concurrently. */
  readonly overlaps: boolean
  /** Whether the responses may be sent in any order. This requires `overlaps`. */
  readonly isUnordered?: boolean
  /**
   * Whether the requests carry records, and hold their budget until the records are durable. Only the frames of such
   * requests are pooled (core/model/memory/buffer-pool.ts), so their handler must retain any view that outlives the
   * request.
   */
  readonly holdsUntilDurable?: boolean
}

export interface RequestDispatcher {
  /**
   * Returns the traits of a frame's API. `head` has at least the first 8 bytes of the frame. This function must not
   * throw, even if those bytes are garbage.
   */
  readonly traitsOf: (head: Buffer) => RequestTraits
  /** Returns the `seenSeq` of a request that arrives now. Only the dispatcher of Kafka's APIs has this function. */
  readonly appliedSeq?: (() => number) | undefined
  /** A malformed request results in a Hangup, never in a failure or defect. */
  readonly dispatch: (
    frame: Buffer,
    connection: ConnectionInfo,
    request: RequestHandles
  ) => Effect.Effect<ResponseFrame | Hangup>
}

/**
 * Registers a function that releases memory. The function is called once, when the socket has accepted the response or
 * the connection has ended.
 */
export type Hold = (release: () => void) => void

export interface Arrival {
  /**
   * The seq that the log state had when the request's frame arrived, before the request waited for anything. It keeps a
   * late request out of a later transaction (core/log/features/transactions/format.ts).
   */
  readonly seenSeq: number
  /** The number of earlier requests on the connection. */
  readonly requestNumber: number
}

/** How a request controls its frame, its memory and its order in the connection. */
export interface RequestHandles extends Arrival {
  readonly history: ConnectionHistory
  readonly hold: Hold
  readonly order: ProduceOrder
  /**
   * Keeps the request's share of the budget reserved, even after its response is sent or its connection ends, until the
   * returned function is called. Call `takeBudget` and the returned function at most once each.
   */
  readonly takeBudget: () => () => void
  /**
   * Releases the frame before a long wait. It also releases the request's share of the budget, unless `takeBudget` was
   * called. Nothing may read the frame afterwards. Call it at most once.
   */
  readonly park: () => void
  /**
   * Registers a function that completes a long poll early. The function may be called repeatedly while other requests
   * wait for the memory that this request holds.
   */
  readonly onEndLongPolls: (endWait: () => void) => void
  /**
   * Closes the connection after `ms`, if `isNeeded` then returns true. A busy connection is checked again after the same
   * time. A call replaces the connection's previous call.
   */
  readonly closeLater: (ms: number, isNeeded: () => boolean) => void
  readonly connection: ConnectionControl
  /** The connection's authentication state, on a SASL listener. */
  readonly login?: Login | undefined
  /** The dispatcher may set this callback. It is called once, when the request first waits or completes. */
  onWaiting?: () => void
}

export interface ConnectionControl {
  readonly info: ConnectionInfo
  /** Discards the requests that have not started, and all later ones. The caller must end the connection in time. */
  readonly mute: () => void
  readonly end: (reason: string, manner: "orderly") => void
}

/** The authentication state of a connection on a SASL listener (sasl-session.ts). */
export interface Login {
  /** Whether the client has not authenticated yet. */
  readonly isPending: boolean
  /** Whether a token exchange is in progress, including one for re-authentication. */
  readonly isExpectingToken: boolean
  /** The maximum frame size until the client has authenticated. */
  readonly frameBytesMax: number
  /** Calls `dispatch` if the frame is a request that may run now. */
  readonly guard: (
    frame: Buffer,
    request: RequestHandles,
    dispatch: () => Effect.Effect<ResponseFrame | Hangup>
  ) => Effect.Effect<ResponseFrame | Hangup>
  readonly handshake: (mechanism: string, apiVersion: number) => Effect.Effect<HandshakeResponse>
  readonly authenticate: (
    token: Uint8Array,
    request: Pick<RequestHandles, "park">
  ) => Effect.Effect<TokenResponse | Hangup>
  /**
   * Called when a fault ends the connection. It returns `logged` if it has logged the fault as a failed authentication.
   */
  readonly onFault: (reason: string) => "logged" | "not logged"
}

export type HandshakeResponse = ResponseOf<typeof SaslHandshake>
export type TokenResponse = ResponseOf<typeof SaslAuthenticate>

export type BeginLogin = (connection: LoginConnection) => Login

export interface LoginConnection extends Pick<ConnectionInfo, "peer" | "listener"> {
  /**
   * Gives the connection its principal. Call it only once. It returns false if the principal has too many connections.
   */
  readonly assume: (principal: string) => boolean
}

export interface ConnectionInfo {
  readonly peer: string
  readonly listener: string
  /** Undefined if the connection is not encrypted. */
  readonly tls: TlsSession | undefined
  /**
   * The client's authenticated principal (core/security/rules/principal.ts). It changes when the client authenticates with
   * SASL.
   */
  principal: string
  /** The client's library. It is set if a request has settled it for the whole connection. */
  client?: Client
}
