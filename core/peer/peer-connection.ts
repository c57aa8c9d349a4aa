/**
 * The client side of a connection between agents.
 *
 * Invariants: requests are sent in call order, and responses arrive in the same order. The connection becomes usable
 * only after the other side has proved to be the expected agent. At most `limits.peerRequestsInFlight` requests are
 * outstanding, and further requests wait in a limited queue. On a connection for group requests (the `groups` class),
 * responses arrive in any order, and many more requests may be outstanding.
 *
 * A timeout fails only the request that timed out, and its late response is dropped. The connection is closed only if
 * it is stuck: no response of any kind arrived before the timeout, and all earlier requests have timed out too. Block
 * requests have short timeouts, so a connection of the `blocks` class is closed only after a longer silence. Otherwise
 * an agent that was waiting for a slow bucket would look dead.
 */
import { Effect, Exit, Scope } from "effect"
import { type Connection, type ConnectOptions, connect as connectClient } from "#core/client/connection.ts"
import { limits } from "#core/model/limits.ts"
import { ConnectError, type Connector, type TlsSettings } from "#core/ports/connector.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { PeerHello } from "./api/10000-peer-hello.ts"
import { PeerProof } from "./api/10009-peer-proof.ts"
import { peerLimits } from "./limits.ts"
import { peerApis } from "./peer-session.ts"
import { type PeerError, peerErrorOf, refusal } from "./peer-error.ts"
import { identityOf, type PeerIdentity } from "./peer-identity.ts"
import {
  missingCredentialOf,
  NO_PEER_SECURITY,
  NOT_AUTHENTICATED,
  type PeerSecurity,
  isStranger
} from "./peer-security.ts"
import { newChallenge, NO_COMMON_SECRET, computeProof, provenSecret, type Transcript } from "./secret-proof.ts"
import { type ClientError } from "#core/client/client-error.ts"

export interface PeerConnectOptions {
  readonly host: string
  readonly port: number
  readonly self: PeerIdentity
  readonly clusterId: string
  readonly security?: PeerSecurity | undefined
  /** The process that is expected at the other end. If this is undefined, any agent of the cluster is accepted. */
  readonly expected?: Pick<PeerIdentity, "name" | "session"> | undefined
  /** The kind of traffic that the connection carries. It defaults to `log`. */
  readonly traffic?: TrafficClass
}

/** The kind of traffic that a connection carries. */
export type TrafficClass = "log" | "blocks" | "groups" | "puts"

export interface PeerRequestOptions {
  /**
   * The timeout includes the wait before the request is sent. It is capped at limits.clientRequestTimeoutMs, or at
   * peerLimits.groupWaitMaxMs on the `groups` class.
   */
  readonly timeoutMs: number
}

export interface PeerConnection {
  readonly peer: PeerIdentity
  /**
   * Describes the credential that either end is missing, if any. If proof of membership were required, the connection
   * would have been refused for this reason.
   */
  readonly lack: string | undefined
  /** Sends a request. The caller owns the byte fields of the response. */
  readonly request: <A extends Api>(
    api: A,
    body: RequestInput<A>,
    options: PeerRequestOptions
  ) => Effect.Effect<ResponseOf<A>, PeerError>
  /** Like `request`, but sends synchronously, for callers that must preserve an order. */
  readonly send: <A extends Api>(api: A, body: RequestInput<A>, options: PeerRequestOptions) => PendingPeerRequest<A>
  /**
   * Calls the listener once with the reason for closing, immediately if the connection is already closed. Returns a
   * function that removes the listener.
   */
  readonly onClosed: (listener: (error: PeerError) => void) => () => void
  readonly closed: boolean
  /** Closes the connection before its scope ends. Outstanding requests fail. */
  readonly close: (why: string) => void
}

export interface PendingPeerRequest<A extends Api> {
  /** The response, which may be awaited only once. */
  readonly response: Effect.Effect<ResponseOf<A>, PeerError>
  /** The caller must call this if it will not await the response. */
  readonly abandon: () => void
}

const BOUNDS = {
  requestsInFlight: limits.peerRequestsInFlight,
  requestsQueued: limits.peerRequestsQueued,
  requestBytesMax: limits.peerFrameBytesMax,
  responseBytesMax: limits.peerFrameBytesMax
}

