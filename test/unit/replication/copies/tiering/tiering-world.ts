/** Runs tiering on three zonal buckets and a regional bucket in memory. The test plays the log and the log state. */
import { Clock, Effect, Exit, References, Scope } from "effect"
import { TestClock } from "effect/testing"
import { type ListedSegment, encodeSegmentList, listsBegin, periodOf } from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { type AgentRecord, MetadataStore } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { segmentKey, segmentKeyPrefix } from "#core/segment/segment-key.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { movedName } from "#replication/copies/tiering/tiering-plan.ts"
import * as Tiering from "#replication/copies/tiering/tiering.ts"
import { type Incarnation } from "#replication/buckets/incarnation.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { LogCollector } from "../../../../support/log-collector.ts"
import { type World, agentIn, holds, makeWorld, peersOf } from "../../quorum/quorum-world.ts"
import { segmentBytes } from "../../segment-bytes.ts"

export const HOLD_MS = 900_000
export const PERIOD_MS = limits.segmentListPeriodMs
export const LEAVES_MS = HOLD_MS + limits.zoneGraceMs + PERIOD_MS + limits.zoneCheckMs
export const ZONES = ["b1", "b2", "b3"]
export const REGIONAL = "b4"
export const MOVED = movedName(QUORUM_SET, REGIONAL)

export const SELF = agentIn("r1", 1)
export const OTHER = agentIn("r1", 2)

export const SET: TopologyBucketSet = {
  name: QUORUM_SET,
  buckets: ZONES,
  writes: 2,
  failureDomain: "zone",
  moves: { to: [REGIONAL], holdMs: HOLD_MS }
}

export interface Bench {
  readonly world: World
  /** The log state accepts no further commits of segments that were created up to this time. */
  throughMs: number
  /** The segments that the log state's resident runs refer to. */
  resident: Array<ListedSegment & { readonly bucketSet: string }>
  readonly logs: LogCollector
  isTopologyShared: boolean
  readonly abandoned: Set<string>
  /** The incarnations of the buckets that were replaced. */
  readonly incarnations: Map<string, Incarnation>
}

export const startBench = Effect.fnUntraced(function* (
  options: { readonly lists?: "whole" | "late"; set?: TopologyBucketSet } = {}
) {
  const places = [
    ...ZONES.map((_, index) => ({ region: "r1", zone: `z${index + 1}` })),
    { region: "r1" },
    { region: "r2" }
  ]
  const world = yield* makeWorld({ places, set: options.set ?? SET, zone: "z1" })
  if (options.lists !== "late") yield* world.metadata.writeSegmentLists([listsBegin(0)])
  yield* TestClock.setTime(10_000_000)
  const bench: Bench = {
    world,
    throughMs: -1,
    resident: [],
    logs: new LogCollector(),
    incarnations: new Map(),
    isTopologyShared: true,
    abandoned: new Set()
  }
  return bench
})

export const begin = Effect.fnUntraced(function* (
  bench: Bench,
  {
    self = SELF,
    members = [SELF],
    set = SET,
    bucketSets = new Map([[QUORUM_SET, set]])
  }: {
    self?: AgentRecord
    members?: ReadonlyArray<AgentRecord>
    set?: TopologyBucketSet
    /** A test can change this map to change the quorum's members. */
    bucketSets?: ReadonlyMap<string, TopologyBucketSet>
  } = {}
) {
  const { world } = bench
  const clock = yield* Clock.Clock
  const scope = yield* Scope.make()
  yield* Effect.addFinalizer((exit) => Scope.close(scope, exit))
  const status = yield* Tiering.make({
    buckets: world.buckets.map(({ bucket }) => bucket),
    bucketSets,
    region: "r1",
    zone: "z1",
    readPreference: ["r2"],
    shard: 0,
    incarnationOf: (bucket) => bench.incarnations.get(bucket) ?? { id: "", emptySinceMs: 0 },
    getTimeoutMs: limits.getTimeoutMs,
    referenced: Effect.sync(() => ({ throughMs: bench.throughMs, segments: [...bench.resident] })),
    isAbandoned: ({ segmentId }) => bench.abandoned.has(segmentId),
    isTopologyShared: Effect.sync(() => bench.isTopologyShared),
    nowMs: () => clock.currentTimeMillisUnsafe()
  }).pipe(
    Effect.provideService(MetadataStore, world.metadata),
    Effect.provideService(QuorumStatus, world.status),
    Effect.provideService(PeerDirectory, peersOf(self, members)),
    Effect.provideService(References.MinimumLogLevel, "All"),
    Effect.provide(bench.logs.layer),
    Scope.provide(scope)
  )
  return { status, stop: Scope.close(scope, Exit.void) }
})

