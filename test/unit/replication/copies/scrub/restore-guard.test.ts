/**
 * Goal: a database that is older than what the buckets were used for, or a copy of one that is in use, is recognised by what the
 * buckets say, and a database that is neither never is.
 * Method: two buckets in memory behind fault plans; a backup is a database without the notes that were made after it.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import * as faulty from "../../../../fakes/faulty-object-store.ts"
import * as memory from "#backends/object/memory.ts"
import { findKeyProblem } from "#backends/object/request-check.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { parseSegmentKey } from "#core/segment/segment-key.ts"
import {
  type GuardWriter,
  RESTORE_GUARD_PREFIX,
  writeRestoreGuard,
  laterLogText,
  restoreGuardKey,
  readRestoreGuards
} from "#replication/copies/scrub/restore-guard.ts"

const ONE = "0a".repeat(16)
const TWO = "0b".repeat(16)

const makeWorld = Effect.gen(function* () {
  const plans = [new faulty.FaultPlan(), new faulty.FaultPlan()]
  const inner = ["b1", "b2"].map((bucket) => memory.make({ bucket }))
  const buckets = inner.map((store, index) => ({
    name: store.bucket,
    region: store.bucket,
    zone: store.bucket,
    store: faulty.make(store, plans[index]!)
  }))
  const look = (store: MetadataStore["Service"]) => readRestoreGuards(store, buckets)
  /** As an agent does it now and then. */
  const tick = Effect.fnUntraced(function* (store: MetadataStore["Service"], who: string | GuardWriter, atMs: number) {
    const writer = typeof who === "string" ? { id: who, notedMs: 0 } : who
    yield* writeRestoreGuard(store, buckets, { writer, atMs, known: (yield* look(store)).known })
  })
  const keys = Effect.forEach(inner, (store) =>
    Effect.map(store.list({ prefix: RESTORE_GUARD_PREFIX, limit: 10 }), (heads) => heads.map(({ key }) => key))
  )
  return { plans, buckets, look, tick, keys, database: yield* memoryMetadata.make, backup: yield* memoryMetadata.make }
})

describe("buckets", () => {
  it("hold guards under keys that stores take and that are no segments'", () => {
    assert.isUndefined(findKeyProblem(restoreGuardKey(ONE, 5)))
    assert.isUndefined(parseSegmentKey(restoreGuardKey(ONE, 5)))
  })

  it.effect("know a database that is theirs, whichever agent wrote the guard, and hold one guard each", () =>
    Effect.gen(function* () {
      const { database, look, tick, keys } = yield* makeWorld
      assert.isUndefined((yield* look(database)).later)
      yield* tick(database, ONE, 5)
      yield* tick(database, ONE, 7)
      yield* tick(database, TWO, 9)
      assert.isUndefined((yield* look(database)).later)
      assert.deepStrictEqual(yield* keys, [[restoreGuardKey(TWO, 9)], [restoreGuardKey(TWO, 9)]])
    })
  )

  it.effect("hold no more of them while one bucket is away, however long", () =>
    Effect.gen(function* () {
      const { plans, database, buckets, look, tick, keys } = yield* makeWorld
      yield* tick(database, TWO, 4)
      const remove = plans[1]!.add({ fault: { kind: "bucket-vanished" } })
      const writer = { id: ONE, notedMs: 0 }
      // As an agent does that cannot read all of them.
      for (let atMs = 5; atMs < 15; atMs++)
        yield* writeRestoreGuard(database, buckets, { writer, atMs, known: undefined })
      assert.deepStrictEqual((yield* keys)[0], [restoreGuardKey(ONE, 14), restoreGuardKey(TWO, 4)])
      remove()
      yield* tick(database, writer, 15)
      assert.deepStrictEqual(yield* keys, [[restoreGuardKey(ONE, 15)], [restoreGuardKey(ONE, 15)]])
      assert.isUndefined((yield* look(database)).later)
    })
  )

  it.effect("show a database from a backup that the log was further, also where the backup knows the agent", () =>
    Effect.gen(function* () {
      const { database, backup, look, tick } = yield* makeWorld
      for (const store of [database, backup]) yield* tick(store, ONE, 5)
      assert.isUndefined((yield* look(backup)).later)
      yield* tick(database, ONE, 7)
      const { later } = yield* look(backup)
      assert.deepStrictEqual(later, { bucket: "b1", key: restoreGuardKey(ONE, 7), atMs: 7 })
      assert.include(laterLogText(later!), restoreGuardKey(ONE, 7))
      yield* tick(backup, TWO, 9)
      assert.isDefined((yield* look(backup)).later, "it does not delete what it does not know")
    })
  )

  it.effect("show both of two databases that are in use at once", () =>
    Effect.gen(function* () {
      const { database, backup, look, tick } = yield* makeWorld
      yield* tick(backup, TWO, 5)
      yield* tick(database, ONE, 6)
      yield* tick(backup, TWO, 7)
      assert.isDefined((yield* look(database)).later)
      assert.isDefined((yield* look(backup)).later)
    })
  )

  it.effect("show it to an agent whose database went back while it ran, also after it has written a guard again", () =>
    Effect.gen(function* () {
      const { database, backup, look, tick } = yield* makeWorld
      const writer = { id: ONE, notedMs: 0 }
      yield* tick(database, writer, 5)
      // On what a replica had of the database.
      yield* tick(backup, writer, 6)
      yield* tick(backup, writer, 7)
      assert.deepStrictEqual((yield* look(backup)).later, { bucket: "b1", key: restoreGuardKey(ONE, 5), atMs: 5 })
    })
  )

  it.effect("say nothing where one of them does not answer; what it has is left to it", () =>
    Effect.gen(function* () {
      const { plans, database, backup, buckets, look, tick, keys } = yield* makeWorld
      yield* tick(database, ONE, 5)
      const remove = plans[1]!.add({ fault: { kind: "bucket-vanished" } })
      assert.strictEqual((yield* Effect.flip(look(backup)))._tag, "ObjectStoreError")
      yield* writeRestoreGuard(database, buckets, {
        writer: { id: TWO, notedMs: 0 },
        atMs: 6,
        known: undefined
      })
      remove()
      assert.deepStrictEqual((yield* keys)[1], [restoreGuardKey(ONE, 5)])
      assert.isDefined((yield* look(backup)).later)
      assert.isUndefined((yield* look(database)).later)
    })
  )
})
