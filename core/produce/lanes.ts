/**
 * Keeps each partition's batches in order while they travel through different lanes [pure].
 *
 * A lane is one way to make batches durable and commit them, such as segments in one bucket set. Each lane commits its
 * own batches in order, and knows nothing of the others, so a slow or failed lane delays no other lane.
 *
 * Invariant: all unresolved batches of a partition that have entered a lane are in the same lane. A batch for another
 * lane is held until those batches are resolved, and every later batch of the partition is held behind it. Held
 * batches count against the budget of the request that brought them.
 *
 * A lane may resolve batches as `declined`, if it does so in order and also declines all later batches that it has.
 * The router then chooses their lane again, and holds them in the order in which they arrived.
 *
 * `DEFERRED` declines a batch without that promise, because a rollback's hold can end between two batches of a lane.
 * The later batches of an idempotent producer are then out of sequence, and are routed again too. A batch without a
 * sequence can be overtaken. It gets a retriable error, so that it is never reordered without its producer's knowledge.
 */
import { type CommitLogError } from "#core/log/commit-log.ts"
import { assert } from "#core/model/assert.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type QuorumNotReached } from "#core/ports/segment-store.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { type ForwardError } from "./forward-error.ts"
import { type BatchCommitResult } from "#core/log/features/segments/format.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"

export type BatchFailure = QuorumNotReached | CommitLogError | ForwardError
export type BatchOutcome = BatchCommitResult | BatchFailure

export const DECLINED: BatchCommitResult = { result: "declined", baseOffset: -1, appendTimeMs: -1 }
export const DEFERRED: BatchCommitResult = { ...DECLINED }
export const UNKNOWN_TOPIC: BatchCommitResult = { ...DECLINED, result: "unknownTopic" }
const OVERTAKEN: BatchCommitResult = { ...DECLINED, result: "held" }

/** Called once, with an outcome for each batch. */
export type OnResolved = (outcomes: ReadonlyArray<BatchOutcome>) => void

export interface Lane {
  /** Adds the batches, in order and synchronously. It retains pooled batches until it has copied them. */
  readonly append: (batches: ReadonlyArray<SegmentBatch>, onResolved: OnResolved) => void
}

/** The batches of one `append` call, which may be spread over several lanes or segments. */
export class PendingAppend {
  readonly #outcomes: Array<BatchOutcome> = []
  readonly #onResolved: OnResolved
  #unresolved: number

  constructor(batchCount: number, onResolved: OnResolved) {
    assert(batchCount > 0, "an append must contain batches")
    this.#unresolved = batchCount
    this.#onResolved = onResolved
  }

  resolve(index: number, outcome: BatchOutcome): void {
    this.#outcomes[index] = outcome
    if (--this.#unresolved === 0) this.#onResolved(this.#outcomes)
  }
}

/** A batch without an outcome. `index` is its index in its `append` call. */
export interface Waiting {
  readonly pending: PendingAppend
  readonly index: number
  readonly batch: SegmentBatch
}

interface Routed extends Waiting {
  readonly lane: Lane
  readonly flight: Flight
  /** The number of batches that reached the router before this one. */
  readonly arrival: number
  readonly isDeferred?: boolean
}

/** The unresolved batches of one partition. */
interface Flight {
  readonly key: string
  /** The lane that the partition is in, and the number of its batches there. */
  lane: Lane
  inLane: number
  /** The batches that the lane has declined and those that have not entered a lane yet, sorted by arrival. */
  held: Array<Routed>
  /** The arrival of the last batch without a sequence that was accepted. */
  acceptedArrival: number
}

export class LaneRouter implements Lane {
  readonly #laneOf: (batch: SegmentBatch) => Lane
  readonly #flights = new Map<string, Flight>()
  #arrivals = 0

  /** `laneOf` is called when a batch arrives, and again if a lane declines it. */
  constructor(laneOf: (batch: SegmentBatch) => Lane) {
    this.#laneOf = laneOf
  }

