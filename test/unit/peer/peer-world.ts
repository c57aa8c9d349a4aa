/** Two agents for tests: their identities, handlers that the test controls, and a listener on real TCP. */
import { Deferred, Effect, Fiber, Layer, Logger } from "effect"
import * as tcp from "#backends/network/tcp.ts"
import * as tcpConnector from "#backends/network/tcp-connector.ts"
import { limits } from "#core/model/limits.ts"
import { type PeerEntries } from "#core/peer/api/10002-peer-entries.ts"
import { type PeerPing } from "#core/peer/api/10003-peer-ping.ts"
import { PeerSubmit } from "#core/peer/api/10001-peer-submit.ts"
import { connect, type PeerConnection, type PeerConnectOptions } from "#core/peer/peer-connection.ts"
import { type PeerError } from "#core/peer/peer-error.ts"
import { type PeerIdentity } from "#core/peer/peer-identity.ts"
import { listen, type PeerConnectionContext, type PeerHandlers } from "#core/peer/peer-listener.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { unpublishedMetrics } from "../../fakes/stand-in-layers.ts"
import { MemoryNetwork } from "./memory-network.ts"

export const CLUSTER = "test-cluster"

export const identity = (name: string, nodeId: number, sessionDigit = String(nodeId)): PeerIdentity => {
  return { name, session: sessionDigit.repeat(32), nodeId, region: `${name}-region`, zone: `${name}-zone` }
}
export const CLIENT = identity("client", 1)
export const SERVER = identity("server", 2)

type Submit = RequestOf<typeof PeerSubmit>
type SubmitAnswer = ResponseInput<typeof PeerSubmit>

/** A submit request that is waiting for the test to respond. */
export interface Started {
  readonly request: Submit
  readonly from: PeerConnectionContext
  readonly answer: (fields?: Partial<SubmitAnswer>) => void
}

export const ENTRIES_ANSWER: ResponseInput<typeof PeerEntries> = { errorCode: 0, appliedSeq: 7 }
export const PING_ANSWER: ResponseInput<typeof PeerPing> = {
  stalledMs: 0,
  groupsSeq: 0,
  epoch: 3,
  isActing: false,
  tailSeq: 9,
  tailNonce: "0".repeat(32),
  formatLevel: 2
}

/**
 * Submit and group requests wait until the test responds, and all others get a response at once. `order` records the
 * started requests, each as its name and a field such as its seq or epoch.
 */
export class HeldHandlers implements PeerHandlers {
  readonly started: Array<Started> = []
  readonly order: Array<string> = []
  readonly interrupted: Array<number> = []
  readonly entriesSeen: Array<RequestOf<typeof PeerEntries>> = []
  /** The group requests received, by client host, with functions to respond to them or park them. */
  readonly groups = new Map<string, { readonly answer: () => void; readonly park: () => void }>()
  #awaited: { readonly count: number; readonly there: Deferred.Deferred<void> } | undefined

  readonly submit: PeerHandlers["submit"] = (request, from) =>
    Effect.callback<SubmitAnswer>((resume) => {
      const { epoch } = request
      this.order.push(`submit ${epoch}`)
      const answer: Started["answer"] = (fields) =>
        resume(
          Effect.succeed({ errorCode: 0, errorMessage: null, seq: epoch, answer: Buffer.from(`${epoch}`), ...fields })
        )
      this.started.push({ request, from, answer })
      if (this.#awaited !== undefined && this.started.length >= this.#awaited.count) {
        Deferred.doneUnsafe(this.#awaited.there, Effect.void)
      }
      return Effect.sync(() => void this.interrupted.push(epoch))
    })

  readonly entries: PeerHandlers["entries"] = (request) =>
    Effect.sync(() => {
      this.order.push(`entries ${request.tailSeq}`)
      this.entriesSeen.push(request)
      return ENTRIES_ANSWER
    })

  readonly ping: PeerHandlers["ping"] = ({ shard }) =>
    Effect.sync(() => {
      this.order.push(`ping ${shard}`)
      return PING_ANSWER
    })

  readonly block: PeerHandlers["block"] = ({ byteOffset }) =>
    Effect.sync(() => {
      this.order.push(`block ${byteOffset}`)
      return { errorCode: 0, errorMessage: null, bytes: Buffer.alloc(0) }
    })

  readonly writeCheck: PeerHandlers["writeCheck"] = () => Effect.succeed({ isWriting: true })

  /** The response to a report request. If it is undefined, the request hangs. */
  ownReport: Buffer | undefined = Buffer.from("{}")

  readonly report: PeerHandlers["report"] = () =>
    Effect.suspend(() => (this.ownReport === undefined ? Effect.never : Effect.succeed({ report: this.ownReport })))

  readonly group: PeerHandlers["group"] = ({ clientHost, request }, _from, park) =>
    Effect.callback((resume) => {
      const answer = () => resume(Effect.succeed({ errorCode: 0, errorMessage: null, answer: request }))
      this.groups.set(clientHost, { answer, park })
    })

  /** Waits until `count` submits have started in total. */
  untilStarted(count: number): Effect.Effect<void> {
    if (this.started.length >= count) return Effect.void
    const there = Deferred.makeUnsafe<void>()
    this.#awaited = { count, there }
    return Deferred.await(there)
  }
}

export const submitOf = (epoch: number, command: Buffer = Buffer.from("command")) => {
  return { shard: 0, epoch, command }
}

export const listenOnLoopback = (handlers: PeerHandlers, self: PeerIdentity = SERVER, port = 0) =>
  listen({ host: "127.0.0.1", port, self, clusterId: CLUSTER, handlers, connectionsMax: 100 })

export const loopback = Layer.mergeAll(tcp.layer, tcpConnector.layer, unpublishedMetrics, Logger.layer([]))

/** Returns the agent with its peer address, as membership lists it. */
export const agentAt = (self: PeerIdentity, peerPort: number) => {
  return { ...self, peerHost: "127.0.0.1", peerPort }
}

export const TIMEOUT = { timeoutMs: limits.clientRequestTimeoutMs }

export const to = (port: number, options: Partial<PeerConnectOptions> = {}): PeerConnectOptions => {
  return { host: "127.0.0.1", port, self: CLIENT, clusterId: CLUSTER, expected: SERVER, ...options }
}

export const submit = (connection: PeerConnection, epoch: number, timeoutMs: number = TIMEOUT.timeoutMs) =>
  Effect.forkChild(connection.request(PeerSubmit, submitOf(epoch), { timeoutMs }), { startImmediately: true })

export const errorOf = <A>(fiber: Fiber.Fiber<A, PeerError>) => Effect.map(Effect.flip(Fiber.join(fiber)), summary)
export const summary = ({ reason, outcome }: PeerError): string => `${reason} ${outcome}`

/** Connects a client to a listener over a `MemoryNetwork`. */
export const connectedInMemory = (handlers: PeerHandlers, options: Partial<PeerConnectOptions> = {}) =>
  Effect.gen(function* () {
    const network = new MemoryNetwork()
    const port = yield* Effect.provide(listenOnLoopback(handlers), network.layer)
    const connection = yield* Effect.provide(connect(to(port, options)), network.layer)
    return { network, port, connection, pair: network.last }
  })
