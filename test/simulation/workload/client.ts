/**
 * The connection management of a simulated Kafka client, built on core/client. The client has one connection at a time,
 * to the first agent in its list that responds, and moves to the next agent if that connection breaks. Retries are left
 * to the actor.
 *
 * Every actor runs in its own process, on its own host in one of the regions.
 */
import { Effect, Exit, type Layer, Scope, Semaphore } from "effect"
import { type ClientError } from "#core/client/client-error.ts"
import { connect, type Connection } from "#core/client/connection.ts"
import { limits } from "#core/model/limits.ts"
import { type Connector } from "#core/ports/connector.ts"
import { type Network } from "#core/ports/network.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { CLIENT_PORT } from "../cluster/agent.ts"
import { type Process } from "../engine/process.ts"

export interface ClientOptions {
  readonly process: Process
  readonly network: Layer.Layer<Network | Connector>
  /** The host names of the agents, in order of preference. */
  readonly agents: ReadonlyArray<string>
  /** Returns whether a real client would no longer know the agent, because metadata has long omitted it. */
  readonly isForgotten?: (agent: string) => boolean
  readonly requestTimeoutMs: number
  readonly requestTimeoutMaxMs?: number
  /** The library that the client reports on each connection, instead of Meridian's own. */
  readonly software?: RequestInput<typeof ApiVersions> | undefined
}

/** A connection in use. */
export interface Session {
  readonly agent: string
  readonly connection: Connection
}

interface Address {
  readonly host: string
  readonly port: number
}

interface OpenSession extends Session {
  readonly scope: Scope.Closeable
}

export class SimClient {
  readonly process: Process
  readonly network: Layer.Layer<Network | Connector>
  readonly #options: ClientOptions
  readonly #oneAtATime = Semaphore.makeUnsafe(1)
  #session: OpenSession | undefined = undefined
  #agentIndex = 0
  /** The address of the next connection, if it does not go to the next agent in the list. */
  #leader: Address | undefined = undefined

  constructor(options: ClientOptions) {
    this.process = options.process
    this.network = options.network
    this.#options = options
  }

  /** Returns a further client in the same process, which reports this library. */
  fork(software: ClientOptions["software"]): SimClient {
    return new SimClient({ ...this.#options, software })
  }

  /** Returns the current connection, or opens one. After a failure, the new connection goes to the next agent. */
  readonly session: Effect.Effect<Session, ClientError> = Effect.suspend(() => {
    if (this.#session !== undefined) return Effect.succeed<Session>(this.#session)
    return this.#oneAtATime.withPermits(1)(
      Effect.suspend(() => (this.#session === undefined ? this.#open : Effect.succeed<Session>(this.#session)))
    )
  })

  /** Closes the session. The next one goes to `leader` if that is given, and otherwise to the next agent. */
  leave(session: Session, leader?: Address): Effect.Effect<void> {
    return Effect.suspend(() => {
      const open = this.#session
      if (open === undefined || open.connection !== session.connection) return Effect.void
      this.#session = undefined
      this.#leader = leader
      this.#agentIndex++
      return Scope.close(open.scope, Exit.void)
    })
  }

  /** Closes the connection, if there is one. */
  readonly close: Effect.Effect<void> = Effect.suspend(() =>
    this.#session === undefined ? Effect.void : this.leave(this.#session)
  )

  request<A extends Api>(
    session: Session,
    api: A,
    version: number,
    body: RequestInput<A>
  ): Effect.Effect<ResponseOf<A>, ClientError> {
    return Effect.tapError(session.connection.request(api, version, body), () => this.leave(session))
  }

  /** Sends a request that has no response, such as a Produce request with acks=0. */
  send<A extends Api>(
    session: Session,
    api: A,
    version: number,
    body: RequestInput<A>
  ): Effect.Effect<void, ClientError> {
    return Effect.tapError(session.connection.send(api, version, body), () => this.leave(session))
  }

  /** Sends one request on the current connection, which it opens if necessary. */
  ask<A extends Api>(
    api: A,
    version: number,
    body: RequestInput<A>
  ): Effect.Effect<Session & { readonly answer: ResponseOf<A> }, ClientError> {
    return Effect.flatMap(this.session, (session) =>
      Effect.map(this.request(session, api, version, body), (answer) => ({ ...session, answer }))
    )
  }

  #nextAgent(): string {
    const { agents, isForgotten } = this.#options
    const known = agents.filter((agent) => isForgotten?.(agent) !== true)
    const candidates = known.length > 0 ? known : agents
    return candidates[this.#agentIndex % candidates.length]!
  }

  readonly #open: Effect.Effect<Session, ClientError> = Effect.suspend(() => {
    const {
      network,
      process,
      requestTimeoutMs,
      requestTimeoutMaxMs = limits.clientRequestTimeoutMs,
      software
    } = this.#options
    const { host: agent, port } = this.#leader ?? { host: this.#nextAgent(), port: CLIENT_PORT }
    this.#leader = undefined
    const scope = Scope.makeUnsafe()
    return connect({ host: agent, port, clientId: process.name, requestTimeoutMs, requestTimeoutMaxMs }).pipe(
      Effect.provide(network),
      Effect.provideService(Scope.Scope, scope),
      Effect.tap((connection) => (software === undefined ? Effect.void : connection.request(ApiVersions, 3, software))),
      Effect.map((connection): Session => {
        this.#session = { agent, connection, scope }
        return this.#session
      }),
      Effect.tapError(() => {
        this.#agentIndex++
        return Scope.close(scope, Exit.void)
      })
    )
  })
}
