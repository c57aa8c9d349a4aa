/**
 * The port through which writes to a mirror topic reach the mirror's source (replication/mirror/forward).
 *
 * Forwarding is a lane (lanes.ts). That lane also has the batches that wait while a topic changes its owner. If this
 * cluster turns out to be the owner, the lane declines them, and the router writes them here in their order.
 */
import { Context, type Effect } from "effect"
import { type SearchServices } from "#core/fetch/timestamp-search.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { isHeldForRollback, linkOf, promotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type PartitionState, type TopicState } from "#core/log/state/topic-state.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type Retry } from "#core/records/compare-records.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { type BatchOutcome, DEFERRED, type Lane } from "./lanes.ts"
import { type LostBatches } from "./retries/lost-batches.ts"
import { type LaneServices } from "./segment-lane.ts"
import { type BatchCommitResult } from "#core/log/features/segments/format.ts"

export interface WriteForwarding {
  /** Returns whether the topic is a mirror topic of a mirror with `forward: true`. */
  readonly isForwarded: (topic: Pick<TopicState, "configs"> | undefined) => boolean
  /** The lane shares `lost` with the other lanes, because a producer's next batch may take another lane. */
  readonly makeLane: (lost: LostBatches) => Lane
  readonly sharedIds: SharedIds
}

/** Protects producers whose id a producer of a mirror's source may have too (replication/mirror/forward/shared-ids.ts). */
export interface SharedIds {
  readonly mayBeShared: (summary: SegmentBatch["summary"]) => boolean
  /** Turns an acknowledgement into a refusal if the batch's records are not stored. Fails if it cannot find out. */
  readonly confirm: (
    services: SearchServices,
    partition: PartitionState,
    retry: Retry,
    outcome: BatchOutcome
  ) => Effect.Effect<BatchOutcome, { readonly message: string }>
}

/**
 * A source without topic ids has accepted the batch at an offset that the mirror had already passed. Either the batch
 * repeats a direct write, or the topic was recreated. Only the stored records can decide
 * (core/produce/retries/produce-confirmation.ts).
 */
export interface PassedResult extends BatchCommitResult {
  readonly isPassed: true
}

export const isPassed = (outcome: BatchOutcome): outcome is PassedResult => "isPassed" in outcome

/** Returns whether a batch can get a `PassedResult`. A promoted topic can be rolled back while the batch waits. */
export const mayBePassed = (state: LogState, topic: TopicState): boolean => {
  const promotion = promotionOf(state, topic)
  const origin = linkOf(topic) ?? (promotion?.isFedBack === true ? promotion : undefined)
  return origin !== undefined && origin.sourceTopicId === undefined
}

/** Without this service, all writes to mirror topics are rejected. */
export const WriteForwarding = Context.Reference<WriteForwarding | undefined>("meridian/core/produce/WriteForwarding", {
  defaultValue: () => undefined
})

type LaneOf = (batch: SegmentBatch) => Lane

/** Extends the choice of a batch's lane. Transactional batches are never forwarded, and only the sequencer holds them. */
export const withForwarding = (
  forwarding: WriteForwarding,
  { log: { state }, lost }: Pick<LaneServices, "log" | "lost">,
  localLaneOf: LaneOf
): LaneOf => {
  const forwardingLane = forwarding.makeLane(lost)
  const declining = new Map<Lane, Lane>()
  return (batch) => {
    const topic = state.topicById(batch.topicId)
    if (topic === undefined || batch.summary.transaction !== undefined) return localLaneOf(batch)
    if (forwarding.isForwarded(topic) || isHeldForRollback(topic)) return forwardingLane
    const lane = localLaneOf(batch)
    if (promotionOf(state, topic)?.isFedBack !== true) return lane
    if (!declining.has(lane)) declining.set(lane, decliningHeld(lane))
    return declining.get(lane)!
  }
}

/**
 * Wraps a lane for topics that can be rolled back. A batch that reaches the sequencer after the rollback's hold is
 * declined instead of failing, so the wrapper keeps its bytes until the outcome is known.
 */
const decliningHeld = (lane: Lane): Lane => ({
  append: (batches, onResolved) => {
    const release = bufferPool.hold(batches.map(({ batch }) => batch))
    lane.append(batches, (outcomes) => {
      onResolved(outcomes.map((outcome) => (isHeld(outcome) ? DEFERRED : outcome)))
      release()
    })
  }
})

/** Any other temporary refusal must reach the producer, because the batch would return to the same lane at once. */
const isHeld = (outcome: BatchOutcome): boolean => "result" in outcome && outcome.result === "held"
