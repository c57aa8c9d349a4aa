/**
 * Finds the channel to the leader of a source partition.
 *
 * A connection's responses are sent in order, so a batch that waits for a dead source would delay its client's other
 * topics. After a failure, batches are therefore refused at once, until a request in the background has succeeded.
 */
import { Effect, FiberSet, type Scope } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { API_VERSIONS_REQUEST } from "#core/client/connection.ts"
import { leaderIn } from "#core/client/leaders.ts"
import { makeTopicIdReader, type ReadTopicIds } from "#core/client/topic-ids.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import { type ForwardError } from "#core/produce/produced-batch.ts"
import { type Address, addressText } from "#core/client/address-book.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { divergedText, isRecreated, sourceNameOf } from "../mirrored-topic.ts"
import { Channel } from "./channel.ts"
import { forwardLimits } from "./limits.ts"
import { missingPermissionOf, notSent, sourceErrorOf } from "./source-errors.ts"

/** `wait` means that the route is not known yet. The batch must be checked again when `onChange` is called. */
export type Route = Channel | ForwardError | "wait"

interface RouteOptions {
  readonly mirror: string
  readonly source: Cluster
  readonly onChange: () => void
}

interface Broker {
  readonly address: Address
  readonly channels: Array<Channel | undefined>
  readonly readTopicIds: ReadTopicIds
  /** Set from a failed request until a probe succeeds. */
  failure: ForwardError | undefined
  isProbing: boolean
}

/** The routes stop working when the scope closes. Batches in flight then fail with a retriable error. */
export const makeSourceRoutes = (options: RouteOptions): Effect.Effect<SourceRoutes, never, Scope.Scope> =>
  Effect.map(FiberSet.makeRuntime<never, void, never>(), (fork) => new SourceRoutes(options, fork))

export class SourceRoutes {
  readonly #options: RouteOptions
  readonly #fork: (effect: Effect.Effect<void>) => void
  /** The brokers of the current view to which batches have been routed, by address. */
  readonly #brokers = new Map<string, Broker>()
  #isRefreshing = false
  #refreshFailure: ForwardError | undefined

  constructor(options: RouteOptions, fork: (effect: Effect.Effect<void>) => void) {
    this.#options = options
    this.#fork = fork
  }

  /** Batches with the same `connection` number share a connection to each broker. */
  routeOf({ topic, partition }: PartitionState, connection: number): Route {
    const { mirror, source } = this.#options
    const sourceTopic = sourceNameOf(topic)
    const view = source.view()
    const known = view?.topics.get(sourceTopic)
    const leader = view && leaderIn(view, sourceTopic, partition)
    if (known !== undefined && isRecreated(topic, known.topicId)) {
      // After a restart of the topic, it is the view that has the old id.
      this.#refresh()
      return notSent(divergedText(mirror, topic.name))
    }
    if (leader !== undefined) return this.#routeTo(leader, connection)
    source.follow([sourceTopic])
    this.#refresh()
    if (known === undefined) return this.#refreshFailure ?? "wait"
    if (missingPermissionOf(known.errorCode, sourceTopic) !== undefined) {
      return sourceErrorOf({ mirror, sourceTopic }, errorCodes.TOPIC_AUTHORIZATION_FAILED)
    }
    return notSent(`${sourceTopic}/${partition} has no leader at the source of mirror ${mirror}`)
  }

  #routeTo(address: Address, connection: number): Route {
    const key = addressText(address)
    const broker = this.#brokers.get(key) ?? this.#addBroker(key, address)
    const { failure } = broker
    if (failure === undefined) return (broker.channels[connection] ??= this.#openChannel(broker, connection))
    this.#probe(broker)
    return failure
  }

  #addBroker(key: string, address: Address): Broker {
    const readTopicIds = makeTopicIdReader(this.#options.source, address, this.#fork)
    return this.#brokers.getOrInsert(key, { address, channels: [], readTopicIds, failure: undefined, isProbing: false })
  }

  #openChannel(broker: Broker, connection: number): Channel {
    return new Channel({
      ...this.#options,
      broker: broker.address,
      connection,
      readTopicIds: broker.readTopicIds,
      fork: this.#fork,
      onStaleView: () => this.#refresh(),
      onBrokerFailed: (error) => {
        broker.failure = error
        this.#probe(broker)
        this.#options.onChange()
      }
    })
  }

  /** Checks whether the broker works again, and whether its partitions have other leaders. */
  #probe(broker: Broker): void {
    this.#refresh()
    if (broker.isProbing) return
    broker.isProbing = true
    const probe = this.#options.source.request(broker.address, API_VERSIONS_REQUEST)
    const cleared = Effect.map(probe, () => void (broker.failure = undefined))
    this.#runThenPause(Effect.ignore(cleared), () => (broker.isProbing = false))
  }

  #refresh(): void {
    if (this.#isRefreshing) return
    this.#isRefreshing = true
    const { mirror, source, onChange } = this.#options
    const refreshed = Effect.match(source.viewAfter(source.view()?.number ?? 0), {
      onSuccess: ({ brokers }) => {
        this.#refreshFailure = undefined
        const current = new Set(Array.from(brokers.values(), addressText))
        for (const key of this.#brokers.keys()) if (!current.has(key)) this.#brokers.delete(key)
      },
      onFailure: ({ message }) => {
        this.#refreshFailure = notSent(`mirror ${mirror} cannot reach its source: ${message}`)
      }
    })
    this.#runThenPause(Effect.map(refreshed, onChange), () => (this.#isRefreshing = false))
  }

  #runThenPause(work: Effect.Effect<void>, onEnd: () => void): void {
    this.#fork(work.pipe(Effect.andThen(Effect.sleep(forwardLimits.forwardRetryMs)), Effect.map(onEnd)))
  }
}
