/** Tests when an agent logs and publishes that a role is missing. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { CommitLog } from "#core/log/commit-log.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { statusLimits } from "#reports/status/limits.ts"
import { watchRoles } from "#reports/status/role-watch.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { memberOf } from "../../../samples/profiles.ts"
import { observedMetrics } from "../../bin/observed-metrics.ts"

const SELF = memberOf(1, "east", ["serve", "sequence"])
const WORKER = memberOf(2, "east", ["background"])

const startWatch = Effect.gen(function* () {
  const logs = new LogCollector()
  const { metrics, observed } = observedMetrics()
  let others = []
  yield* watchRoles([{ name: "east" }, { name: "west" }]).pipe(
    Effect.provideService(PeerDirectory, { self: SELF, allMembers: () => [SELF, ...others] }),
    Effect.provideService(CommitLog, { state: { holder: SELF, configured: () => [] } }),
    Effect.provideService(Metrics, metrics),
    Effect.provide(logs.layer)
  )
  const checkWith = (members, checks: number) => {
    others = members
    return TestClock.adjust(checks * statusLimits.rolesCheckMs)
  }
  const published = () =>
    observed("meridian_role_missing").flatMap(({ value, attributes }) => (value ? [attributes.role] : []))
  return { logs, checkWith, published }
})

describe("an agent", () => {
  it.effect("reports a missing role once, and again when the role is back", () =>
    Effect.gen(function* () {
      const { logs, checkWith, published } = yield* startWatch
      yield* checkWith([], 4)
      assert.deepStrictEqual(published(), ["background"])
      yield* checkWith([WORKER], 4)
      assert.deepStrictEqual(published(), [])
      assert.deepStrictEqual(logs.lines(), [
        'Warn role.missing {"role":"background"}',
        'Info role.no_longer_missing {"role":"background"}'
      ])
    })
  )

  it.effect("ignores a role that is missing briefly, or only in another region", () =>
    Effect.gen(function* () {
      const { logs, checkWith } = yield* startWatch
      yield* checkWith([], 1)
      yield* checkWith([WORKER, memberOf(3, "west", ["mirror"])], 4)
      assert.deepStrictEqual(logs.events(), [])
    })
  )
})
