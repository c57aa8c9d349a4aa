/**
 * A client's view of a whole Kafka cluster: its brokers, the leader of each partition, and a connection to each broker.
 *
 * The client works with any Kafka cluster, because it negotiates versions with each broker. It sends each request once,
 * so the caller is responsible for retries and ordering. After a request has failed, the caller can compare
 * `View.number` to see whether the leaders have been looked up again.
 *
 * When brokers disappear, the client tries the bootstrap list and the brokers that it has seen in metadata. So if its
 * region fails, it can fail over to a broker that metadata has listed in another region. It switches back once its
 * bootstrap addresses respond again.
 *
 * The request timeout exists to detect a broker that has stopped responding. A large request, such as one for the
 * configs of 500 topics, can take a healthy broker longer than this timeout. So for a large request the client waits up
 * to `clientLargeRequestMs`, and meanwhile probes the broker on another connection, where the normal timeout applies.
 */
import { Clock, Effect, Schema, type Scope, Semaphore } from "effect"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Connector } from "#core/ports/connector.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { type ElementFilters } from "#core/protocol/decoder-compiler.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { type Address, AddressBook, addressText } from "./address-book.ts"
import { ClientError, notSent } from "./client-error.ts"
import { API_VERSIONS_REQUEST, type Connection } from "./connection.ts"
import { type ConnectionTo, makePool } from "./connection-pool.ts"
import { clientLimits } from "./limits.ts"
import { type ClientSecurity } from "./security.ts"
import { firstSuccess } from "./staggered.ts"

/** Why an operation on a cluster failed, after all retries. */
export class ClusterError extends Schema.TaggedError<ClusterError>()("ClusterError", {
  reason: Schema.Literals([
    /** None of the known brokers responds. */
    "Unreachable",
    /** A broker failed the request, but it may succeed later or on another broker. */
    "Unavailable",
    /** A broker returned a damaged or unknown batch. A retry helps unless the stored batch is itself invalid. */
    "InvalidBatch",
    /** A broker rejected the request with a permanent error. */
    "Refused",
    /** The operation did not succeed before its deadline. */
    "GivenUp",
    /** Too many operations are already queued. */
    "Overloaded"
  ]),
  /** `indefinite` means that the operation may have taken effect. */
  outcome: Schema.Literals(["definite", "indefinite"]),
  /** The operation that failed, for example `Produce to orders/3`. */
  operation: Schema.String,
  /** The underlying error. It includes the broker's address or Kafka's name for the error. */
  cause: Schema.Defect(),
  /** The broker's message. It is separate, because callers compare `cause` with Kafka's names. */
  detail: Schema.optional(Schema.String)
}) {
  get isRetryable(): boolean {
    return this.reason === "Unreachable" || this.reason === "Unavailable" || this.reason === "InvalidBatch"
  }
  override get message(): string {
    return `${this.operation}: ${this.reason} (${this.outcome}): ${causeText(this.cause)}`
  }
}

/** Returns a copy of the error with a different outcome or cause. */
export const changedError = (
  { reason, outcome, operation, cause, detail }: ClusterError,
  changes: { readonly outcome?: ClusterError["outcome"]; readonly cause?: string; readonly detail?: string | undefined }
): ClusterError => new ClusterError({ reason, outcome, operation, cause, detail, ...changes })

export interface ClusterOptions {
  /** Must contain at least one address. */
  readonly bootstrap: ReadonlyArray<Address>
  readonly clientId: string
  /** The security settings for all brokers. The default is PLAINTEXT. */
  readonly security?: ClientSecurity | undefined
  /**
   * How long a broker may take to respond before the client tries another. The default is
   * `limits.clientRequestTimeoutMs`.
   */
  readonly requestTimeoutMs?: number
  /** Metadata is refreshed at least this often. The default is `clientMetadataAgeMs`. */
  readonly metadataAgeMs?: number
  /** By default, the client uses whichever broker an address leads to. */
  readonly brokerCheck?: BrokerCheck
}

/** Judges a broker by the first Metadata response of each connection. A rejected broker counts as unreachable. */
export interface BrokerCheck {
  /** Returns the topics that the response must describe. */
  readonly topics: () => ReadonlyArray<string>
  readonly problemOf: (metadata: ResponseOf<typeof Metadata>) => string | undefined
}