  readonly append: Lane["append"] = (batches, onResolved) => {
    const pending = new PendingAppend(batches.length, onResolved)
    const entering: Array<Routed> = []
    for (const [index, batch] of batches.entries()) {
      const lane = this.#laneOf(batch)
      const flight = this.#flightOf(batch, lane)
      const routed = { pending, index, batch, lane, flight, arrival: this.#arrivals++ }
      if (flight.lane === lane && flight.held.length === 0) {
        flight.inLane++
        entering.push(routed)
      } else {
        bufferPool.retain(batch.batch)
        flight.held.push(routed)
      }
    }
    this.#enter(entering)
  }

  /** Drops the held batches when the agent stops. Their clients retry on other agents. */
  close(): void {
    for (const { held } of this.#flights.values()) held.splice(0).forEach(release)
  }

  #flightOf(batch: SegmentBatch, lane: Lane): Flight {
    const key = partitionKeyOf(batch)
    let flight = this.#flights.get(key)
    if (flight === undefined) this.#flights.set(key, (flight = { key, lane, inLane: 0, held: [], acceptedArrival: -1 }))
    return flight
  }

  #enter(entering: ReadonlyArray<Routed>): void {
    for (const [lane, routed] of Map.groupBy(entering, (each) => each.lane)) {
      const batches = routed.map(({ batch }) => batch)
      lane.append(batches, (outcomes) => this.#resolve(routed, outcomes))
    }
  }

  /** Held batches enter their lanes before any caller learns an outcome, so that no new batch can overtake them. */
  #resolve(resolved: ReadonlyArray<Routed>, outcomes: ReadonlyArray<BatchOutcome>): void {
    const isFinal = resolved.map((routed, at) => this.#noteOutcome(routed, outcomes[at]!))
    const emptied = resolved.flatMap(({ flight }) => (--flight.inLane === 0 ? flight : []))
    const overtaken = emptied.flatMap(takeOvertaken)
    const entering = emptied.flatMap((flight) => this.#changeLane(flight))
    if (entering.length > 0) this.#enter(entering)
    entering.forEach(release)
    overtaken.forEach(release)
    for (const { pending, index } of overtaken) pending.resolve(index, OVERTAKEN)
    for (const [at, { pending, index }] of resolved.entries()) if (isFinal[at]) pending.resolve(index, outcomes[at]!)
  }

  /** Returns whether the outcome is final. Otherwise the batch is held again. */
  #noteOutcome(routed: Routed, outcome: BatchOutcome): boolean {
    const { flight, arrival } = routed
    const result = "result" in outcome ? outcome.result : undefined
    if (result === "declined" || (result === "outOfOrderSequence" && isBehindDeferred(routed))) {
      this.#holdAgain({ ...routed, isDeferred: outcome === DEFERRED })
      return false
    }
    if (result === "accepted" && producerOf(routed) < 0)
      flight.acceptedArrival = Math.max(flight.acceptedArrival, arrival)
    return true
  }

  /** A lane reports a whole append at once, so an append that also waits for another partition can be reported last. */
  #holdAgain(routed: Routed): void {
    const { flight, batch, arrival } = routed
    bufferPool.retain(batch.batch)
    const at = flight.held.findLastIndex((other) => other.arrival < arrival) + 1
    flight.held.splice(at, 0, { ...routed, lane: this.#laneOf(batch) })
  }

  /** Moves a partition whose lane is empty to the lane of its first held batch. Returns the batches that may enter. */
  #changeLane(flight: Flight): ReadonlyArray<Routed> {
    const { held } = flight
    if (held.length === 0) {
      this.#flights.delete(flight.key)
      return held
    }
    flight.lane = held[0]!.lane
    const end = held.findIndex(({ lane }) => lane !== flight.lane)
    flight.inLane = end < 0 ? held.length : end
    return held.splice(0, flight.inLane)
  }
}

const producerOf = ({ batch }: Routed): number => batch.summary.producerId

const isBehindDeferred = (routed: Routed): boolean =>
  routed.flight.held.some(
    (other) => other.isDeferred && other.arrival < routed.arrival && producerOf(other) === producerOf(routed)
  )

const isOvertaken = (routed: Routed): boolean =>
  routed.isDeferred === true && producerOf(routed) < 0 && routed.arrival < routed.flight.acceptedArrival

const takeOvertaken = (flight: Flight): ReadonlyArray<Routed> => {
  const overtaken = flight.held.filter(isOvertaken)
  if (overtaken.length > 0) flight.held = flight.held.filter((routed) => !isOvertaken(routed))
  return overtaken
}

const release = ({ batch }: Routed): void => bufferPool.release(batch.batch)
