/** Goal: no recovery drops a pin of a lost region without consent. Method: the real guards in recovery-world.ts. */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { recoveryLimits } from "#replication/recovery/limits.ts"
import { readPinGuards, withPinGuards } from "#replication/recovery/pin-guards.ts"
import { readRestoreGuards } from "#replication/scrub/restore-guard.ts"
import { isOwnKey } from "#replication/scrub/verdict.ts"
import { createTopicOf } from "../log/log-builders.ts"
import { makeRecoveryWorld, produced } from "./recovery-world.ts"

const NOW_MS = Date.UTC(2026, 0)
const QUORUM = { name: "quorum", buckets: ["b1", "b2", "b3"], writes: 2, failureDomain: "region" } as const
const PIN = { ...createTopicOf("clicks", 7), configs: [[PLACEMENT_CONFIG, "local:b2"]] } as const

/** Starts an agent whose commands are lost with the database. Its PUTs to the buckets in `down` hang. */
const start = Effect.fnUntraced(function* ({ down = Array<string>(), used = Array<string>() } = {}) {
  const world = yield* makeRecoveryWorld()
  const buckets = world.buckets.map((bucket) =>
    down.includes(bucket.name) ? { ...bucket, store: { ...bucket.store, put: () => Effect.never } } : bucket
  )
  const submitted: Array<unknown> = []
  const submit = (command: unknown) => Effect.sync(() => submitted.push(command))
  const inner = { state: { usedLocalSets: new Set(used) }, submit }
  return { ...world, submitted, log: yield* withPinGuards(inner as never, { buckets, bucketSet: () => QUORUM }) }
})

for (const absence of ["unavailable", "removed"]) {
  it.live(`a recovery needs consent if a region that got its first pin after the backup is ${absence}`, () =>
    Effect.gen(function* () {
      const { log, put, recover } = yield* start()
      yield* log.submit(PIN)
      yield* put(1, [produced("pinned")], { bucketSet: "local=b2", holders: ["b2"] })
      assert.notInclude(yield* recover({ [absence]: ["b3"] }), "FAILED")
      const flags = { accept: true, [absence]: ["b2"] }
      assert.match(yield* recover(flags), /pinned topics may be missing[^]*loses its pin[^]*FAILED.*--accept-gaps/)
      assert.include(yield* recover({ ...flags, acceptGaps: true }), "agents can start now")
      assert.include(yield* recover({ accept: true }), "stored only in b2, and is pinned to it")
    })
  )
}

for (const [title, options, isAccepted] of [
  ["the first pin succeeds while one bucket is down", { down: ["b1"] }, true],
  ["the first pin is refused without a quorum", { down: ["b1", "b3"] }, false],
  ["a later pin needs no quorum", { down: ["b1", "b3"], used: ["local=b2"] }, true]
] as const) {
  it.effect(title, () =>
    Effect.gen(function* () {
      yield* TestClock.setTime(NOW_MS)
      const { log, submitted } = yield* start(options as never)
      const pin = yield* Effect.forkChild(Effect.isSuccess(log.submit(PIN)))
      yield* TestClock.adjust(recoveryLimits.pinGuardPutMs)
      assert.equal(yield* Fiber.join(pin), isAccepted)
      assert.deepEqual(submitted, isAccepted ? [PIN] : [])
    })
  )
}

it.effect("a first pin does not wait for the guards of other regions while a bucket hangs", () =>
  Effect.gen(function* () {
    yield* TestClock.setTime(NOW_MS)
    const { log } = yield* start({ down: ["b1"], used: ["local=b1", "local=b3"] })
    const pin = yield* Effect.forkChild(Effect.isSuccess(log.submit(PIN)))
    yield* TestClock.adjust(recoveryLimits.pinGuardWaitMs)
    assert.isTrue(yield* Fiber.join(pin))
  })
)

it.effect("a starting agent writes the guards of earlier pins, and the scrub leaves them alone", () =>
  Effect.gen(function* () {
    yield* TestClock.setTime(NOW_MS)
    const { store, buckets, storeOf } = yield* start({ used: ["local=b2"] })
    yield* TestClock.adjust(recoveryLimits.pinGuardPutMs)
    assert.deepEqual([...(yield* readPinGuards(buckets))], ["b2"])
    const [{ key }] = yield* storeOf("b1").list({ prefix: "", limit: 1 })
    assert.isTrue(isOwnKey(key))
    const { known, later } = yield* readRestoreGuards(store, buckets)
    assert.deepEqual([known.get("b1"), later], [[], undefined])
  })
)
