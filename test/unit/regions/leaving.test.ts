// A stopping agent waits for a request that cannot complete only while another agent is running.
import { assert, it } from "@effect/vitest"
import { Clock, Context, Effect, Fiber, Layer } from "effect"
import { TestClock } from "effect/testing"
import { Agent } from "#core/agent/agent.ts"
import { SequencerView } from "#core/log/sequenced-log.ts"
import { ClusterView } from "#core/ports/cluster-view.ts"
import * as leaving from "#regions/leaving.ts"
import { regionLimits } from "#regions/limits.ts"
import { Membership } from "#regions/membership.ts"

const { leaveMs, leaveAloneMs, leaveCheckMs } = regionLimits

it.effect.each([
  { otherLeavesAtMs: 0, expectedMs: leaveAloneMs },
  { otherLeavesAtMs: 2_000, expectedMs: 2_000 + leaveAloneMs },
  { otherLeavesAtMs: Infinity, expectedMs: leaveMs }
])("the shutdown ends soon after the last other agent has left (%o)", ({ otherLeavesAtMs, expectedMs }) =>
  Effect.gen(function* () {
    const others = Effect.map(Clock.currentTimeMillis, (nowMs) => (nowMs < otherLeavesAtMs ? [{ region: "a" }] : []))
    const services = Context.empty().pipe(
      Context.add(Agent, { drainShares: Effect.void, connectionCount: () => 1, endQuiet: () => Effect.void }),
      Context.add(Membership, { self: { region: "a" }, others, leave: Effect.void, refuseClients: () => {} }),
      Context.add(ClusterView, { brokers: () => [] }),
      Context.add(SequencerView, { isActing: () => false })
    )
    const agent = Effect.andThen(Layer.build(leaving.layer({ membershipTtlMs: 3_000 })), Effect.interrupt)
    const stop = Effect.andThen(Effect.exit(Effect.scoped(agent)), Clock.currentTimeMillis)
    const stopped = yield* Effect.forkChild(Effect.provide(stop, services))
    yield* TestClock.adjust(2 * leaveMs)
    assert.closeTo(yield* Fiber.join(stopped), expectedMs, leaveCheckMs)
  })
)
