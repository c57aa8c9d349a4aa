/** The time that worker threads spend on a request counts against `request_percentage`. The test clock stands still. */
import { assert, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { makeRequestQuotas } from "#core/agent/quotas/request-quotas.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"

it.effect("throttles a client whose requests keep worker threads busy", () =>
  Effect.gen(function* () {
    const state = {
      configured: () => [{ type: "quota", name: '[["client-id",null]]' }],
      configsOf: () => new Map([["request_percentage", "10"]])
    }
    const log = { state, onApplied: () => () => {} } as unknown as CommitLog["Service"]
    const quotas = yield* makeRequestQuotas(log, yield* Clock.Clock)
    const begin = () => quotas.begin(Produce, { principal: "User:app", clientId: "app" }, 100)!
    assert.strictEqual(begin().complete(100), 0)
    const heavy = begin()
    heavy.countWork(60_000)
    assert.isAbove(heavy.complete(100), 0)
  })
)
