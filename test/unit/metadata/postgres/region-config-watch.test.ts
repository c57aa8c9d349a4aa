/**
 * Goal: a running agent finishes an interrupted region configuration, and reports the survival goal that the database
 * really has. Method: the watch on the test clock, against a model of the server (fake-cockroachdb.ts).
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { migrate } from "#backends/metadata/postgres/migrator.ts"
import { RegionConfigWatch } from "#backends/metadata/postgres/region-config-watch.ts"
import { configure, readDatabaseRegions } from "#backends/metadata/postgres/configure-regions.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { FakeCockroachDb, REGION_CONFIG } from "./fake-cockroachdb.ts"

const { regionsReadMs, regionsReadFailuresMax, regionsRetryMs, regionsRetryMaxMs } = metadataStoreLimits
const NOT_SURVIVING = "database.not_region_tolerant"

const call = <A>(work: () => Promise<A>): Effect.Effect<A, MetadataError> =>
  Effect.tryPromise({
    try: work,
    catch: (cause) => new MetadataError({ reason: "Unavailable", outcome: "definite", operation: "test", cause })
  })

/** The fake settles within microtasks, so one turn of the event loop finishes whatever is due. */
const settle = Effect.promise(() => new Promise((resolve) => void setImmediate(resolve)))
const advance = (ms: number): Effect.Effect<unknown> => Effect.andThen(TestClock.adjust(ms), settle)

const makeWatch = Effect.fnUntraced(function* (fault: FakeCockroachDb["fault"], mayConfigure = true) {
  const server = Object.assign(new FakeCockroachDb(), { fault })
  yield* call(() => migrate(server.session(), { cluster: "c", regionConfig: REGION_CONFIG }))
  const watch = new RegionConfigWatch({
    wanted: REGION_CONFIG,
    read: call(() => readDatabaseRegions(server.session().run)),
    configure: mayConfigure ? call(() => configure(server.session(), REGION_CONFIG, "if-due")) : undefined
  })
  return { server, run: watch.run, survival: watch.survival, ensureGoal: watch.ensureGoal }
})

const startAgent = Effect.fnUntraced(function* (...options: Parameters<typeof makeWatch>) {
  const { server, run, survival } = yield* makeWatch(...options)
  const logs = new LogCollector()
  assert.isUndefined(survival().actual)
  yield* Effect.forkScoped(Effect.provide(run, logs.layer), { startImmediately: true })
  yield* settle
  return { server, logs, survival }
})

describe("an agent on CockroachDB", () => {
  it.effect("sets a missing goal before it starts, waits out a failure, and refuses if it may not set it", () =>
    Effect.gen(function* () {
      const { server, ensureGoal } = yield* makeWatch({ sql: /SURVIVE/, code: "57014" })
      assert.isTrue((yield* Effect.flip(ensureGoal)).isRetryable)
      server.fault = { sql: /SURVIVE/, code: "42501" }
      assert.match(JSON.stringify(yield* ensureGoal), /"survives":"server".*42501/)
      server.fault = undefined
      assert.strictEqual((yield* ensureGoal).survives, "region")

      const manual = yield* makeWatch({ sql: /SURVIVE/, code: "57014" }, false)
      assert.match(JSON.stringify(yield* manual.ensureGoal), /"survives":"server".*metadata migrate/)
    })
  )

  it.effect("reports a half-finished region configuration once, and finishes it without a restart", () =>
    Effect.gen(function* () {
      const { server, logs, survival } = yield* startAgent({ sql: /ADD REGION/, code: "57014" })
      assert.deepInclude(survival().actual, { goal: "zone", regions: ["us-east-1"] })
      assert.include(survival().why, "57014")
      yield* advance(regionsRetryMs)
      assert.deepStrictEqual(logs.events("Error"), [NOT_SURVIVING])
      assert.lengthOf(logs.events("Warn"), 1)
      server.fault = undefined
      yield* advance(2 * regionsRetryMs)
      assert.deepStrictEqual([survival().actual?.goal, survival().why], ["region", undefined])
    })
  )

  it.effect("retries a refused region configuration slowly, so that a later GRANT takes effect", () =>
    Effect.gen(function* () {
      const { server } = yield* startAgent({ sql: /ALTER DATABASE/, code: "42501" })
      server.fault = undefined
      yield* advance(regionsRetryMaxMs - 1)
      assert.isUndefined(server.goal)
      yield* advance(1)
      assert.strictEqual(server.goal, "region")
    })
  )

  it.effect("reports a goal that an operator lowers, and does not undo it", () =>
    Effect.gen(function* () {
      const { server, logs, survival } = yield* startAgent(undefined)
      assert.deepStrictEqual(logs.events("Error"), [])
      server.goal = "zone"
      yield* advance(regionsRetryMaxMs)
      assert.deepStrictEqual([server.goal, survival().actual?.goal], ["zone", "zone"])
      assert.deepStrictEqual(logs.events("Error"), [NOT_SURVIVING])
    })
  )

  it.effect("no longer claims a goal that it cannot read", () =>
    Effect.gen(function* () {
      const { server, survival } = yield* startAgent(undefined)
      server.fault = { sql: /SHOW DATABASES/, code: "57014" }
      for (let failures = 0; failures < regionsReadFailuresMax; failures += 1) {
        assert.strictEqual(survival().actual?.goal, "region")
        yield* advance(regionsReadMs)
      }
      assert.isUndefined(survival().actual)
      assert.include(survival().why, "57014")
    })
  )

  it.effect("only reports with metadata.migrate: manual", () =>
    Effect.gen(function* () {
      const { logs, survival } = yield* startAgent({ sql: /SURVIVE/, code: "57014" }, false)
      assert.include(survival().why, "meridian metadata migrate")
      assert.deepStrictEqual(logs.events("Error"), [NOT_SURVIVING])
    })
  )
})