/** The contents of the latest metadata response. */
export interface View {
  /** The sequence number of the view. It increases with each metadata response. */
  readonly number: number
  /** Null for brokers before Kafka 0.10.1. */
  readonly clusterId: string | null
  /** The broker that sent the response. */
  readonly from: Address
  readonly brokers: ReadonlyMap<number, Address>
  readonly controller: Address | undefined
  readonly topics: ReadonlyMap<string, TopicView>
}

export interface TopicView {
  readonly errorCode: number
  /** UUID_ZERO if the broker is too old to support topic ids. */
  readonly topicId: Uuid
  /** The leader's node id for each partition, or -1 if the partition currently has no leader. */
  readonly leaders: ReadonlyArray<number>
}

export interface BrokerRequest<A extends Api> {
  readonly api: A
  /** The request body, or a function that builds it for the negotiated version. */
  readonly body: RequestInput<A> | ((version: number) => RequestInput<A>)
  /** The range of versions that the request may use. The client picks the newest one that both sides support. */
  readonly versionMax?: number
  readonly versionMin?: number
  /**
   * Whether the broker may delay its response, as for a long poll. Such a request uses a separate connection, because
   * brokers process the requests of a connection one at a time.
   */
  readonly isHeld?: boolean
  /** Selects one of several connections to the broker, for a caller that needs requests to be processed in parallel. */
  readonly connection?: number
  /**
   * How many topics, partitions or groups the request covers, or `all` if that depends on the cluster. By default the
   * request counts as small.
   */
  readonly items?: number | "all"
  /** Drops elements from the response to a request for `all` items, so that it can be of any length. */
  readonly keeps?: ElementFilters
}

export interface Cluster {
  /** How long a broker may take to respond. */
  readonly requestTimeoutMs: number
  /** Returns the latest view, or undefined before the first metadata response. */
  readonly view: () => View | undefined
  /**
   * Returns a view whose `number` is higher than the given one, and that covers all topics passed to `follow`.
   * Concurrent callers share one metadata request.
   */
  readonly viewAfter: (number: number, topic?: string) => Effect.Effect<View, ClusterError>
  /** Adds these topics to later views. */
  readonly follow: (topics: Iterable<string>) => void
  /** Removes the topic from later views. */
  readonly forget: (topic: string) => void
  /** Sends one request to one broker, without retries. */
  readonly request: <A extends Api>(
    address: Address,
    request: BrokerRequest<A>
  ) => Effect.Effect<ResponseOf<A>, ClientError>
}

