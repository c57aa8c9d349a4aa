/**
 * The lane router, which owns every batch from its append until its final outcome [pure].
 *
 * A lane is one way to make batches durable and commit them, such as segments in one bucket set. Each lane commits its
 * own batches in order, and knows nothing of the others, so a slow or failed lane delays no other lane. The router keeps
 * what all lanes need: the order of each producer, the references to pooled buffers, and the lost batches. It executes
 * the column `later` of outcome-rules.ts.
 *
 * Invariant: all unresolved batches of one producer for one partition that have entered a lane are in the same lane. A
 * batch for another lane is held until those batches are resolved, and every later one is held behind it. Held batches
 * count against the budget of the request that brought them. Different producers have no order among each other, so
 * they can write to a partition through different lanes without waiting for each other.
 *
 * A lane may resolve batches as `declined`, if it does so in order and also declines all later batches that it has.
 * The router then chooses their lane again, and holds them in the order in which they arrived. An idempotent batch that
 * was waiting when its producer lost an earlier one fails instead, because it would precede the retry of that batch.
 *
 * A *deferred* batch is routed again too, but without that promise: the sequencer has refused it because of a rollback's
 * hold, which can end between two batches of a lane. The later batches of an idempotent producer are then out of
 * sequence, and are routed again as well. A batch without a sequence can be overtaken. It gets a retriable error, so
 * that it is never reordered without its producer's knowledge.
 */
import { type BatchCommitResult } from "#core/log/features/segments/format.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { assert } from "#core/model/assert.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { ruleOf } from "./outcome-rules.ts"
import {
  type BatchOutcome,
  behindLost,
  type ClientBatch,
  DECLINED,
  type ProducedBatch,
  senderOf
} from "./produced-batch.ts"
import { LostBatches, SequenceGaps } from "./retries/lost-batches.ts"

export interface Lane {
  /** Adds the batches, in order and synchronously. The lane must resolve each of them once. */
  readonly append: (batches: ReadonlyArray<PendingBatch>) => void
  /** If true, the router defers a batch that the sequencer refuses as `held`, and therefore keeps its bytes. */
  readonly defersHeld?: boolean
}

/** A batch as a lane sees it. Its bytes are valid until the lane calls `noteCopied` or resolves it. */
export interface PendingBatch {
  readonly batch: ClientBatch
  /** Returns whether the batch must be refused. A lane checks this when it fixes the batch's place in its order. */
  isBehindLost(nowMs: number): boolean
  /** Records that the batch will not be committed, so that its producer's later batches wait for its retry. */
  markLost(): void
  /** Lets the router release the bytes early. The lane must not decline the batch afterwards. */
  noteCopied(): void
  resolve(outcome: BatchOutcome): void
  /** Resolves the batch with the sequencer's result, or with a retriable error if that result would mislead the client. */
  resolveDecided(result: BatchCommitResult): void
  /** Sets the function that is called when all batches of the same call of `Lane.append` are resolved. */
  onAllResolved(listener: () => void): void
}

/** Fails batches that their producers will send again. */
export const refuse = (batches: ReadonlyArray<PendingBatch>, failure: BatchOutcome): void => {
  for (const pending of batches) pending.markLost()
  for (const pending of batches) pending.resolve(failure)
}

/** Passes batches to `route`, at once or later, or resolves them itself. It keeps the order of each partition. */
export type Gate = <B extends PendingBatch>(
  batches: ReadonlyArray<B>,
  route: (batches: ReadonlyArray<B>) => void
) => void

interface RouterOptions {
  readonly state: LogState
  readonly nowMs: () => number
  readonly gate: Gate
  /** Called when a batch has passed the gate, and again if it is declined or deferred. */
  readonly laneOf: (batch: ClientBatch) => Lane
}

/** What the router shares with its batches. */
interface RouterState extends RouterOptions {
  readonly lost: LostBatches
  /** The appends that have batches without a final outcome. */
  readonly appends: Set<Append>
  /** The number of batches that have reached the router. */
  arrivals: number
}

/** One call of `LaneRouter.append`. Its batches may be spread over several lanes. */
interface Append {
  readonly batches: Array<Routed>
  readonly onResolved: (outcomes: ReadonlyArray<BatchOutcome>) => void
  unresolved: number
}

/** One call of `Lane.append`. The outcomes of its batches take effect together. */
interface LaneAppend {
  readonly onResolved: () => void
  listener: (() => void) | undefined
  unresolved: number
}

