/**
 * A quorum of memory buckets, each with its own fault plan, for the tests in this folder. This file has no assertions.
 */
import { Clock, Context, Effect, Exit, Fiber, Scope } from "effect"
import { TestClock } from "effect/testing"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { deriveLocalSets } from "#regions/local-sets.ts"
import * as faultyMetadata from "../../../fakes/faulty-metadata-store.ts"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import * as faulty from "../../../fakes/faulty-object-store.ts"
import * as memory from "#backends/object/memory.ts"
import { defaultSettings, type Settings } from "#core/config/settings.ts"
import { type AgentRecord, MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStore } from "#core/ports/object-store.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"
import { SegmentStore } from "#core/ports/segment-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import * as Quorum from "#replication/quorum/quorum.ts"

export interface WorldBucket {
  readonly name: string
  readonly region: string
  readonly plan: faulty.FaultPlan
  /** The underlying store, without fault injection. */
  readonly inner: ObjectStore
  readonly bucket: Bucket
}

export interface World {
  readonly buckets: ReadonlyArray<WorldBucket>
  readonly store: SegmentStore["Service"]
  readonly status: Quorum.QuorumStatus["Service"]
  readonly metadata: MetadataStore["Service"]
  /** Closes the quorum's scope. */
  readonly close: Effect.Effect<void>
}

export interface WorldOptions {
  /** The region and zone of each bucket. By default, there are three buckets in three regions. */
  readonly places?: ReadonlyArray<{ readonly region: string; readonly zone?: string }>
  readonly set?: Partial<TopologyBucketSet>
  readonly region?: string
  readonly zone?: string
  readonly metadataFaults?: faultyMetadata.FaultPlan
  readonly storeOf?: (name: string) => ObjectStore
  readonly settings?: Partial<Settings>
}

export const makeWorld = Effect.fnUntraced(function* (options: WorldOptions = {}) {
  const places = options.places ?? [{ region: "r1" }, { region: "r2" }, { region: "r3" }]
  const buckets = places.map(({ region, zone }, index): WorldBucket => {
    const name = `b${index + 1}`
    const plan = new faulty.FaultPlan()
    const inner = options.storeOf?.(name) ?? memory.make({ bucket: name })
    const bucket = { name, region, zone: zone ?? region, store: faulty.make(inner, plan) }
    return { name, region, plan, inner, bucket }
  })
  const metadata = yield* memoryMetadata.make
  const scope = yield* Scope.make()
  yield* Effect.addFinalizer((exit) => Scope.close(scope, exit))
  const set: TopologyBucketSet = {
    name: QUORUM_SET,
    buckets: buckets.map((each) => each.name),
    writes: 2,
    failureDomain: "region",
    ...options.set
  }
  const context = yield* Quorum.make({
    buckets: buckets.map((each) => each.bucket),
    bucketSets: new Map([
      [QUORUM_SET, set],
      ...deriveLocalSets(
        buckets.map((each) => each.bucket),
        [set]
      )
    ]),
    region: options.region ?? "r1",
    zone: options.zone ?? "r1",
    settings: { ...defaultSettings, ...options.settings }
  }).pipe(
    Effect.provideService(MetadataStore, faultyMetadata.make(metadata, options.metadataFaults ?? (() => undefined))),
    Scope.provide(scope)
  )
  const world: World = {
    buckets,
    store: Context.get(context, SegmentStore),
    status: Context.get(context, Quorum.QuorumStatus),
    metadata,
    close: Scope.close(scope, Exit.void)
  }
  return world
})

export const agentIn = (region: string, nodeId = 1): AgentRecord => ({
  name: `agent-${nodeId}`,
  region,
  zone: region,
  nodeId,
  session: nodeId.toString(16).repeat(32).slice(0, 32),
  host: "agent",
  port: 1,
  peerHost: "agent",
  peerPort: 2
})

export const peersOf = (self: AgentRecord, members: ReadonlyArray<AgentRecord> = [self]): PeerDirectory["Service"] => ({
  self,
  members: () => members,
  allMembers: () => members,
  allAgents: () => members,
  askedAtMs: () => 0,
  memberUntilMs: () => Infinity,
  isFenced: () => false
})

let lastSegment = 0

/** Returns a new segment address with the current time. */
export const makeAddress = Effect.map(Clock.currentTimeMillis, (createdAtMs): SegmentAddress => {
  lastSegment++
  return { segmentId: lastSegment.toString(16).padStart(32, "0"), createdAtMs, bucketSet: QUORUM_SET }
})

/** Runs the effect while the test clock advances by `withinMs`. Returns its exit and how long it took. */
export const timed = <A, E>(effect: Effect.Effect<A, E>, withinMs = 200_000) =>
  Effect.gen(function* () {
    const startedAtMs = yield* Clock.currentTimeMillis
    const fiber = yield* effect.pipe(
      Effect.exit,
      Effect.zip(Clock.currentTimeMillis),
      Effect.map(([exit, endedAtMs]) => ({ exit, tookMs: endedAtMs - startedAtMs })),
      Effect.forkChild({ startImmediately: true })
    )
    yield* TestClock.adjust(withinMs)
    return yield* Fiber.join(fiber)
  })

/** Whether the bucket's store really holds these bytes. */
export const holds = (each: WorldBucket, key: string, bytes: Buffer): Effect.Effect<boolean> =>
  each.inner.get(key).pipe(
    Effect.map((answer) => answer.bytes.equals(bytes)),
    Effect.orElseSucceed(() => false)
  )

export const missingBuckets = (world: World, segmentId: string) =>
  world.metadata.missingCopies({ limit: 1_000 }).pipe(
    Effect.orDie,
    Effect.map((copies) => copies.filter((copy) => copy.segmentId === segmentId).map((copy) => copy.bucket))
  )