/** Creates a cluster client that connects on first use. All its connections close with the scope. */
export const makeCluster = Effect.fnUntraced(function* (
  options: ClusterOptions
): Effect.fn.Return<Cluster, never, Scope.Scope | Connector> {
  const requestTimeoutMs = options.requestTimeoutMs ?? limits.clientRequestTimeoutMs
  const lookUpMs = Math.min(clientLimits.clientAttemptMs, requestTimeoutMs)
  const clock = yield* Clock.Clock
  const connectionTo = yield* makePool({ ...options, requestTimeoutMs, admit: admitBy(options.brokerCheck) })
  const book = new AddressBook({
    bootstrap: options.bootstrap,
    addressesMax: clientLimits.clientAddressesMax,
    failureCacheMs: clientLimits.clientFailureCacheMs
  })
  const topics = new Set<string>()
  const oneAtATime = Semaphore.makeUnsafe(1)
  let view: View | undefined

  const send = makeSender(connectionTo)
  const noting = <A>(address: Address, sending: Effect.Effect<A, ClientError>): Effect.Effect<A, ClientError> =>
    Effect.tapError(sending, ({ isRetryable }) =>
      Effect.sync(() => {
        if (isRetryable) book.failed(address, monotonicMsOf(clock))
      })
    )

  const lookUp = (address: Address): Effect.Effect<View, ClientError> =>
    noting(
      address,
      Effect.flatMap(send(address, metadataOf(topics), lookUpMs), (metadata) => {
        const problem = problemOf(metadata)
        return problem === undefined
          ? Effect.succeed(buildView(metadata, address, (view?.number ?? 0) + 1))
          : Effect.fail(unusable(address, problem))
      })
    ).pipe(Effect.mapError((error) => (view === undefined ? withHint(error, options.security) : error)))
  const newView = Effect.suspend(() =>
    firstSuccess(book.inOrder(monotonicMsOf(clock)).map(lookUp), clientLimits.clientNextBrokerMs)
  ).pipe(
    Effect.mapError(
      (cause) => new ClusterError({ reason: "Unreachable", outcome: "definite", operation: "Metadata", cause })
    ),
    Effect.tap((found) =>
      Effect.sync(() => {
        view = found
        book.worked(found.from)
        book.add(leadersFirst(found))
      })
    )
  )
  const viewAfter: Cluster["viewAfter"] = (number, topic) =>
    Effect.suspend(() => {
      if (topic !== undefined) topics.add(topic)
      const isNew = (known: View | undefined): known is View =>
        known !== undefined && known.number > number && (topic === undefined || known.topics.has(topic))
      if (isNew(view)) return Effect.succeed(view)
      return oneAtATime.withPermits(1)(Effect.suspend(() => (isNew(view) ? Effect.succeed(view) : newView)))
    })
  const refresh = Effect.suspend(() => (view === undefined ? Effect.void : Effect.ignore(viewAfter(view.number))))
  const { metadataAgeMs = clientLimits.clientMetadataAgeMs } = options
  yield* startBackgroundTask({ work: refresh, pauseMs: metadataAgeMs, pausesFirst: true })
  return {
    requestTimeoutMs,
    view: () => view,
    viewAfter,
    follow: (names) => {
      for (const name of names) topics.add(name)
    },
    forget: (topic) => void topics.delete(topic),
    request: (address, call) => noting(address, send(address, call, requestTimeoutMs))
  }
})

const admitBy = (check: BrokerCheck | undefined) =>
  check &&
  Effect.fnUntraced(function* (address: Address, connection: Connection): Effect.fn.Return<void, ClientError> {
    const call = metadataOf(new Set(check.topics()))
    const version = yield* versionOf(address, connection.apiVersions, call)
    const metadata = yield* Effect.mapError(
      connection.request(Metadata, version, call.body),
      // The caller's own request has not been sent.
      ({ reason, peer, operation, cause }) => notSent(reason, peer, operation, cause)
    )
    const problem = problemOf(metadata) ?? check.problemOf(metadata)
    if (problem !== undefined) return yield* unusable(address, problem)
  })

const makeSender = (connectionTo: ConnectionTo) =>
  Effect.fnUntraced(function* <A extends Api>(address: Address, call: BrokerRequest<A>, timeoutMs: number) {
    const { items = 0, isHeld = false } = call
    const isLarge = items === "all" || items > clientLimits.clientSmallRequestItemsMax
    const sharedUse = isLarge ? "large" : "quick"
    const connection = yield* connectionTo(address, call.connection ?? (isHeld ? "held" : sharedUse))
    const version = yield* versionOf(address, connection.apiVersions, call)
    const body = typeof call.body === "function" ? call.body(version) : call.body
    if (!isLarge) return yield* connection.request(call.api, version, body, { timeoutMs })
    const keeps = items === "all" ? (call.keeps ?? {}) : undefined
    const response = connection.request(call.api, version, body, {
      timeoutMs: clientLimits.clientLargeRequestMs,
      keeps
    })
    const first = yield* Effect.raceFirst(response, untilSilent(connectionTo, address, timeoutMs))
    if (!(first instanceof ClientError)) return first
    // Later requests must not wait behind a response that will not come.
    connection.close(first.message)
    const { reason, peer } = first
    return yield* new ClientError({ reason, outcome: "indefinite", peer, operation: call.api.name, cause: first })
  })

const isSilence = ({ reason }: ClientError): boolean => reason === "TimedOut" || reason === "Unreachable"

/** Probes a broker repeatedly until a probe times out or cannot connect, and returns that probe's error. */
const untilSilent = Effect.fnUntraced(function* (connectionTo: ConnectionTo, address: Address, timeoutMs: number) {
  const { api, body } = API_VERSIONS_REQUEST
  const probe = Effect.gen(function* () {
    const connection = yield* connectionTo(address)
    yield* connection.request(api, yield* versionOf(address, connection.apiVersions, { api }), body, { timeoutMs })
  })
  for (;;) {
    yield* Effect.sleep(clientLimits.clientProbeMs)
    const result = yield* Effect.result(probe)
    if (result._tag === "Failure" && isSilence(result.failure)) return result.failure
  }
})

