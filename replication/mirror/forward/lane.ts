/**
 * The lane for forwarded and held batches (core/produce/write-forwarding.ts). It sorts batches into streams, limits
 * their memory, and wakes them when something that they wait for has changed.
 */
import { Effect, Latch } from "effect"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { seedOf } from "#core/model/rendezvous.ts"
import { type BatchOutcome, DECLINED, ForwardError, keyOf, UNKNOWN_TOPIC } from "#core/produce/produced-batch.ts"
import { type Lane, type PendingBatch } from "#core/produce/lanes.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { type Lease } from "./lease.ts"
import { forwardLimits } from "./limits.ts"
import { behindFailure, notSent } from "./source-errors.ts"
import { Stream, type StreamServices } from "./stream.ts"

export interface ForwardingLaneOptions extends Pick<StreamServices, "state" | "nowMs" | "isForwarded" | "routeOf"> {
  readonly lease: Lease
  readonly bytesMax: number
  readonly onOutcome: (partition: PartitionState, batch: SegmentBatch, outcome: BatchOutcome) => void
}

export class ForwardingLane implements Lane {
  /** The size of the unresolved batches. */
  bytes = 0
  readonly #options: ForwardingLaneOptions
  readonly #streams = new Map<string, Stream>()
  readonly #services: StreamServices
  readonly #notEmpty = Latch.makeUnsafe()
  readonly #changed = Latch.makeUnsafe()

  constructor(options: ForwardingLaneOptions) {
    this.#options = options
    this.#services = {
      ...options,
      acknowledgedAtMs: new BoundedMap(forwardLimits.forwardProducersKnownMax),
      onResolved: (stream, pending, outcome) => {
        if (stream.isEmpty) this.#streams.delete(stream.key)
        this.bytes -= pending.batch.batch.length
        this.#resolve(stream.state, pending, outcome)
      }
    }
  }

  /** Makes the waiting batches check again what they are waiting for. */
  readonly wake = (): void => void this.#changed.openUnsafe()

  /** Must run for as long as the lane is used. */
  get run(): Effect.Effect<never> {
    const advance = (): void => {
      this.#changed.closeUnsafe()
      for (const stream of Array.from(this.#streams.values())) stream.advance()
      if (this.#streams.size === 0) this.#notEmpty.closeUnsafe()
    }
    // A stream can cause a `wake` while it advances, and must not be advanced again from inside that call.
    const changed = Effect.andThen(
      Effect.timeoutOption(this.#changed.await, forwardLimits.forwardCheckMs),
      Effect.yieldNow
    )
    const dropAll = Effect.sync(() => this.#streams.forEach((stream) => stream.drop()))
    return Effect.ensuring(Effect.forever(Effect.map(Effect.andThen(this.#notEmpty.await, changed), advance)), dropAll)
  }

  readonly append: Lane["append"] = (batches) => {
    this.#options.lease.need()
    for (const stream of batches.map((pending) => this.#add(pending))) stream?.advance()
  }

  /** Returns the batch's stream, or undefined if the batch was resolved at once. */
  #add(pending: PendingBatch): Stream | undefined {
    const { state, nowMs, bytesMax } = this.#options
    const { batch } = pending
    const partition = state.topicById(batch.topicId)?.partitions[batch.partition]
    if (partition === undefined) {
      pending.resolve(UNKNOWN_TOPIC)
      return undefined
    }
    const isBehind = pending.isBehindLost(nowMs())
    if (isBehind || this.bytes >= bytesMax) {
      this.#resolve(partition, pending, isBehind ? behindFailure() : notSent(FULL))
      return undefined
    }
    // Without a producer id, the order that must be kept is that of the client's connection.
    const producer = batch.summary.producerId < 0 ? (batch.sender?.peer ?? "") : ""
    const key = producer + keyOf(batch)
    let stream = this.#streams.get(key)
    if (stream === undefined) {
      const number = batch.summary.producerId < 0 ? seedOf(producer) >>> 0 : batch.summary.producerId
      const connection = number % forwardLimits.forwardConnectionsPerBroker
      stream = new Stream(this.#services, { key, state: partition, connection })
      this.#streams.set(key, stream)
    }
    this.bytes += batch.batch.length
    stream.add(pending)
    this.#notEmpty.openUnsafe()
    return stream
  }

  #resolve(partition: PartitionState, pending: PendingBatch, outcome: BatchOutcome): void {
    // After an error about its sequence, a producer starts a new epoch instead of retrying the batch.
    if (outcome instanceof ForwardError && outcome.errorCode !== errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER) {
      pending.markLost()
    }
    if (outcome !== DECLINED) this.#options.onOutcome(partition, pending.batch, outcome)
    pending.resolve(outcome)
  }
}

const FULL = "this agent has too many writes that are waiting for a mirror's source or for a hold to end"