const TRAFFIC_CLASSES = {
  log: { bounds: BOUNDS },
  blocks: { bounds: BOUNDS, silentMs: peerLimits.peerBlockSilentMs },
  puts: { bounds: { ...BOUNDS, responseOrder: "any" } },
  groups: {
    bounds: { ...BOUNDS, requestsInFlight: peerLimits.peerGroupRequestsInFlight, responseOrder: "any" },
    requestTimeoutMaxMs: peerLimits.groupWaitMaxMs
  }
} as const satisfies Record<TrafficClass, Partial<ConnectOptions>>

/**
 * Connects within peerLimits.peerConnectMs, and verifies the other agent's identity. The connection closes with the
 * scope.
 */
export const connect = Effect.fn("PeerConnection.connect")(function* (
  options: PeerConnectOptions
): Effect.fn.Return<PeerConnection, PeerError, Scope.Scope | Connector> {
  const { host, port, expected } = options
  const address = `${host}:${port}`
  const peer = expected === undefined ? address : `${expected.name} (${address})`
  if (port === 0) return yield* refusal(peer, "Unreachable", "it has no peer port")
  // Use a child scope, so that a failed attempt leaves nothing open in the caller's scope.
  const scope = yield* Scope.fork(yield* Effect.scope)
  return yield* tryEachChannel(options, peer).pipe(
    Scope.provide(scope),
    Effect.timeoutOrElse({
      duration: peerLimits.peerConnectMs,
      orElse: () => Effect.fail(refusal(peer, "TimedOut", `no connection within ${peerLimits.peerConnectMs} ms`))
    }),
    Effect.onExit((exit) => (Exit.isSuccess(exit) ? Effect.void : Scope.close(scope, exit)))
  )
})

const dial = ({ host, port, self, traffic = "log" }: PeerConnectOptions, peer: string, tls?: TlsSettings) =>
  connectClient({
    host,
    port,
    clientId: self.name,
    security: tls && { protocol: "SSL", tls },
    requestTimeoutMs: peerLimits.peerConnectMs,
    ...TRAFFIC_CLASSES[traffic],
    onTimeout: "close-if-stuck"
  }).pipe(whileConnecting(peer))

/** Returns the TLS settings to try, in order. */
const channelsOf = ({ mode, tls, databaseSecret }: PeerSecurity): ReadonlyArray<TlsSettings> => {
  // The host name is not verified, because most agents are reached at addresses that are in no certificate. Instead,
  // the certificate must match the setting `security.peers.tls.names`.
  const certificate = tls === undefined ? [] : [{ ...tls.identity(), verify: "chain" } as const]
  if (tls !== undefined && mode === "require") return certificate
  return databaseSecret === undefined ? certificate : [...certificate, { sharedKey: databaseSecret() }]
}

const tryEachChannel = Effect.fnUntraced(function* (options: PeerConnectOptions, peer: string) {
  const channels = channelsOf(options.security ?? NO_PEER_SECURITY)
  let tlsProblem: string | undefined
  for (const tls of channels.slice(0, -1)) {
    const scope = yield* Scope.fork(yield* Effect.scope)
    const opened = yield* Effect.result(Scope.provide(openAndGreet(options, peer, tls, tlsProblem), scope))
    if (opened._tag === "Success") return opened.success
    const { reason, cause } = opened.failure
    if (reason !== "Denied" && reason !== "Closed") return yield* opened.failure
    yield* Scope.close(scope, Exit.void)
    const why = String(cause instanceof ConnectError ? cause.cause : cause).split(": ", 1)[0]
    tlsProblem = `TLS from ${options.self.name} to ${peer} fails (${why}): compare their security.peers.tls`
  }
  return yield* openAndGreet(options, peer, channels.at(-1), tlsProblem)
})

