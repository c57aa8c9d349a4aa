/**
 * Goal: entries with inline records leave PostgreSQL without being written to the WAL again, and never before their row.
 * Method: a store on a real server. Each new store opens a part of its own, as a new sequencer does.
 */
import { randomBytes } from "node:crypto"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import pg from "pg"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { nonceOf, readAll, rowOf, seqsOf, type Store } from "../contract/metadata-store/rows.ts"
import { sql } from "../peers/postgres/postgres.ts"
import { withLimits } from "../support/limits.ts"
import { untilEffect } from "../support/until.ts"
import { optionsOf, serverOf, serverUrl, temporaryDatabase } from "./postgres-store.ts"

const SERIALIZABLE = "ALTER DATABASE DATABASE_NAME SET default_transaction_isolation = 'serializable'"
/** Leaves the schema of version 0.4.0. */
const DROP_RING = ["DROP TABLE log_bodies", "DROP FUNCTION truncate_log_bodies"]

const largeRow = (seq: number, bytes = 64 * KiB): LogRow => rowOf(seq, { entry: randomBytes(bytes) })

const appendAll = (store: Store, rows: ReadonlyArray<LogRow>) =>
  Effect.forEach(rows, (row) =>
    Effect.map(store.append({ ...row, isShortLived: true }), (result) => assert.equal(result, "appended"))
  )

const trim = (store: Store, through: number) =>
  Effect.repeat(store.trim({ shard: 0, through }), { until: (deleted) => deleted === 0 })

const start = Effect.fnUntraced(function* (...statements: ReadonlyArray<string>) {
  const url = yield* temporaryDatabase(serverUrl(), ...statements)
  const query = (...texts: ReadonlyArray<string>) => Effect.promise(() => sql(url, ...texts))
  const open = (migrate: "auto" | "manual" = "auto", as = url) => postgres.make(optionsOf(serverOf(as)), { migrate })
  const bodySeqs = Effect.map(query("SELECT seq::INT4 FROM log_bodies ORDER BY seq"), (rows) =>
    rows.map(({ seq }) => seq)
  )
  const session = Effect.acquireRelease(
    Effect.promise(async () => {
      const client = new pg.Client({ connectionString: url })
      await client.connect()
      return client
    }),
    (client) => Effect.promise(() => client.end())
  ).pipe(Effect.map((client) => (text: string) => Effect.promise(() => client.query(text))))
  /** Creates a user that may only read and write the rows of the existing tables, and returns its URL. */
  const createUser = Effect.gen(function* () {
    const user = Object.assign(new URL(url), { username: `agent_${new URL(url).pathname.slice(1)}`, password: "x" })
    const grant = `GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO ${user.username}`
    yield* query(`CREATE ROLE ${user.username} LOGIN PASSWORD 'x'`, grant)
    yield* Effect.addFinalizer(() => query(`DROP OWNED BY ${user.username}`, `DROP ROLE ${user.username}`))
    return user
  })
  return { store: yield* open(), query, open, bodySeqs, session, createUser }
})

it.live("a part is emptied when its last row is trimmed, and is then used again", () =>
  Effect.gen(function* () {
    const { store, query, open, bodySeqs } = yield* start()
    const rows = [largeRow(1), largeRow(2), largeRow(3), rowOf(4), largeRow(5)]
    yield* appendAll(store, rows.slice(0, 2))
    yield* appendAll(yield* open(), rows.slice(2, 4))
    yield* trim(store, 1)
    assert.deepEqual(yield* bodySeqs, [1, 2, 3])
    assert.deepEqual(yield* readAll(store), rows.slice(1, 4))
    yield* trim(store, 2)
    assert.deepEqual(yield* bodySeqs, [3])
    yield* appendAll(yield* open(), rows.slice(4))
    assert.deepEqual(yield* query("SELECT part FROM log_bodies ORDER BY seq"), [{ part: 1 }, { part: 0 }])
    assert.deepEqual(yield* readAll(store), rows.slice(2))
    yield* Effect.repeat(store.clear, { until: (deleted) => deleted === 0 })
    assert.deepEqual(yield* bodySeqs, [])
  })
)

