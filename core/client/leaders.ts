/**
 * Sends requests to partition leaders or the controller, and retries until they succeed or time out.
 *
 * Use this only for requests that are safe to repeat. The producer has its own retry rules.
 */
import { Effect } from "effect"
import { pauseAfter } from "#core/model/backoff.ts"
import { errorCodes, errorName, isRetriable } from "#core/protocol/error-codes.ts"
import { type Api, type ResponseOf } from "#core/protocol/schema.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type Address } from "./address-book.ts"
import { ClientError } from "./client-error.ts"
import { type BrokerRequest, changedError, type Cluster, ClusterError, type View } from "./cluster.ts"
import { clientLimits } from "./limits.ts"

export const retryPause = (failures: number): number =>
  pauseAfter(failures, { firstMs: clientLimits.clientRetryMs, maxMs: clientLimits.clientRetryMsMax })

/** Returns the partition's leader, or undefined if it currently has none. */
export const leaderIn = (view: View, topic: string, partition: number): Address | undefined =>
  view.brokers.get(view.topics.get(topic)?.leaders[partition] ?? -1)

/**
 * Explains why `leaderIn` found no leader. The topic's own error takes precedence, because retrying does not help if
 * access is denied.
 */
export const noLeader = (view: View, topic: string, operation: string): ClusterError =>
  refusalOf(view.topics.get(topic)?.errorCode ?? errorCodes.NONE, operation) ??
  unavailable(operation, "the partition has no leader")

/** Converts a Kafka error code to a ClusterError. Returns undefined for NONE. */
export const refusalOf = (code: number, operation: string): ClusterError | undefined =>
  code === errorCodes.NONE
    ? undefined
    : new ClusterError({
        reason: isRetriable(code) ? "Unavailable" : "Refused",
        outcome: "definite",
        operation,
        cause: errorName(code)
      })

/** Fails with the ClusterError for a Kafka error code, unless the code is NONE. */
export const checkErrorCode = (code: number, operation: string): Effect.Effect<void, ClusterError> =>
  refusalOf(code, operation) ?? Effect.void

/** The result for one item of a request. */
export interface ItemOutcome {
  readonly errorCode: number
  readonly errorMessage?: string | null
}

/** Works like `refusalOf`, and adds the broker's message. */
export const refusalIn = (outcome: ItemOutcome | undefined, operation: string): ClusterError | undefined => {
  if (outcome === undefined) return unavailable(operation, "the response has no result")
  const refusal = refusalOf(outcome.errorCode, operation)
  return refusal && changedError(refusal, { detail: outcome.errorMessage || undefined })
}

/** Fails with the first error code of the results, unless all are NONE. */
export const checkErrorCodes = (all: Iterable<ItemOutcome>, operation: string): Effect.Effect<void, ClusterError> =>
  Effect.forEach(all, ({ errorCode }) => checkErrorCode(errorCode, operation), { discard: true })

export const checkOutcome = (outcome: ItemOutcome | undefined, operation: string): Effect.Effect<void, ClusterError> =>
  refusalIn(outcome, operation) ?? Effect.void

export const unavailable = (operation: string, cause: unknown): ClusterError =>
  new ClusterError({ reason: "Unavailable", outcome: "definite", operation, cause })

/**
 * Converts a connection's error. Permanent errors, such as an unsupported version or a bug in our request, become
 * `Refused`.
 */
export const toClusterError = (operation: string, error: ClientError): ClusterError =>
  new ClusterError({
    reason: error.isRetryable ? "Unavailable" : "Refused",
    outcome: error.outcome,
    operation,
    cause: error
  })

/** Whether the cluster supports none of our versions of the API. */
export const isUnsupported = ({ cause }: ClusterError): boolean =>
  cause instanceof ClientError && cause.reason === "UnsupportedVersion"

/** Sends a request that any broker can serve, and fails if one of the response's `outcomesOf` is an error. */
export const atAnyBroker = <A extends Api>(
  cluster: Cluster,
  request: BrokerRequest<A>,
  timeoutMs: number,
  outcomesOf: (response: ResponseOf<A>) => ReadonlyArray<ItemOutcome | undefined> = () => []
): Effect.Effect<ResponseOf<A>, ClusterError> => {
  const operation = request.api.name
  const check = (response: ResponseOf<A>) =>
    Effect.forEach(outcomesOf(response), (each) => checkOutcome(each, operation))
  return retrying(cluster, { operation, timeoutMs }, ({ from }) => Effect.tap(cluster.request(from, request), check))
}

/** Sends a request to each leader for its partitions, concurrently. `name` is the API's name. */
export const atLeaders = <Place extends { readonly topic: string; readonly partition: number }, A>(
  cluster: Cluster,
  request: { readonly places: ReadonlyArray<Place>; readonly name: string; readonly timeoutMs: number },
  send: (leader: Address, some: ReadonlyArray<Place>) => Effect.Effect<ReadonlyArray<A>, ClusterError | ClientError>
): Effect.Effect<ReadonlyArray<A>, ClusterError> =>
  Effect.suspend(() => {
    const { places, name, timeoutMs } = request
    const [first] = places
    if (first === undefined) return Effect.succeed([])
    const operation = places.length === 1 ? `${name} of ${first.topic}/${first.partition}` : name
    cluster.follow(places.map(({ topic }) => topic))
    // Wait for one topic that the current view lacks. All topics were passed to `follow` together, so a view that
    // contains this topic also contains the others.
    const { topic } = places.find((place) => cluster.view()?.topics.has(place.topic) !== true) ?? first
    return retrying(cluster, { operation, timeoutMs, topic }, (view) => {
      const byLeader = Map.groupBy(places, (place) => leaderIn(view, place.topic, place.partition))
      const [homeless] = byLeader.get(undefined) ?? []
      if (homeless !== undefined) return Effect.fail(noLeader(view, homeless.topic, operation))
      const sending = Effect.forEach(byLeader, ([leader, some]) => send(leader!, some), { concurrency: "unbounded" })
      return Effect.map(sending, (results) => results.flat())
    })
  })

/**
 * Retries `attempt` until it succeeds or times out. Each retry gets newer cluster metadata (a newer `View`) than the
 * failed attempt had. A `ClientError` is converted with `toClusterError`.
 */
export const retrying = Effect.fnUntraced(function* <A>(
  cluster: Cluster,
  options: { readonly operation: string; readonly timeoutMs: number; readonly topic?: string },
  attempt: (view: View) => Effect.Effect<A, ClusterError | ClientError>
): Effect.fn.Return<A, ClusterError> {
  const deadlineMs = (yield* monotonicMs) + options.timeoutMs
  let staleNumber = 0
  for (let failures = 1; ; failures++) {
    const found = yield* Effect.result(cluster.viewAfter(staleNumber, options.topic))
    const result = found._tag === "Failure" ? found : yield* Effect.result(attempt(found.success))
    if (result._tag === "Success") return result.success
    const failure =
      result.failure._tag === "ClientError" ? toClusterError(options.operation, result.failure) : result.failure
    if (!failure.isRetryable) return yield* failure
    const pauseMs = retryPause(failures)
    if ((yield* monotonicMs) + pauseMs >= deadlineMs) {
      const { operation } = options
      return yield* new ClusterError({ reason: "GivenUp", outcome: failure.outcome, operation, cause: failure })
    }
    staleNumber = cluster.view()?.number ?? 0
    yield* Effect.sleep(pauseMs)
  }
})
