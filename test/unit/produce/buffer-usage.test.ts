/** Goal: the usage of the segments in flight is that of the clients' buffer, also on an agent that runs mirrors. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { LimitUsage, LimitUsages } from "#core/telemetry/limit-usage.ts"
import { pending, setUp } from "./buffer-world.ts"

it.effect("reports the clients' segments after the mirrors' buffer has started", () =>
  Effect.gen(function* () {
    const clients = yield* setUp({ segmentsInFlight: 2 })
    yield* setUp({ isForMirrors: true })
    yield* clients.send(pending(0))
    const usages = yield* LimitUsage
    usages.sample(false)
    assert.strictEqual(usages.ratios().segments_in_flight, 0.5)
  }).pipe(Effect.provideService(LimitUsage, new LimitUsages()))
)