/** Picks the newest version that both sides support. */
const versionOf = (
  address: Address,
  apiVersions: Connection["apiVersions"],
  call: Pick<BrokerRequest<Api>, "api" | "versionMin" | "versionMax">
): Effect.Effect<number, ClientError> => {
  const { api, versionMin = api.versionMin, versionMax = api.versionMax } = call
  const theirs = apiVersions.get(api.key)
  const version = Math.min(theirs?.max ?? -1, versionMax)
  if (theirs !== undefined && version >= Math.max(theirs.min, versionMin)) return Effect.succeed(version)
  const cause =
    theirs === undefined
      ? missingApiText(api)
      : `the broker supports versions ${theirs.min} to ${theirs.max} of ${api.name}, and the client supports ${versionMin} to ${versionMax}`
  return Effect.fail(notSent("UnsupportedVersion", addressText(address), api.name, cause))
}

/** Every broker serves Metadata to its clients. */
const missingApiText = ({ key, name }: Api): string =>
  key === Metadata.key
    ? "this port does not serve Kafka clients, and may be a KRaft controller's port or an agent's peer port: use the address of a broker's client listener"
    : `the broker does not support ${name}`

export const metadataOf = (topics: ReadonlySet<string>) => ({
  api: Metadata,
  items: topics.size,
  body: { topics: Array.from(topics, (name) => ({ name })), allowAutoTopicCreation: false }
})

/**
 * Returns why a metadata response is unusable. From v13 on, a broker may tell the client to go back to its bootstrap
 * list. This client needs no special handling for that, because it always starts from the bootstrap list.
 */
const problemOf = ({ errorCode, brokers }: ResponseOf<typeof Metadata>): string | undefined => {
  if (errorCode !== errorCodes.NONE) return errorName(errorCode)
  return brokers.length === 0 ? "the response lists no brokers" : undefined
}

const unusable = (address: Address, cause: string): ClientError =>
  notSent("Unreachable", addressText(address), "Metadata", cause)

/**
 * Adds a hint to a connection error. A broker that requires TLS or SASL returns no helpful error to a client that lacks
 * them: it closes the connection or sends TLS bytes.
 */
const withHint = (error: ClientError, security: ClientSecurity = { protocol: "PLAINTEXT" }): ClientError => {
  const { reason, outcome, peer, operation } = error
  if (security.protocol !== "PLAINTEXT" && security.protocol !== "SSL") return error
  if (reason !== "Closed" && reason !== "Malformed") return error
  const wanted = security.protocol === "SSL" ? "SASL (SASL_SSL)" : "TLS or SASL (SSL, SASL_SSL, SASL_PLAINTEXT)"
  const cause = `${String(error.cause)}; does this port require ${wanted}?`
  return new ClientError({ reason, outcome, peer, operation, cause })
}

const buildView = (metadata: ResponseOf<typeof Metadata>, from: Address, number: number): View => {
  const brokers = new Map(metadata.brokers.map(({ nodeId, host, port }) => [nodeId, { host, port }]))
  return {
    number,
    clusterId: metadata.clusterId,
    from,
    brokers,
    controller: brokers.get(metadata.controllerId),
    topics: new Map(
      metadata.topics.map(({ name, topicId, errorCode, partitions }) => {
        const leaders = Array<number>(partitions.length).fill(-1)
        for (const { partitionIndex, leaderId } of partitions) leaders[partitionIndex] = leaderId
        return [name ?? "", { errorCode, topicId, leaders }]
      })
    )
  }
}

/**
 * Returns the brokers with partition leaders first, because brokers that lead no partition may be in a distant region.
 */
const leadersFirst = ({ brokers, topics }: View): ReadonlyArray<Address> => {
  const leading = new Set([...topics.values()].flatMap(({ leaders }) => leaders))
  const all = [...brokers]
  return [...all.filter(([id]) => leading.has(id)), ...all.filter(([id]) => !leading.has(id))].map(([, at]) => at)
}
