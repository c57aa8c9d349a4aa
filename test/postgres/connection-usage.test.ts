/** Tests on a real PostgreSQL server that an ordinary user sees how many connections all clients use. */
import { assert, it } from "@effect/vitest"
import { Effect, Redacted } from "effect"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { makeDatabase, sql } from "../peers/postgres/postgres.ts"
import { untilEffect } from "../support/until.ts"
import { startOwnServer } from "./own-server.ts"
import { optionsOf, serverOf } from "./postgres-store.ts"

it.live("the usage counts the connections of other users, against the limit for ordinary users", () =>
  Effect.gen(function* () {
    const server = yield* startOwnServer()
    const url = yield* Effect.promise(() => makeDatabase(server.url()))
    yield* Effect.promise(() => sql(url, "CREATE ROLE plain LOGIN PASSWORD 'plain'"))
    const [{ max_connections }] = yield* Effect.promise(() => sql(url, "SHOW max_connections"))
    for (let others = 0; others < 5; others++) yield* (yield* postgres.open(optionsOf(serverOf(url)))).schema
    const own = yield* postgres.open(optionsOf(serverOf(url, { user: "plain", password: Redacted.make("plain") })))
    yield* own.schema
    const usage = yield* own.watchConnections
    yield* untilEffect("the usage is known", () => usage() !== undefined)
    const used = usage()! * (Number(max_connections) - 3)
    assert.closeTo(used, Math.round(used), 1e-9)
    assert.isAtLeast(Math.round(used), 6)
  })
)
