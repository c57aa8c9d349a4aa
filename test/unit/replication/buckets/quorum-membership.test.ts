/**
 * Goal: an agent that still has the old topology never returns an evacuated and removed bucket to the quorum.
 * Method: one pass of an agent whose topology has a bucket that the log lacks, and whose cached list has only itself.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Layer } from "effect"
import { TestClock } from "effect/testing"
import { CommitLog } from "#core/log/commit-log.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { bucketMembersIn, declaredMembers, withBucketMembers } from "#regions/bucket-members.ts"
import { pinnedLeaseOf } from "#regions/pinned-lease.ts"
import { bucketLimits } from "#replication/buckets/limits.ts"
import * as QuorumMembership from "#replication/buckets/quorum-membership.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"

const topologyOf = (regions: ReadonlyArray<string>) => ({
  cluster: "test",
  regions: regions.map((name) => ({ name, zones: [] })),
  buckets: regions.map((name) => ({ name, region: name, zone: name })),
  bucketSets: new Map([["quorum", { name: "quorum", buckets: regions, writes: 2, failureDomain: "region" }]])
})
const self = { name: "a", nodeId: 1, region: "r3", session: "1".padEnd(32, "0") }
const other = { name: "b", nodeId: 2, region: "r1", session: "2".padEnd(32, "0") }

it.effect.each([
  { name: "a bucket joins if all live agents declare it", live: [self], joins: true },
  { name: "no bucket joins while the cached list lacks a live agent", live: [self, other], joins: false },
  {
    name: "no bucket joins without the agreement of a pinned-only agent",
    live: [self, pinnedLeaseOf(other)],
    joins: false
  },
  { name: "an agent that is not a member adds no bucket", live: [], joins: false },
  { name: "no bucket joins if the log changes during the check", live: [self], isOvertaken: true, joins: false }
])("$name", ({ live, isOvertaken, joins }) =>
  Effect.gen(function* () {
    let configs = withBucketMembers(new Map(), declaredMembers(topologyOf(["r1", "r2"])))
    const submit = ({ after }) =>
      Effect.sync(() => {
        configs = new Map(after)
        return { result: "configured" }
      })
    const agents = Effect.sync(() => {
      if (isOvertaken === true) configs = new Map(configs).set("r3", "drained")
      return live
    })
    const parts = { topology: topologyOf(["r1", "r2", "r3"]), incarnationOf: () => ({ id: "", emptySinceMs: 0 }) }
    yield* Layer.build(QuorumMembership.layer(parts as never)).pipe(
      Effect.provideService(CommitLog, { state: { configsOf: () => configs }, nowMs: () => 1_000, submit } as never),
      Effect.provideService(MetadataStore, { agents } as never),
      Effect.provideService(PeerDirectory, { self, members: () => [self], allAgents: () => [self] } as never),
      Effect.provideService(PeerLinks, {} as never),
      Effect.provideService(QuorumStatus, { buckets: () => [{ name: "r3", writes: "healthy" }] } as never)
    )
    yield* TestClock.adjust(bucketLimits.bucketUpkeepMs)
    assert.strictEqual(bucketMembersIn(configs).has("r3"), joins)
  })
)
