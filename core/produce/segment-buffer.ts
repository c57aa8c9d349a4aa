/**
 * The entrance to an agent's write path. It assembles the steps that a batch passes after its admission:
 *
 *                                                         ┌─▶ segment-lane.ts, one for each placement ─▶ commit-path.ts
 *     lanes.ts ─▶ placement-gate.ts ─▶ write-policy.ts ───┼─▶ inline/inline-lane.ts
 *                                                         └─▶ the forwarding lane (write-forwarding.ts)
 *
 * All lanes draw on one request budget, and a connection's responses are sent in order. A lane whose buckets hang would
 * therefore slow down the other placements. Once several lanes are in use, such a lane refuses new batches at once,
 * with a retriable error.
 */
import { Context, Effect, FiberSet, Layer } from "effect"
import { placementText, type TopicPlacement } from "#core/model/topic-placement.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"
import { AsyncPath } from "./async-path.ts"
import { type CommitPath, directPathOf, QuorumLanePath } from "./commit-path.ts"
import { type InlineOptions } from "./inline/inline-conditions.ts"
import { InlineLane } from "./inline/inline-lane.ts"
import { RunPace } from "./flush-policy.ts"
import { makeLaneServices } from "./lane-services.ts"
import { LaneRouter } from "./lanes.ts"
import { PlacementGate } from "./placement-gate.ts"
import { SegmentLane, type SegmentLaneOptions } from "./segment-lane.ts"
import { type IsForwarded, type ProbeSource, type SharedIds, WriteForwarding } from "./write-forwarding.ts"
import { clientWriterOf, makeLaneChoice } from "./write-policy.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

export class SegmentBuffer extends Context.Service<
  SegmentBuffer,
  Pick<LaneRouter, "append" | "markLost"> & {
    readonly isForwarded: IsForwarded
    readonly sharedIds: SharedIds | undefined
    readonly probeSource: ProbeSource | undefined
  }
>()("meridian/core/produce/SegmentBuffer") {
  static readonly layerForClients = (options: SegmentLaneOptions & InlineOptions) =>
    Layer.effect(SegmentBuffer, make(options, options))

  static readonly layerForMirrors = (options: SegmentLaneOptions) => Layer.effect(SegmentBuffer, make(options))
}

const make = Effect.fnUntraced(function* (options: SegmentLaneOptions, forClients?: InlineOptions) {
  const services = yield* makeLaneServices
  const { store, log, clock, metrics } = services
  const forwarding = forClients && (yield* WriteForwarding)
  const isForwarded = forwarding?.isForwarded ?? (() => false)
  // Finalizers run in reverse order, so the lanes have stopped when the router releases their batches.
  yield* Effect.addFinalizer(() => Effect.sync(() => router.close()))
  const fork = yield* FiberSet.makeRuntime<never, void, never>()

  const direct = directPathOf(store, log)
  const asyncPath = new AsyncPath(services)
  const paths: Record<TopicPlacement["kind"], CommitPath> = {
    quorum: (yield* QuorumLanePath) ?? direct,
    async: asyncPath.write,
    local: direct
  }
  const inline = forClients && new InlineLane(services, forClients, fork)
  const pace = new RunPace()
  const stopPacing = log.onApplied((entry) => pace.noteApplied(entry, monotonicMsOf(clock), log.nowMs()))
  yield* Effect.addFinalizer(() => Effect.sync(stopPacing))
  const lanes = new Map<string, SegmentLane>()
  const hasNeighbours = (): boolean => lanes.size > 1 || inline?.isUsed === true
  const segmentsOf = (placement: TopicPlacement): SegmentLane => {
    const name = placementText(placement)
    let lane = lanes.get(name)
    if (lane === undefined) {
      const placed = { placement, path: paths[placement.kind], hasNeighbours, isForMirrors: forClients === undefined }
      lane = new SegmentLane(services, { ...options, ...placed, pace })
      lanes.set(name, lane)
      fork(lane.run)
    }
    return lane
  }
  const router: LaneRouter = new LaneRouter({
    state: log.state,
    nowMs: () => monotonicMsOf(clock),
    gate: new PlacementGate({ log, isForwarded, fork }).admit,
    laneOf: makeLaneChoice(log.state, {
      writerOf: forClients === undefined ? () => "mirror" : clientWriterOf,
      isForwarded,
      forwarding: forwarding?.lane,
      inlineFor: (batch, topic) => (inline?.admits(batch, topic) === true ? inline : undefined),
      segmentsOf
    })
  })
  for (const part of [asyncPath, inline, forwarding?.lane]) if (part !== undefined) fork(part.run)

  const inFlight = (): ReadonlyArray<number> => Array.from(lanes.values(), (lane) => lane.inFlight)
  // The mirrors' buffer would replace the readings of the one that clients wait for.
  if (forClients !== undefined) {
    yield* metrics.observe("meridian_segments_in_flight", () => [{ value: sumOf(inFlight(), (count) => count) }])
    yield* trackLimit("segments_in_flight", () => Math.max(0, ...inFlight()) / options.segmentsInFlight)
  }
  const { append, markLost } = router
  const { sharedIds, probeSource } = forwarding ?? {}
  return SegmentBuffer.of({ append, markLost, isForwarded, sharedIds, probeSource })
})
