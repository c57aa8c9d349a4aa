/**
 * Goal: the forecast follows the settings and the standbys of real servers, as a user without privileges sees them.
 * Method: a primary in "east" with standbys in "west" and "north". The agent's facts go into the forecast's rule.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import pg from "pg"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { prospectWithout } from "#reports/status/overview/region-loss.ts"
import { writesText } from "#reports/status/overview/forecast-words.ts"
import { sql } from "../peers/postgres/postgres.ts"
import { withLimits } from "../support/limits.ts"
import { untilEffect } from "../support/until.ts"
import { startOwnServer } from "./own-server.ts"
import { optionsOf, POLICY, serverOf } from "./postgres-store.ts"

const { regions } = POLICY
const HEALTHY = {
  home: "east",
  sequencerRegion: "east",
  regions: regions.map((name) => ({ name, liveAgents: 1, isFenced: false })),
  buckets: regions.map((name) => ({
    name,
    region: name,
    zone: name,
    isOut: false,
    missingCopies: 0,
    isFilling: false
  })),
  bucketSet: { buckets: regions, writes: 2, failureDomain: "region" }
}
const SHORT = "writes continue with at most a short pause"

it.live("the forecast follows the failover setting, Patroni's version, and the loss of a standby", () =>
  Effect.gen(function* () {
    const east = yield* startOwnServer({ settings: { "meridian.region": "east" } })
    const ask = (...statements: ReadonlyArray<string>) => Effect.promise(() => sql(east.url(), ...statements))
    yield* ask("CREATE ROLE agent LOGIN PASSWORD 'secret'", "CREATE DATABASE log OWNER agent")
    const startStandby = (region: string) =>
      startOwnServer({ primary: east, name: `db-${region}`, settings: { "meridian.region": region } })
    const [west, north] = [yield* startStandby("west"), yield* startStandby("north")]
    // Before PostgreSQL 17, ALTER SYSTEM accepts only a custom setting that the session knows.
    const set = (name: string, value: string) =>
      ask(
        `SET ${name.startsWith("meridian.") ? name : "meridian.other"} = ''`,
        `ALTER SYSTEM SET ${name} = '${value}'`,
        "SELECT pg_reload_conf()"
      )
    yield* set("synchronous_standby_names", 'ANY 1 ("db-north","db-west")')

    yield* withLimits({ postgresStandbyReadMs: 20 })
    const servers = [east, west, north].map(({ url }) => serverOf(url("log").replace(/\/\/.*@/, "//agent:secret@")))
    const opened = yield* postgres.open(optionsOf(...servers))
    yield* opened.prepare({ migrate: "auto" })
    const { durability } = yield* opened.watchDurability(POLICY, "auto")
    const untilForecast = (...expected: ReadonlyArray<string>) =>
      untilEffect(expected.join("; "), () => {
        const database = { isAnswering: true, isStalled: false, regions, server: durability() }
        const texts = regions.map((region) => writesText(prospectWithout({ ...HEALTHY, database }, region)))
        return texts.every((text, index) => text.includes(expected[index]!))
      })

    yield* untilForecast("writes may stop: nothing is known to promote", SHORT, SHORT)
    yield* set("meridian.failover_seconds", "20")
    yield* untilForecast("writes continue after about 20 s", SHORT, SHORT)

    const untilPatroni = (version: string | null | undefined) =>
      untilEffect(`Patroni's version is ${version}`, () => durability().failover?.patroniVersion === version)
    yield* untilPatroni(undefined)
    const patroni = new pg.Client({ connectionString: east.url(), application_name: "Patroni heartbeat" })
    yield* Effect.promise(() => patroni.connect())
    yield* untilPatroni(null)
    yield* set("meridian.patroni_version", "4.0.7")
    yield* untilPatroni("4.0.7")
    yield* Effect.promise(() => patroni.end())

    north.signalAll("SIGSTOP")
    yield* untilForecast("no PostgreSQL server in north", "no PostgreSQL server in north", SHORT).pipe(
      Effect.ensuring(Effect.sync(() => north.signalAll("SIGCONT")))
    )
    yield* untilForecast("after about 20 s", SHORT, SHORT)

    yield* Effect.promise(() => west.kill("SIGINT"))
    yield* untilForecast("writes may stop: 1 of 2 needed", "writes continue", "writes may stop: 0 of 1 needed")
    assert.equal(durability().survives, "region", "agents still write")
  })
)
