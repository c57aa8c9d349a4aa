/** Goal: a command skips a bucket only after several attempts. Method: a bucket in memory whose first reads hang. */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { putIdentity } from "#replication/buckets/bucket-identity.ts"
import { inspectWithRetries } from "../../../../../bin/commands/shared/offline-buckets.ts"
import { idOf } from "../../../log/log-builders.ts"

it.effect.each([
  [2, "marked"],
  [3, "unknown"]
] as const)("a bucket whose first %i reads time out is %s", ([timeouts, kind]) =>
  Effect.gen(function* () {
    const store = makeMemoryBucket({ bucket: "b1" })
    yield* putIdentity(store, { clusterId: idOf("cluster", 1), id: idOf("nonce", 1), emptySinceMs: 0 })
    let reads = 0
    const get = (key: string) => Effect.suspend(() => (++reads <= timeouts ? Effect.never : store.get(key)))
    const inspection = yield* Effect.forkChild(inspectWithRetries({ ...store, get }))
    yield* TestClock.adjust("1 minute")
    assert.equal((yield* Fiber.join(inspection)).kind, kind)
  })
)