it.live("a trim does not change the pages of the entries, so it writes none of them to the WAL", () =>
  Effect.gen(function* () {
    const { store, session, bodySeqs } = yield* start()
    yield* appendAll(store, [largeRow(1, MiB), largeRow(2, MiB), rowOf(3)])
    const run = yield* session
    yield* run("CHECKPOINT")
    // Other tests write to the same server, so only the WAL of this session counts.
    const walBytesOf = (text: string) =>
      Effect.map(run(`EXPLAIN (ANALYZE, WAL, FORMAT JSON) ${text}`), ({ rows }) =>
        Number(rows[0]["QUERY PLAN"][0].Plan["WAL Bytes"])
      )
    const deleting = yield* walBytesOf("DELETE FROM commit_log WHERE seq <= 2")
    const truncating = yield* walBytesOf("SELECT truncate_log_bodies()")
    assert.deepEqual(yield* bodySeqs, [])
    assert.isBelow(deleting + truncating, 256 * KiB)
  })
)

it.live("the row alone decides its slot, and no reader gets the entry of another row", () =>
  Effect.gen(function* () {
    const { store, bodySeqs } = yield* start()
    const [first, stray, second] = [largeRow(1), { ...largeRow(2), nonce: nonceOf(9) }, largeRow(2)]
    yield* appendAll(store, [first, stray])
    for (const row of [second, largeRow(4)]) assert.equal(yield* store.append({ ...row, isShortLived: true }), "taken")
    assert.deepEqual(yield* bodySeqs, [1, 2])
    yield* store.discard({ shard: 0, anchor: { lastSeq: 1, nonces: [first.nonce] }, rows: [stray] })
    yield* appendAll(store, [second])
    assert.deepEqual(yield* readAll(store), [first, second])
  })
)

it.live("a read is limited by the size of the entries, and fails if one is gone", () =>
  Effect.gen(function* () {
    const { store, query } = yield* start()
    const rows = [largeRow(1, 200 * KiB), largeRow(2), rowOf(3, { entry: randomBytes(20) }), largeRow(4)]
    yield* appendAll(store, rows)
    yield* withLimits({ logBytesPerRead: 100 * KiB })
    assert.deepEqual(yield* readAll(store), rows.slice(0, 1))
    assert.deepEqual(yield* readAll(store, 1), rows.slice(1, 3))
    yield* query("DELETE FROM log_bodies WHERE seq = 2")
    assert.isTrue((yield* Effect.flip(readAll(store, 1))).isRetryable)
  })
)

it.live.each([[], [SERIALIZABLE]].map((statements) => ({ statements })))(
  "an append that commits while a truncation waits for its lock keeps its entry: %j",
  ({ statements }) =>
    Effect.gen(function* () {
      const { store, query, session, bodySeqs } = yield* start(...statements)
      yield* appendAll(store, [largeRow(1), rowOf(2)])
      const run = yield* session
      yield* run(`ALTER FUNCTION truncate_log_bodies SET lock_timeout = 0`)
      yield* run(`BEGIN ISOLATION LEVEL READ COMMITTED;
        INSERT INTO commit_log VALUES (0, 3, 0, '${nonceOf(3)}', '${nonceOf(2)}', false, now(), 'stub');
        INSERT INTO log_bodies VALUES (0, 0, 3, '${nonceOf(3)}', 'body')`)
      const waiting = query(
        "SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()"
      )
      const isWaiting = Effect.map(waiting, (rows) => rows.length > 0)
      const commit = Effect.andThen(untilEffect("the truncation waits", isWaiting), run("COMMIT"))
      yield* Effect.all([trim(store, 1), commit], { concurrency: 2 })
      assert.deepEqual(yield* bodySeqs, [1, 3])
    })
)

