/**
 * Goal: that the database's disk is full is known from whatever write met it, told once, and believed until there is room again,
 * also where nobody writes any more. Method: a store in memory whose writes find no room, on a test clock.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import * as faultyMetadata from "../../../../fakes/faulty-metadata-store.ts"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import { DatabaseSpace } from "#reports/status/overview/database-space.ts"
import { statusLimits } from "#reports/status/limits.ts"
import { instrument } from "../../../../../bin/agent/instrumented-metadata.ts"
import { LogCollector } from "../../../../support/log-collector.ts"

const makeWorld = Effect.gen(function* () {
  const logs = new LogCollector()
  const full = new Set<string>()
  const inner = faultyMetadata.make(yield* memoryMetadata.make, ({ operation }) =>
    full.has(operation) ? { kind: "fail-before", reason: "StorageFull", outcome: "definite" } : undefined
  )
  const room = new DatabaseSpace()
  const { store } = instrument(inner, room.ended)
  yield* room.startWatching(inner, 1).pipe(Effect.provide(logs.layer))
  const note = (value: number) => Effect.ignore(store.noteProgress({ name: "x", value }))
  return { logs, full, fullWhy: room.fullWhy, note, tail: store.tail(0) }
})

describe("a database without room", () => {
  it.effect("is known from any write, and not forgotten for reads that succeed", () =>
    Effect.gen(function* () {
      const { full, fullWhy, note, tail, logs } = yield* makeWorld
      full.add("noteProgress").add("writeIndexPages")
      yield* note(1)
      assert.include(fullWhy(), "planned fault")
      for (let waitedMs = 0; waitedMs < 120_000; waitedMs += 5_000) {
        yield* TestClock.adjust(5_000)
        yield* tail
        assert.isDefined(fullWhy())
      }
      assert.deepStrictEqual(logs.events(), ["database.full"])
      full.clear()
      yield* note(2)
      assert.isUndefined(fullWhy())
      yield* TestClock.adjust(statusLimits.readinessProbeMs)
      assert.deepStrictEqual(logs.events().slice(1), ["database.no_longer_full"])
    })
  )

  it.effect("is well again without a write of the agent's", () =>
    Effect.gen(function* () {
      const { full, fullWhy, note } = yield* makeWorld
      full.add("noteProgress").add("writeIndexPages")
      yield* note(1)
      yield* TestClock.adjust(60_000)
      assert.isDefined(fullWhy())
      full.clear()
      yield* TestClock.adjust(statusLimits.databaseFullBelievedMs + statusLimits.readinessProbeMs)
      assert.isUndefined(fullWhy())
    })
  )

  it.effect("stays known while large writes fail, though small ones find room", () =>
    Effect.gen(function* () {
      const { full, fullWhy, note, tail } = yield* makeWorld
      full.add("noteProgress")
      for (let value = 1; value < 30; value++) {
        yield* note(value)
        yield* tail
        yield* TestClock.adjust(statusLimits.databaseFullBelievedMs / 2)
        assert.isDefined(fullWhy())
      }
    })
  )
})
