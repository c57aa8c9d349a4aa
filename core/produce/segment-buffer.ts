/**
 * The entrance to an agent's write path. It sends each batch to the lane for its topic's placement
 * (core/model/topic-placement.ts). Each placement has its own open segment, PUT budget and commit order.
 * The small batches of an inline topic take a lane without segments instead (inline-route.ts). So do the batches
 * for a mirror's source (write-forwarding.ts). A batch may first have to wait for a barrier (placement-gate.ts).
 *
 * All lanes draw on one request budget, and a connection's responses are sent in order. A lane whose buckets hang would
 * therefore slow down the other placements. Once several lanes are in use, such a lane refuses new batches at once,
 * with a retriable error.
 */
import { Context, Effect, FiberSet, Layer } from "effect"
import { placementOf, placementText, type TopicPlacement } from "#core/model/topic-placement.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"
import { PlacementGate } from "./placement-gate.ts"
import { type InlineOptions, makeInlineRoute } from "./inline-route.ts"
import { type Lane, LaneRouter, UNKNOWN_TOPIC } from "./lanes.ts"
import { type ProducedBatch } from "./produced-batch.ts"
import { makeLaneServices, makeSegmentLane, type SegmentLane, type SegmentLaneOptions } from "./segment-lane.ts"
import { withForwarding, WriteForwarding } from "./write-forwarding.ts"

export class SegmentBuffer extends Context.Service<
  SegmentBuffer,
  Lane & {
    /**
     * Records a batch that this agent has temporarily refused, so that its producer's later batches are refused too.
     * See lost-batches.ts.
     */
    readonly refuse: (batch: ProducedBatch) => void
    readonly isForwarded: WriteForwarding["isForwarded"]
    readonly sharedIds: WriteForwarding["sharedIds"] | undefined
  }
>()("meridian/core/produce/SegmentBuffer") {
  /** Without `inline`, all batches are written to segments. */
  static readonly layer = (options: SegmentLaneOptions, inline?: InlineOptions) =>
    Layer.effect(SegmentBuffer, make(options, inline))
}

/** The placement of a purged topic is unknown, so its batches must not reach any bucket. */
const PURGED_LANE: Lane = { append: (batches, onResolved) => onResolved(batches.map(() => UNKNOWN_TOPIC)) }

const make = Effect.fnUntraced(function* (options: SegmentLaneOptions, inline: InlineOptions | undefined) {
  const services = yield* makeLaneServices
  const { log, lost, clock, metrics } = services
  const lanes = new Map<string, SegmentLane>()
  let usesInline = false
  const fork = yield* FiberSet.makeRuntime<never, void, never>()

  const segmentLaneOf = (placement: TopicPlacement): SegmentLane => {
    const name = placementText(placement)
    let lane = lanes.get(name)
    if (lane === undefined) {
      lane = makeSegmentLane(services, { ...options, placement, hasNeighbours: () => lanes.size > 1 || usesInline })
      lanes.set(name, lane)
      fork(lane.run)
    }
    return lane
  }
  const inlineLaneOf = inline && makeInlineRoute(services, inline, fork)
  // The sequencer refuses the batch of a topic that has just been deleted, whichever lane the batch takes.
  const localLaneOf = (batch: SegmentBatch): Lane => {
    const configs = log.state.storedTopicById(batch.topicId)?.configs
    if (configs === undefined) return PURGED_LANE
    const inlineLane = inlineLaneOf?.(batch, configs)
    usesInline ||= inlineLane !== undefined
    return inlineLane ?? segmentLaneOf(placementOf(configs))
  }
  const forwarding = yield* WriteForwarding
  const router = new LaneRouter(
    forwarding === undefined ? localLaneOf : withForwarding(forwarding, services, localLaneOf)
  )
  yield* Effect.addFinalizer(() => Effect.sync(() => router.close()))
  const isForwarded = forwarding?.isForwarded ?? (() => false)
  const gate = new PlacementGate({ log, lost, clock, isForwarded, fork, next: router })
  yield* Effect.addFinalizer(() => Effect.sync(() => gate.close()))

  const inFlight = (): ReadonlyArray<number> => Array.from(lanes.values(), (lane) => lane.inFlight())
  yield* metrics.observe("segmentsInFlight", () => [{ value: inFlight().reduce((sum, count) => sum + count, 0) }])
  yield* trackLimit("segments_in_flight", () => Math.max(0, ...inFlight()) / options.segmentsInFlight)
  return SegmentBuffer.of({
    append: gate.append,
    refuse: (batch) => lost.add(batch, monotonicMsOf(clock)),
    isForwarded,
    sharedIds: forwarding?.sharedIds
  })
})
