/**
 * Decides when an agent tries to acquire records, and which of its waiting fetches does. Only speed and fairness depend
 * on this file, because the sequencer decides who gets a record.
 *
 * - An idle fetch waits here, and costs no commit. New records wake only as many fetches as they can serve, oldest first.
 * - The sequencer's region would win every race. So while records are scarce, regions take turns: an agent yields for
 *   a moment to the first region in `SharePartition.turns`. A region that lets its turn pass loses its place, and gets a
 *   new one at its next attempt.
 */
import { Effect, type Latch } from "effect"
import { type ShareGroupConfig, shareGroupConfigOf } from "#core/config/share-config.ts"
import { offsetCountOf } from "#core/log/features/shares/offset-ranges.ts"
import { availableOf, type SharePlace } from "#core/log/features/shares/share-partition.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { type AppliedEntry, type PartitionState } from "#core/log/state/log-state.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { shareLimits } from "./limits.ts"
import { type ShareParts } from "./delivery-steps.ts"

interface Waiter {
  readonly recordsMax: number
  readonly woken: Latch.Latch
}

/** What this agent's fetches are doing with one share partition. */
export interface ShareQueue extends SharePlace {
  readonly waiters: Set<Waiter>
  /** The records that the acquisitions in flight may take. */
  claimed: number
  pausedUntilMs: number
  yielding: { readonly region: string; readonly untilMs: number } | undefined
  usedAtMs: number
}

export interface Supply {
  /** The records that are not locked, and those of them that the limit on pending records lets a consumer have now. */
  readonly backlog: number
  readonly available: number
}

export type QueueParts = ShareParts & { readonly region: string }

export const readableOffsetOf = (state: PartitionState, { isCommittedOnly }: ShareGroupConfig): number =>
  isCommittedOnly ? lastStableOffsetOf(state) : state.highWatermark

export class ShareQueues {
  readonly #parts: QueueParts
  /** The queues by partition and group. */
  readonly #queues = new Map<string, Map<string, ShareQueue>>()

  constructor(parts: QueueParts) {
    this.#parts = parts
  }

  get size(): number {
    return this.#queues.size
  }

  has(place: SharePlace): boolean {
    return this.#queues.get(partitionKeyOf(place))?.has(place.groupId) === true
  }

  open(place: SharePlace): ShareQueue {
    const key = partitionKeyOf(place)
    const byGroup = this.#queues.getOrInsertComputed(key, () => new Map())
    const queue = byGroup.getOrInsertComputed(place.groupId, () => ({
      ...place,
      waiters: new Set(),
      claimed: 0,
      pausedUntilMs: -Infinity,
      yielding: undefined,
      usedAtMs: 0
    }))
    queue.usedAtMs = this.#parts.nowMs()
    return queue
  }

  supplyOf(queue: ShareQueue, config: ShareGroupConfig): Supply {
    const backlog = this.#countAvailable(queue, config, Infinity)
    return { backlog, available: backlog === 0 ? 0 : this.#countAvailable(queue, config, config.pendingMax) }
  }

  #countAvailable(queue: ShareQueue, config: ShareGroupConfig, pendingMax: number): number {
    const { log } = this.#parts
    const share = log.state.shares.partition(queue)
    const state = log.state.topicById(queue.topicId)?.partitions[queue.partition]
    if (share === undefined || state === undefined) return 0
    const { logStartOffset } = state
    const readableOffset = readableOffsetOf(state, config)
    if (share.pending.length === 0 && share.endOffset >= readableOffset) return 0
    return offsetCountOf(
      availableOf(share, {
        logStartOffset,
        readableOffset,
        pendingMax,
        lockMsMax: config.lockMsMax,
        databaseMs: log.databaseMs()
      })
    )
  }

  /** Starts or ends a yield, and returns the time from which this agent may acquire the queue's records. */
  takeTurn(queue: ShareQueue, isScarce: boolean): number {
    const { log, region, nowMs } = this.#parts
    const { turns = [] } = log.state.shares.partition(queue) ?? {}
    if (!isScarce || turns.indexOf(region) <= 0) queue.yielding = undefined
    else if (queue.yielding?.region !== turns[0])
      queue.yielding = { region: turns[0]!, untilMs: nowMs() + shareLimits.shareYieldMs }
    return Math.max(queue.pausedUntilMs, queue.yielding?.untilMs ?? -Infinity)
  }

  /** Waits until one of the queues has records for the waiter, or for `waitMs`. */
  wait(queues: ReadonlyArray<ShareQueue>, waiter: Waiter, waitMs: number): Effect.Effect<void> {
    return Effect.acquireUseRelease(
      Effect.sync(() => queues.forEach(({ waiters }) => waiters.add(waiter))),
      () => Effect.asVoid(Effect.timeoutOption(waiter.woken.await, waitMs)),
      () => Effect.sync(() => queues.forEach(({ waiters }) => waiters.delete(waiter)))
    )
  }

  wake(queue: ShareQueue, config: ShareGroupConfig): void {
    if (queue.waiters.size === 0) return
    let left = this.#countAvailable(queue, config, config.pendingMax) - queue.claimed
    for (const { recordsMax, woken } of queue.waiters) {
      if (left <= 0) return
      if (woken.openUnsafe()) left -= recordsMax
    }
  }

  noteEntry({ grown, effects }: AppliedEntry): void {
    if (this.#queues.size === 0) return
    const changed = new Set<ShareQueue>()
    for (const { topic, partition } of grown)
      this.#queues.get(partitionKeyOf({ topicId: topic.topicId, partition }))?.forEach((queue) => changed.add(queue))
    for (const effect of effects) {
      if (effect.kind !== "share-updated") continue
      const queue = this.#queues.get(partitionKeyOf(effect))?.get(effect.groupId)
      if (queue === undefined) continue
      if (queue.yielding?.region !== effect.turns[0]) queue.yielding = undefined
      changed.add(queue)
    }
    for (const [groupId, queues] of Map.groupBy(changed, (queue) => queue.groupId)) {
      const config = shareGroupConfigOf(this.#parts.log.state, groupId)
      for (const queue of queues) this.wake(queue, config)
    }
  }

  dropUnused(): void {
    const usedFromMs = this.#parts.nowMs() - shareLimits.shareQueueIdleMs
    for (const [key, byGroup] of this.#queues) {
      for (const { groupId, usedAtMs, claimed } of byGroup.values())
        if (usedAtMs < usedFromMs && claimed === 0) byGroup.delete(groupId)
      if (byGroup.size === 0) this.#queues.delete(key)
    }
  }
}
