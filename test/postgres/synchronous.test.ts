/**
 * Goal: where a standby must confirm commits, nothing that it did not confirm is acknowledged, nor read back as one's own.
 * Method: a real server that waits for a standby which does not exist; its waiting sessions are cancelled and ended.
 */
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber, Schedule } from "effect"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { temporaryDirectory } from "../contract/metadata-store-files.ts"
import { nonceOf, readAll, rowOf, type Store } from "../contract/metadata-store-rows.ts"
import { makeDatabase, sql, startPostgres } from "../peers/postgres/postgres.ts"
import { withLimits } from "../limits.ts"
import { untilEffect } from "../until.ts"
import { optionsOf, serverOf } from "./postgres-store.ts"

const facts = ({ reason, outcome }: MetadataError): string => `${reason} ${outcome}`

const WAITING = "wait_event = 'SyncRep' AND datname = current_database()"

/** A store whose first row is confirmed, on a server that from then on waits for a standby. */
const waitingForStandby = Effect.gen(function* () {
  const logFile = join(yield* temporaryDirectory, "postgresql.log")
  const server = yield* Effect.acquireRelease(
    Effect.promise(() => startPostgres({ logFile, settings: { wal_level: "replica" } })),
    (started) => Effect.promise(() => started.stop())
  )
  const database = yield* Effect.promise(() => makeDatabase(server.url()))
  const ask = (...statements: ReadonlyArray<string>) => Effect.promise(() => sql(database, ...statements))
  const store = yield* postgres.make(optionsOf(serverOf(database)))
  yield* store.append(rowOf(1))
  yield* ask("ALTER SYSTEM SET synchronous_standby_names = 'nobody'", "SELECT pg_reload_conf()")
  // The server takes up the setting in its own time.
  const waits = ask(`SELECT 1 FROM pg_stat_activity WHERE ${WAITING}`)
  yield* Effect.repeat(
    Effect.gen(function* () {
      const probe = yield* Effect.forkChild(
        Effect.promise(() =>
          sql(
            database,
            "SET application_name = 'probe'",
            "CREATE TABLE IF NOT EXISTS probe (n int8)",
            "INSERT INTO probe VALUES (1)"
          )
        ),
        { startImmediately: true }
      )
      yield* Effect.raceFirst(
        Fiber.await(probe),
        Effect.repeat(waits, { schedule: Schedule.spaced("20 millis"), until: (rows) => rows.length > 0 })
      )
      const isWaiting = (yield* waits).length > 0
      if (isWaiting) yield* end("pg_cancel_backend")
      return isWaiting
    }),
    { until: (isWaiting) => isWaiting }
  )
  /** As soon as a session waits. */
  function end(how: "pg_cancel_backend" | "pg_terminate_backend") {
    return Effect.repeat(ask(`SELECT ${how}(pid) FROM pg_stat_activity WHERE ${WAITING}`), {
      schedule: Schedule.spaced("20 millis"),
      until: (rows) => rows.length > 0
    })
  }
  const stopWaiting = ask("ALTER SYSTEM RESET synchronous_standby_names", "SELECT pg_reload_conf()")
  return { store, end, stopWaiting }
})

const underWay = <A>(call: Effect.Effect<A, MetadataError>) =>
  Effect.forkChild(Effect.flip(call), { startImmediately: true })

const seqsOf = (store: Store) => Effect.map(readAll(store), (rows) => rows.map(({ seq }) => seq))

describe("a commit that no standby confirmed", () => {
  it.live(
    "is not known to be there, however the wait ended, and is read back only when it is confirmed",
    () =>
      Effect.gen(function* () {
        const { store, end, stopWaiting } = yield* waitingForStandby
        const note = yield* underWay(store.noteProgress({ name: "scrub", value: 7 }))
        yield* end("pg_cancel_backend")
        assert.equal(facts(yield* Fiber.join(note)), "Unavailable indefinite")

        const append = yield* underWay(store.append(rowOf(2)))
        yield* end("pg_cancel_backend")
        const error = yield* Fiber.join(append)
        assert.equal(facts(error), "Unavailable indefinite")
        assert.match(error.message, /standby/)

        // The row is there for all to see, and still no standby has it.
        const read = yield* underWay(store.read({ shard: 0, after: 1, limit: 10 }))
        yield* end("pg_cancel_backend")
        assert.equal(facts(yield* Fiber.join(read)), "Unavailable definite")

        const ended = yield* underWay(store.append(rowOf(3)))
        yield* end("pg_terminate_backend")
        assert.equal(facts(yield* Fiber.join(ended)), "Unavailable indefinite")

        yield* stopWaiting
        assert.deepEqual(yield* seqsOf(store), [1, 2, 3])
        assert.equal(yield* store.append(rowOf(2)), "taken")
        assert.equal((yield* store.tail(0)).nonce, nonceOf(3))
      }),
    60_000
  )
})

it.live("an agent notices when the server starts to wait for a standby", () =>
  Effect.gen(function* () {
    yield* withLimits({ postgresStandbyReadMs: 20 })
    const logFile = join(yield* temporaryDirectory, "postgresql.log")
    const server = yield* Effect.acquireRelease(
      Effect.promise(() => startPostgres({ logFile, settings: { wal_level: "replica" } })),
      (started) => Effect.promise(() => started.stop())
    )
    const database = yield* Effect.promise(() => makeDatabase(server.url()))
    const opened = yield* postgres.open(optionsOf(serverOf(database)))
    yield* opened.prepare({ migrate: "auto" })
    const hasStandby = yield* opened.watchStandby
    assert.isFalse(hasStandby())
    yield* Effect.promise(() =>
      sql(database, "ALTER SYSTEM SET synchronous_standby_names = 'nobody'", "SELECT pg_reload_conf()")
    )
    yield* untilEffect("the standby", () => hasStandby() === true)
  })
)
