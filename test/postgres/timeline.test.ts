/**
 * Goal: an old copy of the database is never used again, and a server that has begun a new count, or tells nothing, is used.
 * Method: functions of the server's own names before its own in the search path answer what the test says.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { rowOf, type Store } from "../contract/metadata-store/rows.ts"
import { sql } from "../peers/postgres/postgres.ts"
import { optionsOf, serverOf, serverUrl, temporaryDatabase } from "./postgres-store.ts"

/** How `pg_walfile_name` and `pg_control_system` answer. */
interface Told {
  readonly system: number
  readonly timeline: number
}

const answering = ({ system, timeline }: Told): ReadonlyArray<string> => [
  `CREATE OR REPLACE FUNCTION told.pg_control_system(OUT system_identifier int8) LANGUAGE sql AS 'SELECT ${system}::int8'`,
  `CREATE OR REPLACE FUNCTION told.pg_walfile_name(pg_lsn) RETURNS text LANGUAGE sql
   AS $$ SELECT lpad(to_hex(${timeline}), 8, '0') || '0000000000000001' $$`
]

/** As Amazon Aurora does where nothing is replicated logically. */
const REFUSING = `CREATE OR REPLACE FUNCTION told.pg_walfile_name(pg_lsn) RETURNS text LANGUAGE plpgsql AS $$
  BEGIN RAISE EXCEPTION 'wal_level must be set to ''logical''' USING ERRCODE = '55000'; END $$`

const serverThatTells = Effect.gen(function* () {
  const database = yield* Effect.suspend(() => temporaryDatabase(serverUrl()))
  const ask = (...statements: ReadonlyArray<string>) => Effect.promise(() => sql(database, ...statements))
  const name = new URL(database).pathname.slice(1)
  yield* ask("CREATE SCHEMA told", `ALTER DATABASE ${name} SET search_path = told, pg_catalog, public`)
  const tell = (statements: ReadonlyArray<string>) =>
    ask(
      ...statements,
      `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
       WHERE datname = current_database() AND pid <> pg_backend_pid() AND application_name LIKE 'meridian%'`
    )
  return { database, tell }
})

/** The first call may find its connection gone. */
const tailOf = (store: Store) => Effect.catch(store.tail(0), () => store.tail(0))

describe("a server", () => {
  it.live("that began a new count of timelines as another system is used; one that went back in its own is not", () =>
    Effect.gen(function* () {
      const { database, tell } = yield* serverThatTells
      yield* tell(answering({ system: 1, timeline: 7 }))
      const store = yield* postgres.make(optionsOf(serverOf(database)))
      yield* store.append(rowOf(1))

      yield* tell(answering({ system: 2, timeline: 1 }))
      assert.equal((yield* tailOf(store)).seq, 1)

      yield* tell(answering({ system: 1, timeline: 6 }))
      const old = yield* Effect.flip(tailOf(store))
      assert.match(old.message, /is a former primary that was replaced by another server/)
    })
  )

  it.live("that refuses to tell its timeline is used", () =>
    Effect.gen(function* () {
      const { database, tell } = yield* serverThatTells
      yield* tell([REFUSING])
      const store = yield* postgres.make(optionsOf(serverOf(database)))
      assert.equal(yield* store.append(rowOf(1)), "appended")
      assert.equal((yield* store.tail(0)).seq, 1)
    })
  )
})
