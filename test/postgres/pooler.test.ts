/**
 * Goal: behind a pooler that gives each transaction another session all calls work, leave nothing in a session for others, and
 * acknowledge only what is durable, whatever the sessions are set to.
 * Method: a real PgBouncer with fewer sessions than the agent has connections.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import { Effect, Schedule } from "effect"
import { inspect } from "#backends/metadata/postgres/inspection.ts"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { temporaryDirectory } from "../contract/metadata-store/files.ts"
import { agentOf, fill, rowOf, writeCheckpoint } from "../contract/metadata-store/rows.ts"
import { isPgBouncerInstalled, startPgBouncer } from "../peers/postgres/pgbouncer.ts"
import { makeDatabase, sql } from "../peers/postgres/postgres.ts"
import { scopedServer } from "../support/local-server.ts"
import { untilEffect } from "../support/until.ts"
import { startOwnServer } from "./own-server.ts"
import { optionsOf, serverOf, REGION_CONFIG } from "./postgres-store.ts"
import { openStore, startEmptyPair } from "./replicated-pair.ts"

const pooled = Effect.gen(function* () {
  const server = yield* startOwnServer()
  const logFile = join(yield* temporaryDirectory, "pgbouncer.log")
  const pooler = yield* scopedServer(() => startPgBouncer({ serverPort: server.port, sessions: 3, logFile }))
  const database = yield* Effect.promise(() => makeDatabase(server.url()))
  return { database, url: pooler.through(database) }
})

describe.skipIf(!isPgBouncerInstalled())("a server behind PgBouncer in transaction mode (needs pgbouncer)", () => {
  it.live("gets no write from a recovery after a crash, although the connections to the pooler stay open", () =>
    Effect.gen(function* () {
      const { database, url } = yield* pooled
      const { store, prepare, stopAtFailover } = yield* postgres.open(optionsOf(serverOf(url)))
      yield* Effect.andThen(prepare({ migrate: "auto" }), stopAtFailover)
      yield* fill(store, 2, 0)
      assert.equal(yield* store.append(rowOf(2)), "taken")
      assert.equal(yield* store.append(rowOf(3)), "appended", "a failed statement leaves no transaction open")
      const findWriter = () => sql(database, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'")
      const pid = (yield* Effect.promise(findWriter))[0]!["pid"]
      process.kill(Number(pid), "SIGKILL")
      const hasRestarted = async () => (await findWriter().catch(() => [])).some((row) => row["pid"] !== pid)
      yield* untilEffect("the restart", Effect.promise(hasRestarted))
      assert.include((yield* Effect.flip(store.append(rowOf(4)))).message, "run the command again")
      assert.lengthOf(yield* Effect.promise(() => sql(database, "SELECT seq FROM commit_log")), 3)
    })
  )

  it.live.each(["an agent", "a recovery"])("stores and truncates the entries of %s in the ring", (who) =>
    Effect.gen(function* () {
      const { database, url } = yield* pooled
      const query = (text: string) => Effect.promise(() => sql(database, text))
      yield* query("ALTER ROLE CURRENT_USER SET default_transaction_isolation = 'serializable'")
      const { store, prepare, stopAtFailover } = yield* postgres.open(optionsOf(serverOf(url)))
      yield* prepare({ migrate: "auto" })
      if (who === "a recovery") yield* stopAtFailover
      const row = rowOf(1, { entry: Buffer.alloc(10_000, "a") })
      yield* Effect.forEach([{ ...row, isShortLived: true }, rowOf(2)], store.append)
      assert.deepEqual(yield* store.read({ shard: 0, after: 0, limit: 1 }), [row])
      assert.lengthOf(yield* query("SELECT FROM log_bodies"), 1)
      for (const deleted of [1, 0]) assert.equal(yield* store.trim({ shard: 0, through: 1 }), deleted)
      assert.isEmpty(yield* query("SELECT FROM log_bodies"))
    })
  )

  it.live(
    "returns no read of a primary that has restarted as a standby",
    () =>
      Effect.gen(function* () {
        const { east, urls } = yield* startEmptyPair
        const logFile = join(yield* temporaryDirectory, "pgbouncer.log")
        const pooler = yield* scopedServer(() => startPgBouncer({ serverPort: east.port, sessions: 3, logFile }))
        const { store } = yield* openStore(pooler.through(urls[0]))
        yield* store.append(rowOf(1))
        yield* store.tail(0)

        // Patroni demotes a primary in this way. The store's connections to the pooler survive it.
        yield* Effect.promise(() => sql(east.url(), "ALTER SYSTEM RESET synchronous_standby_names"))
        yield* Effect.promise(() => east.kill("SIGQUIT"))
        writeFileSync(join(east.folder, "data", "standby.signal"), "")
        yield* Effect.promise(east.startAgain)
        yield* untilEffect(
          "the pooler reaches the standby",
          Effect.promise(() => sql(pooler.through(urls[0]), "SELECT").catch(() => false))
        )
        for (let attempt = 0; attempt < 4; attempt++) yield* Effect.flip(store.tail(0))
      }),
    90_000
  )

  it.live("makes a renewal wait for the standby, because later reads rely on it", () =>
    Effect.gen(function* () {
      const { database, url } = yield* pooled
      const ask = (...statements: ReadonlyArray<string>) => Effect.promise(() => sql(database, ...statements))
      yield* ask("ALTER ROLE postgres SET synchronous_commit = off")
      const store = yield* postgres.make(optionsOf(serverOf(url)))
      const agent = agentOf("renewing", 1)
      const nodeId = Number(yield* store.register(agent, 1_000))
      yield* ask("ALTER SYSTEM SET synchronous_standby_names = 'nobody'", "SELECT pg_reload_conf()")
      yield* Effect.forkChild(Effect.forever(store.renew({ ...agent, nodeId }, 1_000)))
      const waiting = ask("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
      yield* untilEffect(
        "a renewal waits",
        20_000,
        Effect.map(waiting, ({ length }) => length > 0)
      )
      yield* ask("ALTER SYSTEM RESET synchronous_standby_names", "SELECT pg_reload_conf()")
    })
  )

  it.live(
    "serves all calls of several agents, keeps nothing in its sessions, and acknowledges no append that its standby lacks",
    () =>
      Effect.gen(function* () {
        const { database, url } = yield* pooled
        const ask = (...statements: ReadonlyArray<string>) => Effect.promise(() => sql(database, ...statements))
        yield* ask("ALTER ROLE postgres SET synchronous_commit = off")
        const agent = (shard: number) =>
          Effect.gen(function* () {
            const store = yield* postgres.make(optionsOf(serverOf(url)))
            yield* fill(store, 20, shard)
            yield* writeCheckpoint(store, { shard, seq: 5, chunks: [Buffer.from("a"), Buffer.from("b")] })
            const reads = Array.from({ length: 20 }, (_, after) => store.read({ shard, after, limit: 5 }))
            assert.lengthOf(yield* Effect.all(reads, { concurrency: "unbounded" }), 20)
            assert.equal((yield* store.checkpoints(shard)).length, 1)
            return store
          })
        const [store] = yield* Effect.all([agent(0), agent(1), agent(2)], { concurrency: "unbounded" })
        assert.isTrue((yield* inspect(serverOf(url), REGION_CONFIG)).isPooled)
        const timeout = "SELECT current_setting('statement_timeout') AS timeout, pg_sleep(0.1)"
        const sessions = yield* Effect.promise(() => Promise.all(Array.from({ length: 3 }, () => sql(url, timeout))))
        for (const [row] of sessions) assert.equal(row!["timeout"], "0")

        // The pooler opens others, while the agent's connections to it stay.
        yield* ask(
          `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
           WHERE datname = current_database() AND pid <> pg_backend_pid()`
        )
        yield* ask("ALTER SYSTEM SET synchronous_standby_names = 'nobody'", "SELECT pg_reload_conf()")
        // The server takes up the setting in its own time: until then appends go through.
        const seqs = Array.from({ length: 100_000 }, (_, index) => index + 21)
        yield* Effect.forkChild(
          Effect.forEach(seqs, (seq) => store.append(rowOf(seq)), { discard: true }),
          { startImmediately: true }
        )
        yield* Effect.repeat(ask("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'"), {
          schedule: Schedule.spaced("20 millis"),
          until: (rows) => rows.length > 0
        })
        yield* ask("ALTER SYSTEM RESET synchronous_standby_names", "SELECT pg_reload_conf()")
      }),
    60_000
  )
})
