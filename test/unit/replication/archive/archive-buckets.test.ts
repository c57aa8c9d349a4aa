/**
 * Goal: the error for a missing quorum counts only the members of the quorum.
 * Method: three buckets in memory, of which one is leaving the set and one is unavailable.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { ArchiveBuckets } from "#replication/archive/archive-buckets.ts"
import { ArchiveWorld } from "./archive-world.ts"

it("does not report a leaving bucket as an available member", () => {
  const w = new ArchiveWorld()
  const set = { name: "quorum", buckets: ["b1", "b2"], leaving: ["b3"], writes: 2, failureDomain: "region" } as const
  const holders = w.access().buckets.holders()
  w.faults.b2.add({ fault: { kind: "bucket-vanished" } })
  const errors = Effect.flatMap(Effect.scope, (scope) => {
    const buckets = new ArchiveBuckets({ buckets: holders, bucketSet: () => set, scope })
    return Effect.all([Effect.flip(buckets.list("key")), Effect.flip(buckets.read("key", (bytes) => bytes))])
  })
  for (const { message } of w.run(Effect.scoped(errors))) assert.include(message, "1 of 2 buckets of set quorum")
})
