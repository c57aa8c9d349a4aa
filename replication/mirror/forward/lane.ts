/**
 * The lane for forwarded and held batches (core/produce/write-forwarding.ts). It sorts batches into streams, limits
 * their memory, and wakes them when something that they wait for has changed.
 */
import { Effect, Latch } from "effect"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { seedOf } from "#core/model/rendezvous.ts"
import {
  type BatchOutcome,
  DECLINED,
  type Lane,
  PendingAppend,
  UNKNOWN_TOPIC,
  type Waiting
} from "#core/produce/lanes.ts"
import { type LostBatches } from "#core/produce/retries/lost-batches.ts"
import { keyOf } from "#core/produce/produced-batch.ts"
import { ForwardError } from "#core/produce/forward-error.ts"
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

export class ForwardingLane {
  /** The size of the unresolved batches. */
  bytes = 0
  readonly #options: ForwardingLaneOptions
  readonly #streams = new Map<string, Stream>()
  readonly #acknowledgedAtMs = new BoundedMap<string, number>(forwardLimits.forwardProducersKnownMax)
  /** For each unresolved `append` call, the function that releases its buffers. */
  readonly #releases = new Set<() => void>()
  readonly #notEmpty = Latch.makeUnsafe()
  readonly #changed = Latch.makeUnsafe()

  constructor(options: ForwardingLaneOptions) {
    this.#options = options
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
    const dropAll = Effect.sync(() => {
      for (const stream of this.#streams.values()) stream.drop()
      for (const release of this.#releases) release()
    })
    return Effect.ensuring(Effect.forever(Effect.map(Effect.andThen(this.#notEmpty.await, changed), advance)), dropAll)
  }

  entranceFor(lost: LostBatches): Lane {
    const services: StreamServices = {
      ...this.#options,
      acknowledgedAtMs: this.#acknowledgedAtMs,
      onResolved: (stream, write, outcome) => {
        if (stream.isEmpty) this.#streams.delete(stream.key)
        this.bytes -= write.batch.batch.length
        this.#resolve(lost, stream.state, write, outcome)
      }
    }
    return {
      append: (batches, onResolved) => {
        // The router may write a declined batch elsewhere, so the bytes are kept until it has all outcomes.
        const release = bufferPool.hold(batches.map(({ batch }) => batch))
        this.#releases.add(release)
        const pending = new PendingAppend(batches.length, (outcomes) => {
          onResolved(outcomes)
          this.#releases.delete(release)
          release()
        })
        this.#options.lease.need()
        const streams = batches.map((batch, index) => this.#add(services, lost, { pending, index, batch }))
        for (const stream of streams) stream?.advance()
      }
    }
  }

  /** Returns the batch's stream, or undefined if the batch was resolved at once. */
  #add(services: StreamServices, lost: LostBatches, write: Waiting): Stream | undefined {
    const { state, nowMs, bytesMax } = this.#options
    const { batch } = write
    const partition = state.topicById(batch.topicId)?.partitions[batch.partition]
    if (partition === undefined) {
      write.pending.resolve(write.index, UNKNOWN_TOPIC)
      return undefined
    }
    const isBehind = lost.isBehindLost(batch, state, nowMs())
    if (isBehind || this.bytes >= bytesMax) {
      this.#resolve(lost, partition, write, isBehind ? behindFailure() : notSent(FULL))
      return undefined
    }
    // Without a producer id, the order that must be kept is that of the client's connection.
    const producer = batch.summary.producerId < 0 ? (batch.sender?.peer ?? "") : ""
    const key = producer + keyOf(batch)
    let stream = this.#streams.get(key)
    if (stream === undefined) {
      const number = batch.summary.producerId < 0 ? seedOf(producer) >>> 0 : batch.summary.producerId
      const connection = number % forwardLimits.forwardConnectionsPerBroker
      stream = new Stream(services, { key, state: partition, connection })
      this.#streams.set(key, stream)
    }
    this.bytes += batch.batch.length
    stream.add(write)
    this.#notEmpty.openUnsafe()
    return stream
  }

  #resolve(lost: LostBatches, partition: PartitionState, write: Waiting, outcome: BatchOutcome): void {
    // After an error about its sequence, a producer starts a new epoch instead of retrying the batch.
    if (outcome instanceof ForwardError && outcome.errorCode !== errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER) {
      lost.add(write.batch, this.#options.nowMs())
    }
    if (outcome !== DECLINED) this.#options.onOutcome(partition, write.batch, outcome)
    write.pending.resolve(write.index, outcome)
  }
}

const FULL = "this agent has too many writes that are waiting for a mirror's source or for a hold to end"