/** `tlsProblem` is the reason why an earlier attempt with certificates failed. */
const openAndGreet = Effect.fnUntraced(function* (
  options: PeerConnectOptions,
  peer: string,
  tls: TlsSettings | undefined,
  tlsProblem: string | undefined
) {
  const { self, clusterId, expected, security = NO_PEER_SECURITY } = options
  const connection = yield* dial(options, peer, tls)
  if (!connection.apiVersions.has(PeerHello.key)) {
    return yield* refusal(peer, "Foreign", "no agent listens there, or that is not the agent's peer port")
  }
  const versions = versionsOf(connection)
  const version = versions.get(PeerHello.key)
  if (version === undefined) return yield* refusal(peer, "Malformed", "it supports no common version of PeerHello")
  const challenge = security.secrets === undefined ? null : newChallenge()
  const response = yield* connection
    .request(PeerHello, version, { clusterId, ...identityOf(self), secret: null, challenge })
    .pipe(whileConnecting(peer))
  if (response.errorCode === errorCodes.INCONSISTENT_CLUSTER_ID) {
    return yield* refusal(peer, "Foreign", response.errorMessage)
  }
  if (response.errorCode === errorCodes.CLUSTER_AUTHORIZATION_FAILED) {
    return yield* refusal(peer, "Denied", tlsProblem ?? response.errorMessage)
  }
  if (response.errorCode !== errorCodes.NONE) return yield* refusal(peer, "Malformed", response.errorMessage)
  // The session identifies the process. The names differ if the address comes from a pinned lease.
  if (expected !== undefined && response.session !== expected.session) {
    const [theirs, wanted] = [response, expected].map(({ name, session }) => `${name}, session ${session}`)
    return yield* refusal(peer, "Foreign", `another agent is listening there: found ${theirs}, expected ${wanted}`)
  }
  let lack = tlsProblem ?? missingCredentialOf(security, { ...response, tls: connection.tls })
  if (isStranger(security, connection.tls) || (lack !== undefined && security.mode === "require"))
    return yield* refusal(peer, "Denied", lack ?? NOT_AUTHENTICATED)
  if (challenge !== null && response.challenge !== null) {
    const server = { ...response, challenge: response.challenge }
    const transcript = { clusterId, client: { ...self, challenge }, server }
    const verdict = yield* exchangeProofs(connection, security.secrets!(), transcript).pipe(whileConnecting(peer))
    if (verdict !== "proven") {
      lack = `${[self.name, response.name].toSorted().join(" and ")}: ${NO_COMMON_SECRET}`
      if (verdict === "refused" || security.mode === "require") return yield* refusal(peer, "Denied", lack)
    }
  }
  const greeted = { peer: identityOf(response), lack: lack ?? response.lack ?? undefined }
  return makePeerConnection(connection, { peer, versions }, greeted)
})

const exchangeProofs = Effect.fnUntraced(function* (
  connection: Connection,
  secrets: ReadonlyArray<string>,
  transcript: Transcript
) {
  const proofs = secrets.map((secret) => ({ proof: computeProof(secret, "client", transcript) }))
  const { errorCode, proof } = yield* connection.request(PeerProof, 0, { proofs })
  if (errorCode !== errorCodes.NONE) return "refused"
  return proof !== null && provenSecret(secrets, "server", transcript, [proof]) !== undefined ? "proven" : "unproven"
})

const makePeerConnection = (
  connection: Connection,
  { peer, versions }: { peer: string; versions: ReadonlyMap<number, number> },
  greeted: Pick<PeerConnection, "peer" | "lack">
): PeerConnection => {
  const send: PeerConnection["send"] = (api, body, { timeoutMs }) => {
    const version = versions.get(api.key)
    if (version === undefined) {
      const unknown = refusal(peer, "Malformed", "the agents have no common version of this API", api.name)
      return { response: Effect.fail(unknown), abandon: () => {} }
    }
    const { response, abandon } = connection.enqueue(api, version, body, { timeoutMs })
    return { response: Effect.mapError(response, (error) => peerErrorOf(error, peer)), abandon }
  }
  return {
    ...greeted,
    send,
    request: (api, body, options) => Effect.suspend(() => send(api, body, options).response),
    onClosed: (listener) => connection.onFault((fault) => listener(peerErrorOf(fault, peer))),
    get closed() {
      return connection.fault() !== undefined
    },
    close: connection.close
  }
}

/** Errors while connecting are definite, because no request has been sent yet. */
const whileConnecting = (peer: string) =>
  Effect.mapError((error: ClientError) => refusal(peer, peerErrorOf(error, peer).reason, error.cause))

/** Returns the newest version of each API that both agents support, by API key. */
const versionsOf = ({ apiVersions }: Connection): ReadonlyMap<number, number> =>
  new Map(
    peerApis.flatMap(({ key, versionMin, versionMax }) => {
      const theirs = apiVersions.get(key)
      const version = Math.min(theirs?.max ?? -1, versionMax)
      return theirs !== undefined && version >= Math.max(theirs.min, versionMin) ? [[key, version] as const] : []
    })
  )
