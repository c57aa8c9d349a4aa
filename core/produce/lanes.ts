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
 */
import { type CommitLogError } from "#core/log/commit-log.ts"
import { type BatchCommitResult } from "#core/log/format/command.ts"
import { partitionKeyOf } from "#core/log/format/rewrite.ts"
import { assert } from "#core/model/assert.ts"
import { bufferPool } from "#core/model/buffer-pool.ts"
import { type QuorumNotReached } from "#core/ports/segment-store.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { type ForwardError } from "./forward-error.ts"

export type BatchFailure = QuorumNotReached | CommitLogError | ForwardError
export type BatchOutcome = BatchCommitResult | BatchFailure

export const DECLINED: BatchCommitResult = { result: "declined", baseOffset: -1, appendTimeMs: -1 }

/** Called once, with an outcome for each batch. */
export type OnResolved = (outcomes: ReadonlyArray<BatchOutcome>) => void

export interface Lane {
  /** Adds the batches, in order and synchronously. It retains leased batches until it has copied them. */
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
}

/** The unresolved batches of one partition. */
interface Flight {
  readonly key: string
  /** The lane that the partition is in, and the number of its batches there. */
  lane: Lane
  inLane: number
  /** The batches that the lane has declined and those that have not entered a lane yet, sorted by arrival. */
  readonly held: Array<Routed>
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
    if (flight === undefined) this.#flights.set(key, (flight = { key, lane, inLane: 0, held: [] }))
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
    for (const [at, routed] of resolved.entries()) if (isDeclined(outcomes[at]!)) this.#holdAgain(routed)
    const entering = resolved.flatMap(({ flight }) => (--flight.inLane === 0 ? this.#changeLane(flight) : []))
    if (entering.length > 0) this.#enter(entering)
    entering.forEach(release)
    for (const [at, { pending, index }] of resolved.entries())
      if (!isDeclined(outcomes[at]!)) pending.resolve(index, outcomes[at]!)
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

const isDeclined = (outcome: BatchOutcome): boolean => "result" in outcome && outcome.result === "declined"

const release = ({ batch }: Routed): void => bufferPool.release(batch.batch)
