/** Requests count against the quotas that the log has for their client. */
import { assert, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { TestClock } from "effect/testing"
import { makeRequestQuotas } from "#core/agent/quotas/request-quotas.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { LimitUsage, LimitUsages } from "#core/telemetry/limit-usage.ts"

/** Returns a function that starts a request of a client with this quota. */
const startWithQuota = Effect.fnUntraced(function* (name, value) {
  const state = {
    configured: () => [{ type: "quota", name: '[["client-id",null]]' }],
    configsOf: () => new Map([[name, value]])
  }
  const log = { state, onApplied: () => () => {} } as unknown as CommitLog["Service"]
  const quotas = yield* makeRequestQuotas(log, yield* Clock.Clock)
  return (api) => quotas.begin(api, { principal: "User:app", clientId: "app" }, 100)!
})

it.effect("throttles a client whose requests keep worker threads busy", () =>
  Effect.gen(function* () {
    const begin = yield* startWithQuota("request_percentage", "10")
    assert.strictEqual(begin(Produce).complete(100), 0)
    const heavy = begin(Produce)
    heavy.countWork(60_000)
    assert.isAbove(heavy.complete(100), 0)
  })
)

it.effect("throttles a share consumer whose responses exceed consumer_byte_rate", () =>
  Effect.gen(function* () {
    const begin = yield* startWithQuota("consumer_byte_rate", "1000")
    assert.strictEqual(begin(ShareFetch).complete(100), 0)
    assert.isAbove(begin(ShareFetch).complete(1_000_000), 0)
  })
)

it.effect("reports the quota as reached for as long as a client is throttled", () =>
  Effect.gen(function* () {
    const usages = new LimitUsages()
    const begin = yield* Effect.provideService(startWithQuota("consumer_byte_rate", "1000"), LimitUsage, usages)
    begin(ShareFetch).complete(100)
    usages.sample(false)
    assert.deepStrictEqual(usages.ratios(), { client_quotas: 0 })
    const throttleMs = begin(ShareFetch).complete(15_000)
    for (const stepMs of [throttleMs, 500, 1_000]) {
      yield* TestClock.adjust(stepMs)
      usages.sample(false)
    }
    assert.deepStrictEqual(usages.ratios(), { client_quotas: 0.5 })
  })
)
