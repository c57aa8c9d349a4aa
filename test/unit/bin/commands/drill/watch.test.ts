/** Goal: a drill ends when the region is whole again, whatever its agents are called then. Method: a database that a test fills, with its clock. */
import { assert, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { drillLimits } from "../../../../../bin/commands/drill/limits.ts"
import { type Screen } from "../../../../../bin/commands/drill/screen.ts"
import { startWatch } from "../../../../../bin/commands/drill/watch.ts"

it.effect("a region has healed when it has as many agents as before, under any names", () =>
  Effect.gen(function* () {
    const clock = yield* Clock.Clock
    const agentsOf = (...names: ReadonlyArray<string>) =>
      names.map((name) => ({ name, region: name.split("-")[0], session: "0".repeat(32) }))
    let agents = agentsOf("west-a", "west-b", "east-a")
    const { healed } = yield* startWatch({
      store: {
        agents: Effect.sync(() => agents),
        shardNotes: Effect.succeed([]),
        missingCopies: () => Effect.succeed([])
      } as never,
      topology: { buckets: [] } as never,
      region: "west",
      screen: { now: () => clock.currentTimeMillisUnsafe(), report: () => {} } as unknown as Screen
    })
    agents = agentsOf("east-a", "west-c")
    const healing = yield* Effect.forkChild(healed, { startImmediately: true })
    yield* TestClock.adjust(drillLimits.drillHealedMs * 3)
    assert.isUndefined(healing.pollUnsafe())
    agents = agentsOf("east-a", "west-c", "west-d")
    yield* TestClock.adjust(drillLimits.drillHealedMs * 2)
    assert.isNumber(yield* Fiber.join(healing))
  }).pipe(Effect.scoped)
)
