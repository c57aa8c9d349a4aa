/**
 * The port through which writes to a mirror topic reach the mirror's source (replication/mirror/forward).
 *
 * Forwarding is a lane (lanes.ts). That lane also has the batches that wait while a topic changes its owner. If this
 * cluster turns out to be the owner, the lane declines them, and the router writes them here in their order.
 */
import { Context, type Effect } from "effect"
import { type SearchServices } from "#core/fetch/timestamp-search.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { linkOf, promotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type PartitionState, type TopicState } from "#core/log/state/topic-state.ts"
import { type Retry } from "#core/records/compare-records.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { type Lane } from "./lanes.ts"
import { type BatchOutcome } from "./produced-batch.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"
import { type BatchCommitResult } from "#core/log/features/segments/format.ts"

/** Returns whether the topic is a mirror topic of a mirror with `forward: true`. */
export type IsForwarded = (topic: Pick<TopicState, "configs"> | undefined) => boolean

export interface WriteForwarding {
  readonly isForwarded: IsForwarded
  /** The router's owner runs the lane, and must stop it before the router releases its batches. */
  readonly lane: Lane & { readonly run: Effect.Effect<never> }
  readonly sharedIds: SharedIds
  readonly probeSource: ProbeSource
}

/** Fails unless the source of the mirror partition has the batch, whose copy in this cluster is `within` these offsets. */
export type ProbeSource = (
  partition: PartitionState,
  within: OffsetRange,
  batch: SegmentBatch["summary"]
) => Effect.Effect<void, { readonly message: string }>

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
