/** Layers that stand in for services which a test does not examine. */
import { Effect, Layer } from "effect"
import { BlockPeers } from "#core/fetch/cache/block-peers.ts"
import { WrittenSegments } from "#core/fetch/cache/written-segments.ts"
import { HISTOGRAMS, type Histograms, makeCounters, Metrics } from "#core/telemetry/metrics.ts"

/** Provides `BlockPeers` for an agent that has no peers and reads everything from buckets. */
export const noBlockPeers: Layer.Layer<BlockPeers> = Layer.succeed(BlockPeers, {
  ownerOf: () => undefined,
  ownerCount: () => 1,
  requestRuns: () => Effect.die("there are no other agents"),
  distrust: () => {},
  session: "f".repeat(32),
  zone: ""
})

/** The layer for an agent that does not cache the segments that it writes. */
export const uncachedWrites: Layer.Layer<WrittenSegments> = Layer.succeed(WrittenSegments, {
  segmentIdOf: (random) => random,
  keep: () => {}
})

/** Metrics that are counted in plain numbers and never published. */
export const unpublishedMetrics: Layer.Layer<Metrics> = Layer.sync(Metrics, () => ({
  counters: makeCounters(),
  record: Object.fromEntries(Object.keys(HISTOGRAMS).map((name) => [name, (_value: number) => {}])) as Histograms,
  observe: () => Effect.void
}))
