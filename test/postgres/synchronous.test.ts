/**
 * Goal: where a standby must confirm commits, nothing that it did not confirm is acknowledged, nor relied on by a reader.
 * Method: a real server that waits for a standby which does not exist; its waiting sessions are cancelled and ended.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber, Schedule } from "effect"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { nonceOf, rowOf, seqsOf, spanOf } from "../contract/metadata-store/rows.ts"
import { makeDatabase, sql } from "../peers/postgres/postgres.ts"
import { startOwnServer } from "./own-server.ts"
import { optionsOf, serverOf } from "./postgres-store.ts"

const facts = ({ reason, outcome }: MetadataError): string => `${reason} ${outcome}`

const WAITING = "wait_event = 'SyncRep' AND datname = current_database()"

/** A store whose first row is confirmed, on a server that from then on waits for a standby. */
const waitingForStandby = Effect.gen(function* () {
  const server = yield* startOwnServer({ settings: { wal_level: "replica" } })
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
        Effect.promise(() => sql(database, "SELECT pg_logical_emit_message(true, 'probe', '')")),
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
  return { store, end, stopWaiting, database, ask }
})

const underWay = <A>(call: Effect.Effect<A, MetadataError>) =>
  Effect.forkChild(Effect.flip(call), { startImmediately: true })

describe("a commit that no standby confirmed", () => {
  it.live(
    "is not known to be there, however the wait ended, and every reader must confirm it",
    () =>
      Effect.gen(function* () {
        const { store, end, stopWaiting, database } = yield* waitingForStandby
        const note = yield* underWay(store.noteProgress({ name: "scrub", value: 7 }))
        yield* end("pg_cancel_backend")
        assert.equal(facts(yield* Fiber.join(note)), "Unavailable indefinite")

        const append = yield* underWay(store.append(rowOf(2)))
        yield* end("pg_cancel_backend")
        const error = yield* Fiber.join(append)
        assert.equal(facts(error), "Unavailable indefinite")
        assert.match(error.message, /standby/)

        // The row is there for all to see, and still no standby has it.
        const { store: reader, reportStore } = yield* postgres.open(optionsOf(serverOf(database)))
        const rows = yield* reportStore.read({ shard: 0, after: 0, limit: 10 })
        assert.deepEqual(
          rows.map(({ isUnconfirmed }) => isUnconfirmed),
          [undefined, true]
        )
        const read = yield* underWay(reader.confirm(spanOf(2)))
        yield* end("pg_cancel_backend")
        assert.equal(facts(yield* Fiber.join(read)), "Unavailable definite")

        const ended = yield* underWay(store.append(rowOf(3)))
        yield* end("pg_terminate_backend")
        assert.equal(facts(yield* Fiber.join(ended)), "Unavailable indefinite")

        yield* stopWaiting
        assert.deepEqual(yield* seqsOf(store), [1, 2, 3])
        assert.equal(yield* store.append(rowOf(2)), "taken")
        assert.equal((yield* store.tail(0)).nonce, nonceOf(3))
        yield* reader.confirm(spanOf(3))
        assert.match((yield* Effect.flip(reader.confirm({ ...spanOf(3), nonces: [nonceOf(4)] }))).message, /was gone/)
      }),
    60_000
  )

  it.live("satisfies neither a repeated write nor a read that permits deletions", () =>
    Effect.gen(function* () {
      const { store, end, database } = yield* waitingForStandby
      const bytes = Uint8Array.of(1)
      const page = { topicId: nonceOf(1), partition: 0, baseOffset: 0, nextOffset: 1, maxTimestampMs: 0, page: bytes }
      const writes = [
        store.writeIndexPages([page]),
        store.writeCheckpointChunk({ shard: 0, seq: 1, chunk: 0, chunkCount: 1, body: bytes }),
        store.writeSegmentLists([
          { shard: 0, bucketSet: "a", periodMs: 0, throughSeq: 1, segmentCount: 1, list: bytes }
        ]),
        store.noteProgress({ name: "scrub", value: 7 })
      ]
      const reads = [
        store.checkpoints(0),
        store.segmentLists({ shard: 0, bucketSet: "a", fromMs: 0, beforeMs: 1, limit: 1 }),
        store.progress("scrub"),
        store.verifyPrimary
      ]
      for (const call of [...writes, ...writes, ...reads]) {
        const [error] = yield* Effect.all(
          [Effect.flip<unknown, MetadataError, never>(call), end("pg_cancel_backend")],
          { concurrency: 2 }
        )
        assert.match(error.message, /the wait for its synchronous standby was cancelled/)
      }
      const { reportStore } = yield* postgres.open(optionsOf(serverOf(database)))
      yield* reportStore.confirm(spanOf(1))
      assert.lengthOf(yield* reportStore.checkpoints(0), 1)
    })
  )

  it.live("keeps only one session of a process waiting for the standby, however often it is confirmed", () =>
    Effect.gen(function* () {
      const { store, ask } = yield* waitingForStandby
      for (let call = 0; call < 3; call += 1) yield* underWay(store.confirm(spanOf(1)))
      const waits = ask(
        "SELECT wait_event FROM pg_stat_activity WHERE wait_event IN ('SyncRep', 'advisory') ORDER BY 1"
      )
      const rows = yield* Effect.repeat(waits, { until: ({ length }) => length === 3 })
      assert.deepEqual(
        rows.map((row) => row["wait_event"]),
        ["SyncRep", "advisory", "advisory"]
      )
    })
  )
})
