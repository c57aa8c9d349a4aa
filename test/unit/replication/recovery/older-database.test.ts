/**
 * Goal: an agent does not start on a backup whose records can still be recovered, and starts wherever that is not proven.
 * Method: a log in a store of memory, and buckets into which the lost database's agents have put segments and a restore guard.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber, Logger } from "effect"
import { TestClock } from "effect/testing"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import * as MemoryStore from "#backends/object/memory.ts"
import { isOpen, readLosses } from "#core/log/tail/log-history.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { refuseOlderDatabase } from "#replication/recovery/older-database.ts"
import { scrubLimits } from "#replication/copies/limits.ts"
import { adoptRestoreGuards, restoreGuardKey } from "#replication/copies/scrub/restore-guard.ts"
import { ScrubLog } from "../copies/scrub/scrub-world.ts"

const BACKUP_MS = 1_800_000_000_000

/** Times are after the backup's last row. */
const restored = Effect.fnUntraced(function* (lost: { readonly segmentMs?: number; readonly guardMs?: number }) {
  const store = yield* memoryMetadata.make
  const bucket: Bucket = { name: "b1", region: "r1", zone: "r1", store: MemoryStore.make({ bucket: "b1" }) }
  const log = new ScrubLog({ store, buckets: [bucket.store], nowMs: BACKUP_MS })
  yield* log.begin()
  yield* log.lay()
  if (lost.segmentMs !== undefined) yield* log.put({ createdAtMs: BACKUP_MS + lost.segmentMs })
  if (lost.guardMs !== undefined) {
    yield* bucket.store.put(restoreGuardKey("ab".repeat(16), BACKUP_MS + lost.guardMs), [Buffer.from("{}")])
  }
  const starts = (buckets = [bucket]) =>
    refuseOlderDatabase(
      { store, state: log.state, bucketSets: [{ name: QUORUM_SET }, { name: "local=east" }] },
      buckets
    ).pipe(Effect.isSuccess, Effect.provide(Logger.layer([])))
  return { store, bucket, log, starts }
})

describe("an agent on a database from a backup", () => {
  it.effect("does not start, and notes the loss for the others, though another bucket hangs", () =>
    Effect.gen(function* () {
      const { store, bucket, starts } = yield* restored({ segmentMs: 1_000, guardMs: 60_000 })
      const hanging = { ...bucket, name: "b2", store: { ...bucket.store, list: () => Effect.never } }
      const starting = yield* Effect.forkChild(starts([hanging, bucket]))
      yield* TestClock.adjust(scrubLimits.restoreCheckMs)
      assert.isFalse(yield* Fiber.join(starting))
      assert.isTrue(isOpen(yield* readLosses(store, 0)))
    })
  )

  it.effect("does not start if the only later records are in a local set", () =>
    Effect.gen(function* () {
      const { log, starts } = yield* restored({ guardMs: 60_000 })
      yield* log.put({ createdAtMs: BACKUP_MS + 1_000, bucketSet: "local=east" })
      assert.isFalse(yield* starts())
    })
  )

  it.effect.each([
    ["a segment was never committed, as after any crash", { segmentMs: 1_000 }],
    ["no record came after the backup", { guardMs: 60_000 }],
    ["the only segment is later than the guard", { segmentMs: 61_000, guardMs: 60_000 }]
  ] as const)("starts where %s", ([, lost]) =>
    Effect.gen(function* () {
      assert.isTrue(yield* (yield* restored(lost)).starts())
    })
  )

  it.effect("starts although the database fails once during the check", () =>
    Effect.gen(function* () {
      const { store, bucket, log } = yield* restored({ guardMs: 60_000 })
      const errors = [
        new MetadataError({ reason: "Unavailable", outcome: "definite", operation: "progress", cause: "down" })
      ]
      const progress = (name) => (errors.length > 0 ? Effect.fail(errors.pop()) : store.progress(name))
      const parts = { store: { ...store, progress }, state: log.state, bucketSets: [{ name: QUORUM_SET }] }
      const starting = yield* Effect.forkChild(refuseOlderDatabase(parts, [bucket]))
      while (starting.pollUnsafe() === undefined) yield* TestClock.adjust(10)
      yield* Fiber.join(starting)
      assert.isEmpty(errors)
    })
  )

  it.effect("starts where the log has gone on since, and after a recovery", () =>
    Effect.gen(function* () {
      const goneOn = yield* restored({ segmentMs: 1_000, guardMs: 60_000 })
      goneOn.log.nowMs += 70_000
      yield* goneOn.log.lay()
      assert.isTrue(yield* goneOn.starts())
      const { store, bucket, starts } = yield* restored({ segmentMs: 1_000, guardMs: 60_000 })
      yield* adoptRestoreGuards(store, [bucket])
      assert.isTrue(yield* starts())
    })
  )
})
