/**
 * Reads any partitions of a Kafka cluster from given offsets, each from its leader, without a consumer group.
 *
 * Invariants:
 * - Each batch is delivered once and unchanged, and the batches of a partition are delivered in order.
 * - Only one delivery per partition runs at a time. Batches that arrive meanwhile are delivered together, and the
 *   reader stops fetching a partition that has too many buffered batches.
 * - A delivery never combines batches from before and after an interruption (`Fetched.isAfterInterruption`).
 * - If the cluster has topic ids, all batches and offsets of a delivery belong to the topic with its `topicId`.
 * - A slow or failing partition does not stop the others.
 *
 * Each broker has one request in flight (fetch-session.ts). A broker may be too slow to send a large response, so the
 * reader requests fewer bytes after a failure, and more again after each success.
 */
import { Clock, Deferred, Effect, FiberSet, type Scope } from "effect"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type Cluster } from "../cluster.ts"
import { type ReaderOptions, type ReadStart } from "./fetched.ts"
import { clientLimits } from "../limits.ts"
import { findLeaders, readFrom } from "./reader-loops.ts"
import { ReaderState } from "./reader-state.ts"

export type { Fetched, PartitionEnds, PartitionProblem, ReaderOptions, ReadStart } from "./fetched.ts"

export interface Reader {
  /** Starts reading a partition, or moves it to another offset. */
  readonly read: (start: ReadStart) => void
  /** Stops delivering a partition. A delivery that is already running completes. */
  readonly stop: (topic: string, partition: number) => void
  /**
   * Returns the monotonic time at which the leader last confirmed the partition's start and end offsets. Returns
   * undefined while the reader is not fetching the partition.
   */
  readonly confirmedAtMs: (topic: string, partition: number) => number | undefined
  /** This effect waits forever, unless a callback such as `onFetched` has a defect. It then dies with that defect. */
  readonly ended: Effect.Effect<never>
}

/** Creates a reader that runs until its scope ends. */
export const makeReader = Effect.fnUntraced(function* (
  cluster: Cluster,
  options: ReaderOptions
): Effect.fn.Return<Reader, never, Scope.Scope> {
  const broken = yield* Deferred.make<never>()
  const clock = yield* Clock.Clock
  const fork = yield* FiberSet.runtime(yield* FiberSet.make())()
  const start = (work: Effect.Effect<void>): void =>
    void fork(Effect.catchDefect(work, (defect) => Effect.asVoid(Deferred.die(broken, defect))))
  const state: ReaderState = new ReaderState({
    ...options,
    cluster,
    bytesHeldMax: options.bytesHeldMax ?? clientLimits.readerBytesMax,
    nowMs: () => monotonicMsOf(clock),
    start,
    onBroker: (broker) => start(readFrom(state, broker))
  })
  start(findLeaders(state))
  return {
    read: (start) => state.read(start),
    stop: (topic, partition) => state.stop(topic, partition),
    confirmedAtMs: (topic, partition) => state.confirmedAtMs(topic, partition),
    ended: Deferred.await(broken)
  }
})
