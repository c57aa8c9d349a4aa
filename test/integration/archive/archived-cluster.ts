/** Starts agents that a test can stop (cluster.ts), and reads their archive from the buckets, as a rebuild would. */
import { Effect } from "effect"
import * as entropy from "#backends/entropy.ts"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { ArchiveBuckets } from "#replication/archive/archive-buckets.ts"
import { readClosedAtMs } from "#replication/archive/close-marks.ts"
import { openArchive } from "#replication/archive/open-archive.ts"
import { openView } from "#replication/archive/view.ts"
import { type Fault, make as makeFaultyMetadata } from "../../fakes/faulty-metadata-store.ts"
import { FaultPlan, make as makeFaulty } from "../../fakes/faulty-object-store.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { steppedClock } from "../../support/stepped-clock.ts"
import { untilStepped } from "../../support/until.ts"
import { REGIONS, settingsOf, startStoppable } from "../cluster.ts"

export const QUORUM = { name: "quorum", buckets: REGIONS, writes: 2, failureDomain: "region" } as const
export const CUSTODY = { isShared: () => true, peerSecrets: () => [] }

/** Returns undefined if the buckets have no base yet. */
export const readArchive = Effect.fnUntraced(
  function* (buckets: ReadonlyArray<Bucket>) {
    const archive = yield* openArchive({
      buckets: new ArchiveBuckets({ buckets, bucketSet: () => QUORUM, scope: yield* Effect.scope }),
      custody: CUSTODY,
      entropy: yield* Entropy
    })
    if (archive === undefined) return undefined
    const { state, store } = yield* openView(archive, { scratch: yield* makeMemoryMetadata })
    return { state, store, base: archive.base, isClosed: (yield* readClosedAtMs(archive, state.seq)) !== undefined }
  },
  Effect.scoped,
  Effect.provide(entropy.layer)
)

export const untilArchived = (buckets: ReadonlyArray<Bucket>) => untilStepped("a base exists", readArchive(buckets))

export const settings = settingsOf({ "membership.ttl.ms": 1_000 })

/** `faults` applies to all buckets. */
export const startFirstAgent = Effect.gen(function* () {
  const nowMs = yield* steppedClock
  const database: { fault?: Fault } = {}
  const metadata = makeFaultyMetadata(yield* makeMemoryMetadata, () => database.fault)
  const faults = new FaultPlan()
  const stores = REGIONS.map((name) => {
    return { name, region: name, zone: name, store: makeFaulty(makeMemoryBucket({ bucket: name }), faults) }
  })
  const logs = new LogCollector()
  const start = (region: string, options: Partial<Parameters<typeof startStoppable>[0]> = { hasGuests: true }) =>
    Effect.provide(startStoppable({ name: region, region, settings, metadata, stores, ...options }), logs.layer)
  const first = yield* start(REGIONS[0])
  yield* untilArchived(stores)
  return { nowMs, metadata, database, faults, stores, logs, start, first }
})