/** The unresolved batches of one producer for one partition. */
interface Flight {
  readonly key: string
  /** The lane that the flight is in, and the number of its batches there. */
  lane: Lane
  inLane: number
  /** The batches that the lane has declined and those that have not entered a lane yet, sorted by arrival. */
  held: Array<Routed>
  /** The arrival of the last batch without a sequence that was accepted. */
  acceptedArrival: number
  /** The number of batches that had reached the router when the flight last lost one. */
  arrivalsAtLoss: number
}

const OVERTAKEN: BatchCommitResult = { ...DECLINED, result: "held" }

export class LaneRouter {
  readonly #shared: RouterState
  readonly #flights = new Map<string, Flight>()
  readonly #gaps = new SequenceGaps()

  constructor(options: RouterOptions) {
    this.#shared = { ...options, lost: new LostBatches(), appends: new Set(), arrivals: 0 }
  }

  /** Adds the batches, in order and synchronously. The caller may release their pooled buffers at once. */
  readonly append = (batches: ReadonlyArray<ClientBatch>, onResolved: Append["onResolved"]): void => {
    assert(batches.length > 0, "an append must contain batches")
    const append: Append = { batches: [], onResolved, unresolved: batches.length }
    for (const batch of batches) append.batches.push(new Routed(this.#shared, append, batch))
    this.#shared.appends.add(append)
    this.#shared.gate(append.batches, this.#route)
  }

  /** Works like `PendingBatch.markLost`, for a batch that the agent has refused with a retriable error. */
  readonly markLost = (batch: ProducedBatch): void => this.#shared.lost.add(batch, this.#shared.nowMs())

  /** Drops all batches, after the lanes have stopped. Their clients retry on other agents. */
  close(): void {
    for (const flight of this.#flights.values()) flight.held = []
    for (const { batches } of this.#shared.appends) for (const routed of batches) routed.release()
  }

  readonly #route = (batches: ReadonlyArray<Routed>): void => {
    const entering: Array<Routed> = []
    for (const routed of batches) {
      const lane = (routed.lane = this.#shared.laneOf(routed.batch))
      const flight = (routed.flight = this.#flightOf(routed.batch, lane))
      if (flight.lane === lane && flight.held.length === 0) {
        flight.inLane++
        entering.push(routed)
      } else {
        flight.held.push(routed)
      }
    }
    this.#enter(entering)
  }

  #flightOf(batch: ClientBatch, lane: Lane): Flight {
    const key = `${partitionKeyOf(batch)}/${senderOf(batch)}`
    let flight = this.#flights.get(key)
    if (flight === undefined) {
      flight = { key, lane, inLane: 0, held: [], acceptedArrival: -1, arrivalsAtLoss: 0 }
      this.#flights.set(key, flight)
    }
    return flight
  }

  #enter(entering: ReadonlyArray<Routed>): void {
    for (const [lane, batches] of Map.groupBy(entering, (routed) => routed.lane)) {
      const laneAppend = { onResolved: () => this.#resolve(batches), listener: undefined, unresolved: batches.length }
      for (const routed of batches) routed.laneAppend = laneAppend
      lane.append(batches)
    }
  }

  /** Held batches enter their lanes before any caller learns an outcome, so that no new batch can overtake them. */
  #resolve(resolved: ReadonlyArray<Routed>): void {
    const final = resolved.filter((routed) => this.#noteOutcome(routed))
    const emptied = resolved.flatMap(({ flight }) => (--flight.inLane === 0 ? flight : []))
    const overtaken = emptied.flatMap(takeOvertaken)
    const entering = emptied.flatMap((flight) => this.#changeLane(flight))
    if (entering.length > 0) this.#enter(entering)
    for (const routed of overtaken) routed.finish(OVERTAKEN)
    for (const routed of final) routed.finish(routed.outcome)
  }

  /** Returns whether the lane's outcome is final. Otherwise the batch is held again. */
  #noteOutcome(routed: Routed): boolean {
    const { flight, arrival, outcome } = routed
    const { kind, later } = ruleOf(outcome)
    // Any other temporary refusal must reach the producer, because the batch would return to the same lane at once.
    routed.isDeferred = later === "defer" && routed.lane.defersHeld === true
    if (routed.isDeferred || later === "reroute" || (later === "share-gap" && isBehindDeferred(routed))) {
      this.#holdAgain(routed)
      return false
    }
    if (later === "share-gap" && this.#gaps.excuses(routed.batch, this.#shared.state)) {
      this.#shared.lost.impliedAcks.noteFailure(routed.batch)
      routed.outcome = behindLost()
    }
    if (kind === "appended" && producerOf(routed) < 0)
      flight.acceptedArrival = Math.max(flight.acceptedArrival, arrival)
    return true
  }

  /** An append that also waits for another partition can take effect after a later one, so the order is restored here. */
  #holdAgain(routed: Routed): void {
    const { flight, batch, arrival } = routed
    routed.lane = this.#shared.laneOf(batch)
    const at = flight.held.findLastIndex((other) => other.arrival < arrival) + 1
    flight.held.splice(at, 0, routed)
  }

  /** Moves a flight whose lane is empty to the lane of its first held batch. Returns the batches that may enter. */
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

/** The one object that the router allocates for each batch. */
class Routed implements PendingBatch {
  readonly batch: ClientBatch
  /** The number of batches that reached the router before this one. */
  readonly arrival: number
  /** These two are set once the batch has passed the gate. */
  lane!: Lane
  flight!: Flight
  laneAppend: LaneAppend | undefined
  /** The outcome in the batch's last lane. */
  outcome!: BatchOutcome
  isDeferred = false
  readonly #router: RouterState
  readonly #append: Append
  #isRetained = true

  constructor(router: RouterState, append: Append, batch: ClientBatch) {
    bufferPool.retain(batch.batch)
    this.batch = batch
    this.arrival = router.arrivals++
    this.#router = router
    this.#append = append
  }

  isBehindLost(nowMs: number): boolean {
    return this.#router.lost.isBehindLost(this.batch, this.#router.state, nowMs)
  }

  markLost(): void {
    this.#router.lost.add(this.batch, this.#router.nowMs())
    if (this.laneAppend !== undefined) this.flight.arrivalsAtLoss = this.#router.arrivals
  }

  noteCopied(): void {
    if (this.lane.defersHeld !== true) this.release()
  }

  resolve(outcome: BatchOutcome): void {
    const { laneAppend } = this
    if (laneAppend === undefined) return this.finish(outcome)
    this.outcome = outcome
    // After a defect, a lane fails all batches of a segment, including those that it has resolved.
    if (--laneAppend.unresolved !== 0) return
    laneAppend.listener?.()
    laneAppend.onResolved()
  }

  resolveDecided(decided: BatchCommitResult): void {
    const { lost, state, nowMs } = this.#router
    const outcome = lost.impliedAcks.screen(this.batch, decided, state)
    switch (ruleOf(outcome).later) {
      case "await-retry":
        this.markLost()
        break
      case "defer":
        // The router itself retries a deferred batch, so the batches that are waiting behind it need not fail.
        if (this.lane.defersHeld === true) lost.add(this.batch, nowMs())
        else this.markLost()
        break
      case "reroute":
        // In its next lane, the batch would precede the retry of the lost one.
        if (!this.#followsLoss()) break
        lost.add(this.batch, nowMs())
        return this.resolve(behindLost())
      case "share-gap":
        // A transactional batch that was already submitted behind a lost one gets a retriable error instead.
        if (this.batch.summary.transaction === undefined) break
        if (this.isBehindLost(nowMs()) || this.#followsLoss()) return this.resolve(behindLost())
        break
      // `screen` has noted a batch with `withhold`, and the lane has marked one with `fail` as lost.
      case "withhold":
      case "fail":
      case "proceed":
    }
    this.resolve(outcome)
  }

  /** Unlike `isBehindLost`, this also detects a loss whose retry has arrived before this batch's result. */
  #followsLoss(): boolean {
    return producerOf(this) >= 0 && this.arrival < this.flight.arrivalsAtLoss
  }

  onAllResolved(listener: () => void): void {
    this.laneAppend!.listener = listener
  }

  finish(outcome: BatchOutcome): void {
    const append = this.#append
    this.release()
    this.outcome = outcome
    if (--append.unresolved > 0) return
    this.#router.appends.delete(append)
    append.onResolved(append.batches.map(outcomeOf))
  }

  release(): void {
    if (this.#isRetained) bufferPool.release(this.batch.batch)
    this.#isRetained = false
  }
}

const outcomeOf = ({ outcome }: Routed): BatchOutcome => outcome
const producerOf = ({ batch }: Routed): number => batch.summary.producerId

const isBehindDeferred = (routed: Routed): boolean =>
  routed.flight.held.some(
    (other) => other.isDeferred && other.arrival < routed.arrival && producerOf(other) === producerOf(routed)
  )

const isOvertaken = (routed: Routed): boolean =>
  routed.isDeferred && producerOf(routed) < 0 && routed.arrival < routed.flight.acceptedArrival

const takeOvertaken = (flight: Flight): ReadonlyArray<Routed> => {
  const overtaken = flight.held.filter(isOvertaken)
  if (overtaken.length > 0) flight.held = flight.held.filter((routed) => !isOvertaken(routed))
  return overtaken
}
