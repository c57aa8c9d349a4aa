/** Counts how often a sequencer reads the log that it writes itself, in virtual time. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { agentOf, inTime, makeWorld, setClock } from "../log-harness.ts"

const untilTrue = (condition) =>
  inTime(Effect.repeat(Effect.sleep(5), { until: () => condition() }).pipe(Effect.timeout(10_000)))

describe("an idle sequencer", () => {
  it.effect("reads the log about once a second, as an agent that gets updates does", () =>
    Effect.gen(function* () {
      yield* setClock
      let reads = 0
      const plan = ({ operation }) => void (reads += Number(operation === "read"))
      const { view } = yield* agentOf(yield* makeWorld, { plan })
      yield* untilTrue(view.isActing)
      reads = 0
      yield* inTime(Effect.sleep(5_000))
      assert.isAtLeast(reads, 4)
      assert.isAtMost(reads, 7)
    })
  )

  it.effect("learns from the database that it is deposed, if no agent can reach it", () =>
    Effect.gen(function* () {
      yield* setClock
      const [world, elsewhere] = [yield* makeWorld, yield* makeWorld]
      const first = yield* agentOf(world)
      yield* untilTrue(first.view.isActing)
      elsewhere.agents = 1
      const second = yield* agentOf({ ...elsewhere, store: world.store })
      yield* untilTrue(second.view.isActing)
      yield* inTime(Effect.sleep(logLimits.logPollUpdatedMs))
      assert.isFalse(first.view.isActing())
    })
  )
})