export interface Laid {
  readonly address: SegmentAddress
  readonly listed: ListedSegment
  readonly key: string
  readonly bytes: Buffer
}

let lastSegment = 0

/** Writes a segment, created now, to the `present` buckets. */
export const lay = Effect.fnUntraced(function* ({ world }: Bench, present: ReadonlyArray<string> = ZONES) {
  const createdAtMs = yield* Clock.currentTimeMillis
  const address: SegmentAddress = {
    segmentId: (++lastSegment).toString(16).padStart(32, "0"),
    createdAtMs,
    bucketSet: QUORUM_SET
  }
  const bytes = segmentBytes(address)
  const key = segmentKey(address)
  for (const name of present) yield* bucketOf(world, name).inner.put(key, [bytes])
  const listed = { segmentId: address.segmentId, createdAtMs, segmentBytes: bytes.length }
  const laid: Laid = { address, listed, key, bytes }
  return laid
})

/** Starts with one segment that is in a segment list, and whose period is closed. */
export const startWithOne = Effect.fnUntraced(function* (
  options: Parameters<typeof startBench>[0] & { readonly present?: ReadonlyArray<string> } = {}
) {
  const bench = yield* startBench(options)
  const laid = yield* lay(bench, options.present)
  yield* list(bench, [laid])
  yield* confirmNow(bench)
  return { bench, laid }
})

/** Writes one segment list per period, as the index flusher does. */
export const list = Effect.fnUntraced(function* ({ world }: Bench, laid: ReadonlyArray<Laid>, throughSeq = 100) {
  const byPeriod = Map.groupBy(laid, ({ listed }) => periodOf(listed.createdAtMs))
  yield* world.metadata.writeSegmentLists(
    [...byPeriod].map(([periodMs, segments]) =>
      encodeSegmentList(
        { shard: 0, bucketSet: QUORUM_SET, periodMs, throughSeq },
        segments.map(({ listed }) => listed)
      )
    )
  )
})

export const reside = (bench: Bench, ...laid: ReadonlyArray<Laid>): void => {
  bench.resident.push(...laid.map(({ listed }) => ({ ...listed, bucketSet: QUORUM_SET })))
}

export const pass = Effect.fnUntraced(function* (ms: number, steps = Math.max(100, Math.ceil(ms / 5_000))) {
  const stepMs = Math.max(1, Math.round(ms / steps))
  for (let passedMs = 0; passedMs < ms; passedMs += stepMs) yield* TestClock.adjust(Math.min(stepMs, ms - passedMs))
})

/** Makes the log state report that it accepts no further commits of segments created up to now. */
export const confirmNow = Effect.fnUntraced(function* (bench: Bench) {
  bench.throughMs = (yield* Clock.currentTimeMillis) + PERIOD_MS
})

export const bucketOf = (world: World, name: string) => world.buckets.find((bucket) => bucket.name === name)!
export const keysIn = (world: World, name: string) =>
  bucketOf(world, name)
    .inner.list({ prefix: segmentKeyPrefix(QUORUM_SET), limit: 1_000 })
    .pipe(Effect.map((heads) => heads.map(({ key }) => key)))
export const isIn = ({ world }: Bench, name: string, { key, bytes }: Laid) => holds(bucketOf(world, name), key, bytes)
/** Counts the zones that have the segment. */
export const zonesWith = Effect.fnUntraced(function* (bench: Bench, laid: Laid) {
  let count = 0
  for (const zone of ZONES) if (yield* isIn(bench, zone, laid)) count++
  return count
})
