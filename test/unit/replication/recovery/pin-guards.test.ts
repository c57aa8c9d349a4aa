/** Goal: no recovery drops a pin of a lost region without consent. Method: the real guards in recovery-world.ts. */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { readPinGuards, withPinGuards } from "#replication/recovery/pin-guards.ts"
import { isOwnKey } from "#replication/scrub/full-scrub.ts"
import { readRestoreGuards } from "#replication/scrub/restore-guard.ts"
import { createTopicOf } from "../../log/log-builders.ts"
import { makeRecoveryWorld, produced } from "./recovery-world.ts"

const NOW_MS = Date.UTC(2026, 0)
const PUT_TIMEOUT_MS = 20_000
const QUORUM = { name: "quorum", buckets: ["b1", "b2", "b3"], writes: 2, failureDomain: "region" } as const
const PIN = { ...createTopicOf("clicks", 7), configs: [[PLACEMENT_CONFIG, "local:b2"]] } as const

/** Starts an agent whose commands are lost with the database. Its PUTs to the buckets in `down` hang. */
const start = Effect.fnUntraced(function* ({ down = Array<string>(), used = Array<string>(), putMs = 0 } = {}) {
  const world = yield* makeRecoveryWorld()
  const buckets = world.buckets.map(({ store, ...bucket }) => {
    const put: typeof store.put = (...args) =>
      down.includes(bucket.name) ? Effect.never : Effect.delay(store.put(...args), putMs)
    return { ...bucket, store: { ...store, put } }
  })
  const submitted: Array<unknown> = []
  const submit = (command: unknown) => Effect.sync(() => submitted.push(command))
  const inner = { state: { usedLocalSets: new Set(used) }, submit }
  const options = { buckets, bucketSet: () => QUORUM, putTimeoutMs: PUT_TIMEOUT_MS }
  return { ...world, submitted, log: yield* withPinGuards(inner as never, options) }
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
  ["the first pin waits for slow buckets as long as a segment does", { putMs: PUT_TIMEOUT_MS - 1 }, true],
  ["the first pin is refused without a quorum", { down: ["b1", "b3"] }, false],
  ["a later pin needs no quorum", { down: ["b1", "b3"], used: ["local=b2"] }, true]
] as const) {
  it.effect(title, () =>
    Effect.gen(function* () {
      yield* TestClock.setTime(NOW_MS)
      const { log, submitted } = yield* start(options as never)
      const pin = yield* Effect.forkChild(Effect.isSuccess(log.submit(PIN)))
      yield* TestClock.adjust(PUT_TIMEOUT_MS)
      assert.equal(yield* Fiber.join(pin), isAccepted)
      assert.deepEqual(submitted, isAccepted ? [PIN] : [])
    })
  )
}

it.effect("a first pin waits neither for a hanging bucket nor for the guards of other regions", () =>
  Effect.gen(function* () {
    yield* TestClock.setTime(NOW_MS)
    const { log } = yield* start({ down: ["b1"], used: ["local=b1", "local=b3"] })
    const pin = yield* Effect.forkChild(Effect.isSuccess(log.submit(PIN)))
    yield* TestClock.adjust(PUT_TIMEOUT_MS / 2)
    assert.isTrue(yield* Fiber.join(pin))
  })
)

it.effect("a refused first pin succeeds once the buckets are back", () =>
  Effect.gen(function* () {
    yield* TestClock.setTime(NOW_MS)
    const down = ["b1", "b3"]
    const { log } = yield* start({ down })
    for (const isAccepted of [false, true]) {
      const pin = yield* Effect.forkChild(Effect.isSuccess(log.submit(PIN)))
      yield* TestClock.adjust(PUT_TIMEOUT_MS)
      assert.equal(yield* Fiber.join(pin), isAccepted)
      down.pop()
    }
  })
)

it.effect("a starting agent writes the guards of earlier pins, and the scrub leaves them alone", () =>
  Effect.gen(function* () {
    yield* TestClock.setTime(NOW_MS)
    const { store, buckets, storeOf } = yield* start({ used: ["local=b2"] })
    yield* TestClock.adjust(PUT_TIMEOUT_MS)
    assert.deepEqual([...(yield* readPinGuards(buckets))], ["b2"])
    const [{ key }] = yield* storeOf("b1").list({ prefix: "", limit: 1 })
    assert.isTrue(isOwnKey(key))
    const { known, later } = yield* readRestoreGuards(store, buckets)
    assert.deepEqual([known.get("b1"), later], [[], undefined])
  })
)
