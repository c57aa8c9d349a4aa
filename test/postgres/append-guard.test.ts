/**
 * Goal: an agent's append never commits while the database would not survive a region, however recently that changed.
 * Method: a real primary in "east" with a standby in "west".
 */
import { assert, it } from "@effect/vitest"
import { Effect, Schedule } from "effect"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { rowOf, seqsOf } from "../contract/metadata-store/rows.ts"
import { sql } from "../peers/postgres/postgres.ts"
import { withLimits } from "../support/limits.ts"
import { untilEffect } from "../support/until.ts"
import { startOwnServer } from "./own-server.ts"
import { optionsOf, POLICY, serverOf } from "./postgres-store.ts"

it.live("appends follow the standby setting at once, and resume when it is safe again", () =>
  Effect.gen(function* () {
    const primary = yield* startOwnServer()
    yield* startOwnServer({ primary, name: "db-west" })
    const ask = (...statements: ReadonlyArray<string>) => Effect.promise(() => sql(primary.url(), ...statements))
    const waitFor = (names: string) =>
      Effect.andThen(
        ask(`ALTER SYSTEM SET synchronous_standby_names = '${names}'`, "SELECT pg_reload_conf()"),
        Effect.repeat(ask("SELECT current_setting('synchronous_standby_names') AS names"), {
          schedule: Schedule.spaced(10),
          until: ([row]) => row!["names"] === names
        })
      )
    const openAgent = Effect.fnUntraced(function* (postgresStandbyReadMs: number) {
      yield* withLimits({ postgresStandbyReadMs })
      const opened = yield* postgres.open(optionsOf(serverOf(primary.url(), { region: "east" })))
      yield* opened.prepare({ migrate: "auto" })
      return { ...opened, ...(yield* opened.watchDurability(POLICY, "auto")) }
    })
    yield* waitFor('"db-west"')
    // This agent never polls, so only its appends can notice a change.
    const { store, refusal } = yield* openAgent(3_600_000)
    assert.equal(yield* store.append(rowOf(1)), "appended")
    yield* waitFor('ANY 1 ("db-west", north)')
    const large = (seq: number) => rowOf(seq, { entry: Buffer.alloc(10_000), isShortLived: true })
    assert.equal(yield* store.append(large(2)), "appended")
    assert.equal(yield* store.append(rowOf(9)), "taken")

    yield* waitFor("")
    const error = yield* Effect.flip(store.append(large(3)))
    assert.isTrue(error.isRetryable)
    assert.include(refusal(), "has no synchronous standby")
    assert.deepEqual(yield* seqsOf(store), [1, 2])

    const polling = yield* openAgent(20)
    assert.isDefined(polling.refusal())
    yield* waitFor("*")
    yield* untilEffect("the standby counts again", () => polling.durability().survives === "region")
    assert.equal(yield* polling.store.append(rowOf(3)), "appended")
  })
)
