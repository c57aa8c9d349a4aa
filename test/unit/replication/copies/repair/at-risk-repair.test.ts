/** At-risk repair confirms a segment only at its quorum, and backs off until then. It runs on a fake log. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { startAtRiskRepair } from "#replication/copies/repair/at-risk-repair.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { agentIn, makeAddress, makeWorld, peersOf } from "../../quorum/quorum-world.ts"
import { segmentBytes } from "../../segment-bytes.ts"
import { pass } from "../tiering/tiering-world.ts"

it.effect("backs off while only two buckets of a quorum of three work, and confirms when a third returns", () =>
  Effect.gen(function* () {
    const places = [1, 2, 3, 4, 5].map((n) => ({ region: `r${n}` }))
    const world = yield* makeWorld({ places, set: { writes: 3 }, region: "r2", zone: "r2" })
    const address = yield* makeAddress
    const bytes = segmentBytes(address)
    yield* world.buckets[0].inner.put(segmentKey(address), [bytes])
    for (const { plan } of world.buckets.slice(2)) plan.add({ fault: { kind: "bucket-vanished" } })
    let reads = 0
    const buckets = world.buckets.map(({ bucket }) => {
      const get = (...args) => {
        if (bucket.name === "b2") reads++
        return bucket.store.get(...args)
      }
      return { ...bucket, store: { ...bucket.store, get } }
    })
    const atRisk = new Map([
      [address.segmentId, { ...address, segmentBytes: bytes.length, ackedBuckets: ["b1"], region: "r1" }]
    ])
    const submit = ({ segmentIds }) => Effect.sync(() => segmentIds.forEach((id) => atRisk.delete(id)))
    const set = { name: QUORUM_SET, buckets: buckets.map(({ name }) => name), writes: 3, failureDomain: "region" }
    const options = {
      buckets,
      bucketSets: new Map([[QUORUM_SET, set]]),
      region: "r2",
      zone: "r2",
      readPreference: [],
      getTimeoutMs: 5_000,
      bytesPerSecond: 1e9,
      bytesInFlight: 1e8
    }
    yield* startAtRiskRepair({ state: { atRisk }, nowMs: () => 0, submit }, options).pipe(
      Effect.provideService(MetadataStore, world.metadata),
      Effect.provideService(QuorumStatus, world.status),
      Effect.provideService(PeerDirectory, peersOf(agentIn("r2"))),
      Effect.provideService(Metrics, { observe: () => Effect.void, record: { copyLagMs: () => {} } })
    )
    yield* pass(120_000, 480)
    assert.strictEqual(atRisk.size, 1)
    assert.isAbove(reads, 0)
    assert.isAtMost(reads, 40)
    world.buckets[2].plan.clear()
    yield* pass(60_000, 240)
    assert.strictEqual(atRisk.size, 0)
  })
)
