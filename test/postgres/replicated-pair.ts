/** A real primary with a synchronous standby, and a store that knows both. */
import { Effect } from "effect"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { makeDatabase, type PostgresOptions, sql } from "../peers/postgres/postgres.ts"
import { untilEffect } from "../support/until.ts"
import { startOwnServer } from "./own-server.ts"
import { optionsOf, serverOf } from "./postgres-store.ts"

export const startServer = (region: string, options: Partial<PostgresOptions> = {}) =>
  startOwnServer({ settings: { "meridian.region": region }, ...options })

export const openStore = (...urls: ReadonlyArray<string>) =>
  Effect.tap(postgres.open(optionsOf(...urls.map((url) => serverOf(url)))), ({ prepare }) =>
    prepare({ migrate: "auto" })
  )

export const untilStates = ({ servers }: postgres.Postgres, expected: string) =>
  untilEffect(
    expected,
    () =>
      servers()
        .map(({ state }) => state)
        .join() === expected
  )

export const startEmptyPair = Effect.gen(function* () {
  const east = yield* startServer("east")
  const url = yield* Effect.promise(() => makeDatabase(east.url()))
  const west = yield* startServer("west", { primary: east })
  yield* Effect.promise(() => sql(url, "ALTER SYSTEM SET synchronous_standby_names = '*'", "SELECT pg_reload_conf()"))
  const isSynchronous = async () =>
    (await sql(url, "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync'")).length > 0
  yield* untilEffect("a synchronous standby", Effect.promise(isSynchronous))
  const urls = [url, west.url(new URL(url).pathname.slice(1))] as const
  const opened = yield* openStore(...urls)
  yield* untilStates(opened, "primary,standby")
  return { east, west, urls, opened }
})
