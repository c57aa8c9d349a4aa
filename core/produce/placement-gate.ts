/**
 * Delays batches until a log barrier has confirmed their topic's placement, if the log state may lack a pin. An agent
 * that has not applied the pin would write the records to all regions, and no later refusal could take them back.
 *
 * - An operator may create a topic, pin it, and then start its producers. An agent that knows any record of the topic
 *   has also applied every earlier change, so only empty topics need the barrier.
 * - An operator may delete a topic, and create a pinned one of the same name. That takes longer than the lease on the
 *   log state (core/log/state-lease.ts), so only an agent without a lease needs the barrier.
 *
 * The batches wait here and not in the request's handler, because a client with acks=0 may disconnect meanwhile, which
 * cancels its handler. They count against the budget of their requests.
 *
 * Invariants:
 * - Such a batch enters a lane only after a barrier that started after the batch arrived. If its topic has records,
 *   a new lease is enough.
 * - The batches of a topic keep their order, and delay no other topic.
 * - One barrier runs at a time, however many batches are waiting.
 */
import { Effect } from "effect"
import { type CommitLog, unavailable } from "#core/log/commit-log.ts"
import { type TopicState } from "#core/log/state/topic-state.ts"
import { pinnedRegionOf } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Gate, type PendingBatch, refuse } from "./lanes.ts"
import { type IsForwarded } from "./write-forwarding.ts"

interface Parts {
  readonly log: Pick<CommitLog["Service"], "state" | "lease">
  readonly isForwarded: IsForwarded
  readonly fork: (effect: Effect.Effect<void>) => void
}

interface Target {
  /** Undefined for a deleted topic. */
  readonly name: string | undefined
  readonly region: string | undefined
}

/** The batches of one topic from one `append` call. */
interface Delayed {
  readonly batches: ReadonlyArray<PendingBatch>
  readonly route: () => void
  readonly topicId: Uuid
  /** The topic's name, and the region to which it was pinned, when the batches were admitted. */
  readonly admitted: Target
  /** Undefined until the barrier has ended. */
  isConfirmed: boolean | undefined
}

export class PlacementGate {
  readonly #parts: Parts
  readonly #queues = new Map<Uuid, Array<Delayed>>()
  /** The topics that are known to have had a record, so that their partitions are searched only once. */
  readonly #written = new WeakSet<TopicState>()
  /** The batches that wait for the running barrier, followed by those that wait for the next one. */
  readonly #unconfirmed: Array<Delayed> = []
  #isConfirming = false

  constructor(parts: Parts) {
    this.#parts = parts
  }

  readonly admit: Gate = (batches, route) => {
    if (this.#parts.log.lease.isValid() && !batches.some(this.#isDelayed)) return route(batches)
    for (const [topicId, own] of Map.groupBy(batches, ({ batch }) => batch.topicId)) {
      this.#enqueue(topicId, own, () => route(own))
    }
    if (this.#isConfirming) return
    this.#isConfirming = true
    this.#parts.fork(this.#confirmAll)
  }

  readonly #isDelayed = ({ batch: { topicId } }: PendingBatch): boolean =>
    this.#queues.has(topicId) || this.#isFirstWrite(topicId)

  #isPlacementKnown(topicId: Uuid): boolean {
    return this.#parts.log.lease.isValid() && !this.#isFirstWrite(topicId)
  }

  #isFirstWrite(topicId: Uuid): boolean {
    const topic = this.#parts.log.state.topicById(topicId)
    if (topic === undefined || this.#written.has(topic)) return false
    // A forwarded batch is stored only when the mirror copies it back, and that write takes the barrier.
    if (topic.partitions.every(({ highWatermark }) => highWatermark === 0)) return !this.#parts.isForwarded(topic)
    this.#written.add(topic)
    return false
  }

  #enqueue(topicId: Uuid, batches: ReadonlyArray<PendingBatch>, route: () => void): void {
    const delayed: Delayed = { batches, route, topicId, admitted: this.#targetOf(topicId), isConfirmed: undefined }
    this.#queues.getOrInsert(topicId, []).push(delayed)
    if (this.#isPlacementKnown(topicId)) this.#settle(delayed, true)
    else this.#unconfirmed.push(delayed)
  }

  readonly #confirmAll = Effect.gen({ self: this }, function* () {
    while (this.#unconfirmed.length > 0) {
      const count = this.#unconfirmed.length
      const isConfirmed = yield* Effect.isSuccess(this.#parts.log.lease.renew)
      for (const [index, each] of this.#unconfirmed.splice(0).entries()) {
        if (this.#isPlacementKnown(each.topicId)) this.#settle(each, true)
        // A failure also refuses the later batches, so that none of them waits for two timeouts.
        else if (index < count || !isConfirmed) this.#settle(each, isConfirmed)
        else this.#unconfirmed.push(each)
      }
    }
    this.#isConfirming = false
  })

  #settle(delayed: Delayed, isConfirmed: boolean): void {
    delayed.isConfirmed = isConfirmed
    const { topicId } = delayed
    const queue = this.#queues.get(topicId) ?? []
    while (queue[0]?.isConfirmed !== undefined) {
      const first = queue.shift()!
      if (queue.length === 0) this.#queues.delete(topicId)
      const problem = this.#problemOf(first)
      if (problem === undefined) first.route()
      else refuse(first.batches, unavailable("definite", problem))
    }
  }

  #problemOf({ topicId, admitted, isConfirmed }: Delayed): string | undefined {
    const { name, region = admitted.region } = this.#targetOf(topicId)
    if (!isConfirmed) return "the topic's placement could not be confirmed"
    if (name !== admitted.name) return "the topic has just been deleted"
    return region === admitted.region ? undefined : `the topic has just been pinned to ${region}`
  }

  #targetOf(topicId: Uuid): Target {
    const { state } = this.#parts.log
    const stored = state.storedTopicById(topicId)
    return { name: state.topicById(topicId)?.name, region: stored && pinnedRegionOf(stored.configs) }
  }
}
