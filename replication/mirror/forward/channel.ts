/**
 * One connection to a broker of the source, on which the batches of many producers share pipelined Produce requests.
 *
 * The channel has no queue of batches. It takes them from their streams at the moment at which it writes a request, so
 * a batch that has waited for a slow broker is checked against the holds and the lease once more. It never resends.
 * Where the source supports it, requests identify topics by id, so that a recreated topic rejects the batches.
 * The mirror would never copy them. Otherwise the ids are checked after the response (core/client/topic-ids.ts).
 */
import { Cause, Effect, Exit } from "effect"
import { type ClientError } from "#core/client/client-error.ts"
import { type Cluster } from "#core/client/cluster.ts"
import { buildProduceRequest, indexResults, type OutgoingBatch } from "#core/client/produce-request.ts"
import { type ReadTopicIds } from "#core/client/topic-ids.ts"
import { type Address } from "#core/client/address-book.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type ForwardError } from "#core/produce/produced-batch.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes, isRetriable } from "#core/protocol/error-codes.ts"
import { type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { placeText } from "../mirrored-topic.ts"
import { forwardLimits } from "./limits.ts"
import { notSent, sourceErrorOf, unconfirmed } from "./source-errors.ts"

/** The source has the batch. `baseOffset` is the source's offset, or -1 for a duplicate whose offset it has forgotten. */
export interface SourceAck {
  readonly baseOffset: number
  readonly appendTimeMs: number
}

export type SourceResponse = SourceAck | ForwardError

export interface Outgoing {
  readonly records: Buffer
  /** Called exactly once. */
  readonly onResponse: (response: SourceResponse) => void
}

/** A stream of batches for one partition, as a channel sees it. */
export interface Sender {
  /** The topic's name at the source. */
  readonly topic: string
  readonly partition: number
  /** Returns the next batch, or undefined if none may be sent on this channel now. */
  readonly take: (channel: Channel) => Outgoing | undefined
}

export interface ChannelOptions {
  readonly mirror: string
  readonly source: Cluster
  readonly broker: Address
  readonly connection: number
  readonly readTopicIds: ReadTopicIds
  readonly fork: (effect: Effect.Effect<void>) => void
  /** Called if the broker did not respond. */
  readonly onBrokerFailed: (error: ForwardError) => void
  /** Called if a response suggests that a leader has changed. */
  readonly onStaleView: () => void
}

/** The batches of one request, by `placeText`. */
type Taken = Map<string, Outgoing & Required<OutgoingBatch>>

export class Channel {
  readonly #options: ChannelOptions
  /** The senders that have offered a batch, in the order in which they are served. */
  readonly #ready = new Set<Sender>()
  #requestsInFlight = 0
  /** True while a request is waiting for the connection, and has not taken its batches yet. */
  #isStarting = false

  constructor(options: ChannelOptions) {
    this.#options = options
  }

  offer(sender: Sender): void {
    this.#ready.add(sender)
    this.#start()
  }

  #start(): void {
    if (this.#isStarting || this.#ready.size === 0) return
    if (this.#requestsInFlight >= forwardLimits.forwardRequestsInFlight) return
    this.#isStarting = true
    this.#requestsInFlight += 1
    const { source, broker, connection, fork } = this.#options
    let taken: Taken | undefined
    const body = (): RequestInput<typeof Produce> => {
      taken = this.#take()
      this.#isStarting = false
      this.#start()
      return buildProduceRequest(taken.values(), forwardLimits.forwardReplicationMs)
    }
    const request = source.request(broker, { api: Produce, connection, body })
    // Batches that arrive in the same turn of the event loop share the request.
    const sent = Effect.tap(Effect.andThen(Effect.yieldNow, request), (response) =>
      this.#failRecreated(taken!, response)
    )
    fork(Effect.ignore(Effect.onExit(sent, (exit) => Effect.sync(() => this.#finish(taken, exit)))))
  }

  /** Takes one batch for each partition, because a Produce request cannot have more. */
  #take(): Taken {
    const taken: Taken = new Map()
    let bytes = 0
    // A sender that has another batch offers it during `take`, and so moves to the end of the set.
    for (const sender of Array.from(this.#ready)) {
      const key = placeText(sender)
      if (taken.has(key)) continue
      this.#ready.delete(sender)
      const outgoing = sender.take(this)
      if (outgoing === undefined) continue
      // The sender has just checked its route, which compares this id with the mirror topic's.
      const topicId = this.#options.source.view()?.topics.get(sender.topic)?.topicId ?? UUID_ZERO
      taken.set(key, { ...outgoing, topicId, topic: sender.topic, partition: sender.partition })
      bytes += outgoing.records.length
      if (bytes >= forwardLimits.forwardRequestBytes) break
    }
    return taken
  }

  /** Fails the batches that a recreated topic may have accepted, and removes them from `taken`. */
  #failRecreated(taken: Taken, { responses }: ResponseOf<typeof Produce>): Effect.Effect<void, ClientError> {
    const { mirror, readTopicIds, onStaleView } = this.#options
    // A response that identifies topics by id has no names.
    const names = new Set(responses.filter((each) => each.partitionResponses.some(isStored)).map(({ name }) => name))
    const unchecked = [...taken].filter(([, { topic, topicId }]) => names.has(topic) && topicId !== UUID_ZERO)
    if (unchecked.length === 0) return Effect.void
    return Effect.map(readTopicIds([...names]), (ids) => {
      for (const [key, { topic, topicId, onResponse }] of unchecked) {
        if (ids.get(topic) === topicId) continue
        taken.delete(key)
        onStaleView()
        onResponse(unconfirmed(`the source of mirror ${mirror} has deleted or recreated ${topic}`))
      }
    })
  }

  #finish(taken: Taken | undefined, exit: Exit.Exit<ResponseOf<typeof Produce>, ClientError>): void {
    const { mirror, onBrokerFailed } = this.#options
    this.#requestsInFlight -= 1
    if (taken === undefined) {
      this.#isStarting = false
      this.#ready.clear()
    }
    if (Exit.isSuccess(exit)) this.#deliver(taken!, exit.value)
    const why = Exit.isSuccess(exit) ? "the response omits the partition" : failureTextOf(exit.cause)
    const message = `mirror ${mirror} cannot write to its source: ${why}`
    if (Exit.isFailure(exit)) onBrokerFailed(notSent(message))
    for (const { onResponse } of taken?.values() ?? []) onResponse(unconfirmed(message))
    this.#start()
  }

  /** Removes the batches that the response covers from `taken`. */
  #deliver(taken: Taken, response: ResponseOf<typeof Produce>): void {
    const { mirror, onStaleView } = this.#options
    const resultOf = indexResults(response)
    for (const [key, batch] of taken) {
      const result = resultOf(batch)
      if (result === undefined) continue
      taken.delete(key)
      const { errorCode, errorMessage, baseOffset, logAppendTimeMs } = result
      if (isRetriable(errorCode)) onStaleView()
      if (errorCode === errorCodes.NONE) batch.onResponse({ baseOffset, appendTimeMs: logAppendTimeMs })
      else if (errorCode === errorCodes.DUPLICATE_SEQUENCE_NUMBER) batch.onResponse(OLD_DUPLICATE)
      else batch.onResponse(sourceErrorOf({ mirror, sourceTopic: batch.topic }, errorCode, errorMessage))
    }
  }
}

const OLD_DUPLICATE: SourceAck = { baseOffset: -1, appendTimeMs: -1 }

const isStored = ({ errorCode }: { readonly errorCode: number }): boolean =>
  errorCode === errorCodes.NONE || errorCode === errorCodes.DUPLICATE_SEQUENCE_NUMBER

const failureTextOf = (cause: Cause.Cause<ClientError>): string =>
  Cause.hasInterruptsOnly(cause) ? "the connection is being replaced" : causeText(Cause.squash(cause))
