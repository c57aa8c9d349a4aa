/** Runs repair on in-memory buckets and an in-memory database, with a clock that the test advances. */
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { type Absence } from "#replication/copies/reconcile.ts"
import { NOTHING_ABANDONED } from "#core/log/features/risks/segment-risks.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { repairBudgetOf } from "#replication/copies/copy-engine.ts"
import { limits } from "#core/model/limits.ts"
import { type Stay } from "#replication/quorum/expected-buckets.ts"
import { type AgentRecord, MetadataStore } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { type ScrubSource } from "#replication/copies/expected.ts"
import * as Repairer from "#replication/copies/repair/repairer.ts"
import { type World, type WorldOptions, agentIn, makeAddress, makeWorld, peersOf } from "../../quorum/quorum-world.ts"
import { segmentBytes } from "../../segment-bytes.ts"

export const SELF = agentIn("r3")

/**
 * Writes a segment to the `present` buckets, and a corrupted copy with the right size and a valid footer to the
 * `damaged` ones. Records a missing-copy row for each `missing` and each `damaged` bucket.
 */
export const lay = Effect.fnUntraced(function* (
  world: World,
  options: {
    readonly present: ReadonlyArray<string>
    readonly missing: ReadonlyArray<string>
    readonly damaged?: ReadonlyArray<string>
    readonly size?: number
    readonly bucketSet?: string
  }
) {
  const { present, missing, damaged = [], size, bucketSet = QUORUM_SET } = options
  const address = { ...(yield* makeAddress), bucketSet }
  const bytes = segmentBytes(address, size)
  const key = segmentKey(address)
  for (const name of present) yield* bucketOf(world, name).inner.put(key, [bytes])
  const wrong = Buffer.from(bytes)
  wrong[100]! ^= 1
  for (const name of damaged) yield* bucketOf(world, name).inner.put(key, [wrong])
  const rowOf = (bucket: string) => ({ segmentId: address.segmentId, objectKey: key, bucket })
  yield* world.metadata.recordMissingCopies([
    ...missing.map(rowOf),
    ...damaged.map((bucket) => ({ ...rowOf(bucket), isDamaged: true as const }))
  ])
  return { address, key, bytes, wrong }
})

/** Advances the clock in small steps, because the work that a step wakes needs many turns to finish. */
export const pass = Effect.fnUntraced(function* (ms: number, steps = 100) {
  for (let step = 0; step < steps; step++) yield* TestClock.adjust(ms / steps)
})

export const bucketOf = (world: World, name: string) => world.buckets.find((bucket) => bucket.name === name)!

interface Options extends WorldOptions {
  readonly others?: ReadonlyArray<AgentRecord>
  readonly peers?: PeerDirectory["Service"]
  readonly absence?: Absence
  readonly checkUnswept?: Repairer.RepairOptions["checkUnswept"]
  readonly isAbandoned?: boolean
  readonly stay?: Stay
  /** The segments that the log refers to. */
  readonly referred?: ReadonlyArray<{ readonly address: SegmentAddress; readonly bytes: Buffer }>
  readonly isOurs?: boolean
}

const sourceOf = (world: World, { referred = [] }: Options): ScrubSource => ({
  store: world.metadata,
  shard: 0,
  residents: Effect.sync(() => {
    const segments = referred.map(({ address, bytes }) => [
      address.segmentId,
      { ...address, seq: 1, ackedBuckets: [], segmentBytes: bytes.length, blockOffsets: [0, bytes.length] }
    ])
    return {
      seq: 1,
      closedThroughMs: -1,
      segments: new Map(segments as never),
      isAll: true,
      abandoned: NOTHING_ABANDONED
    }
  }),
  nowMs: () => 1_000_000
})

export const start = Effect.fnUntraced(function* (options: Options = {}) {
  const world = yield* makeWorld(options)
  const begin = Repairer.make({
    ...repairBudgetOf({ ...defaultSettings, ...options.settings }),
    buckets: world.buckets.map(({ bucket }) => bucket),
    bucketSets: new Map([
      [
        QUORUM_SET,
        {
          name: QUORUM_SET,
          buckets: world.buckets.map(({ name }) => name),
          writes: 2,
          failureDomain: "region" as const
        }
      ]
    ]),
    region: "r3",
    zone: "r3",
    readPreference: ["r1", "r2"],
    getTimeoutMs: limits.getTimeoutMs,
    isAbandoned: () => options.isAbandoned ?? false,
    checkUnswept: options.checkUnswept ?? (() => Effect.succeed(false)),
    judgeAbsence: () => Effect.succeed(options.absence ?? "lost"),
    source: sourceOf(world, options),
    isOurs: () => Effect.succeed(options.isOurs ?? true),
    stayIn: () => options.stay ?? "stays"
  }).pipe(
    Effect.provideService(MetadataStore, world.metadata),
    Effect.provideService(QuorumStatus, world.status),
    Effect.provideService(PeerDirectory, options.peers ?? peersOf(SELF, [SELF, ...(options.others ?? [])]))
  )
  return { world, begin }
})
