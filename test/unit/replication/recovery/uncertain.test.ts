/**
 * Goal: the report mentions every way in which the recovery may have lost, repeated or reordered a record.
 * Method: the real command on a database and buckets in memory (recovery-world.ts).
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeRecoveryWorld, produced, sequenced } from "./recovery-world.ts"

it.live("the report counts the batches that are dropped without a comparison, and states what no bucket shows", () =>
  Effect.gen(function* () {
    const { put, recover } = yield* makeRecoveryWorld()
    for (const [index, sequence] of [0, 1, 2, 3, 4, 5, 5, 0].entries())
      yield* put(60 * index, [sequenced(`v${sequence}`, sequence)])
    const printed = yield* recover({ accept: true })
    assert.match(printed, /^uncertain: in orders\/0, 1 batches .* were not compared$/m)
    for (const text of ["inline records", "vanished from all buckets", "by the clocks"]) assert.include(printed, text)
    assert.notMatch(printed, /earlier (invocations|recovery)/)
  })
)

it.live("the report of a second recovery lists the partitions whose gaps it fills out of order", () =>
  Effect.gen(function* () {
    const { put, recover, read } = yield* makeRecoveryWorld()
    yield* put(1, [produced("older")], { holders: ["b3"] })
    yield* put(2, [produced("newer"), produced("other", { partition: 1 })])
    yield* recover({ accept: true, unavailable: ["b3"] })
    const printed = yield* recover({ accept: true, searchAgain: true })
    assert.deepEqual(yield* read(), ["0 newer", "1 older"])
    assert.match(printed, /^uncertain: in orders\/0, .* follow newer ones[^]*earlier invocations/m)
    assert.notInclude(printed, "orders/1")
  })
)