it.live("a backup that holds its locks delays only the truncation", () =>
  Effect.gen(function* () {
    const { store, session, bodySeqs } = yield* start()
    yield* appendAll(store, [largeRow(1), rowOf(2)])
    const run = yield* session
    yield* run("BEGIN; LOCK TABLE commit_log, log_bodies IN ACCESS SHARE MODE")
    const error = yield* Effect.flip(trim(store, 1))
    assert.include(error.message, "55P03")
    assert.isTrue(error.isRetryable)
    yield* appendAll(store, [largeRow(3), rowOf(4)])
    assert.deepEqual(yield* seqsOf(store), [2, 3, 4])
    yield* run("COMMIT")
    yield* trim(store, 3)
    assert.deepEqual(yield* bodySeqs, [])
  })
)

it.live("an entry stays in its row if it is not short-lived, or if no part is empty", () =>
  Effect.gen(function* () {
    const { store, bodySeqs } = yield* start()
    yield* withLimits({ postgresPartOpenMs: 0 })
    const rows = Array.from({ length: metadataStoreLimits.postgresRingParts + 2 }, (_, n) => largeRow(n + 1, 4 * KiB))
    yield* store.append(rows[0]!)
    yield* appendAll(store, rows.slice(1))
    assert.deepEqual(
      yield* bodySeqs,
      rows.slice(1, -1).map(({ seq }) => seq)
    )
    assert.deepEqual(yield* readAll(store), rows)
  })
)

it.live("the schema of 0.4.0 works without the ring, and gets it with its version and its users' privileges", () =>
  Effect.gen(function* () {
    const { query, open, bodySeqs, createUser } = yield* start()
    yield* query(...DROP_RING)
    const user = yield* createUser
    const rows = [largeRow(1), largeRow(2), largeRow(3), rowOf(4)]
    const before = yield* open("manual", user.href)
    yield* appendAll(before, rows.slice(0, 2))
    yield* trim(before, 1)

    yield* open("auto")
    assert.deepEqual(yield* query("SELECT max(version) AS version FROM migrations"), [{ version: 5 }])
    yield* appendAll(yield* open("manual", user.href), rows.slice(2))
    assert.deepEqual(yield* bodySeqs, [3])
    assert.deepEqual(yield* readAll(before), rows.slice(1))
    yield* trim(before, 3)
    assert.deepEqual(yield* bodySeqs, [])

    yield* query(`REVOKE INSERT ON log_bodies FROM ${user.username}`)
    yield* appendAll(yield* open("manual", user.href), [largeRow(5)])
    assert.deepEqual(yield* bodySeqs, [])
  })
)

it.live("a user that could dump the log can dump the ring, but cannot run its own code as the ring's owner", () =>
  Effect.gen(function* () {
    const { query, open, createUser } = yield* start()
    // The function stays, as it does if an operator drops all tables.
    yield* query("DROP TABLE log_bodies")
    const user = yield* createUser
    yield* query(`GRANT CREATE ON SCHEMA public TO ${user.username}`)
    const owner = yield* open("auto")
    yield* appendAll(owner, [largeRow(1), rowOf(2)])
    const overload = (signature: string) =>
      `CREATE FUNCTION ${signature} RETURNS TEXT LANGUAGE plpgsql AS $$ BEGIN RAISE 'ran as %', current_user; END $$`
    const asUser = (...texts: ReadonlyArray<string>) => Effect.promise(() => sql(user.href, ...texts))
    assert.lengthOf(yield* asUser("SELECT seq FROM log_bodies_0"), 1)
    yield* asUser(
      overload("format(TEXT, INT4)"),
      overload("joined(TEXT, INT4)"),
      "CREATE OPERATOR || (LEFTARG = TEXT, RIGHTARG = INT4, FUNCTION = joined)"
    )
    yield* query("DELETE FROM commit_log WHERE seq = 1")
    assert.isEmpty(yield* asUser("SELECT truncate_log_bodies()", "SELECT seq FROM log_bodies"))
  })
)
