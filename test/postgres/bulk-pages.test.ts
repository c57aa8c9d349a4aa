/**
 * Checks that bulk calls on index pages neither delay other calls nor deadlock, and that they read only the rows that
 * they need. The tests hold locks in a second session, and read the server's own statistics.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import pg from "pg"
import { POOL_SIZES } from "#backends/metadata/call-classes.ts"
import { historyStatements } from "#backends/metadata/postgres/statements.ts"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { writePages } from "#core/log/tail/bulk-pages.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type IndexPage } from "#core/ports/metadata-store.ts"
import { nonceOf, rowOf } from "../contract/metadata-store/rows.ts"
import { sql } from "../peers/postgres/postgres.ts"
import { optionsOf, serverOf, serverUrl, temporaryDatabase } from "./postgres-store.ts"

const topicId = nonceOf(0xa)

const pageOf = (partition: number, baseOffset: number): IndexPage => ({
  topicId,
  partition,
  baseOffset,
  nextOffset: baseOffset + 1,
  maxTimestampMs: baseOffset,
  page: Buffer.from("page")
})

const upTo = (count: number): Array<number> => Array.from({ length: count }, (_, index) => index)

const setUp = Effect.gen(function* () {
  const database = yield* Effect.suspend(() => temporaryDatabase(serverUrl()))
  const store = yield* postgres.make(optionsOf(serverOf(database)))
  const session = new pg.Client({ connectionString: database })
  yield* Effect.acquireRelease(
    Effect.promise(() => session.connect()),
    () => Effect.promise(() => session.end())
  )
  const inSession = (text: string, values?: Array<unknown>) => Effect.promise(() => session.query(text, values))
  const waiting = "SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()"
  const untilWaiting = (statements: number) =>
    Effect.repeat(
      Effect.promise(() => sql(database, waiting)),
      { until: (rows) => rows.length === statements }
    )
  return { store, inSession, untilWaiting }
})

const startMany = <A, E>(call: Effect.Effect<A, E>) =>
  Effect.forkChild(Effect.forEach(upTo(10), () => call, { concurrency: "unbounded" }))

describe("bulk calls on index pages", () => {
  it.live("leave connections for a flush, a fetch, a barrier and an append while deletions are blocked", () =>
    Effect.gen(function* () {
      const { store, inSession, untilWaiting } = yield* setUp
      yield* store.writeIndexPages([pageOf(0, 0)])
      yield* inSession("BEGIN; SELECT page FROM index_pages FOR UPDATE")
      const deletions = yield* startMany(store.deleteIndexPages(topicId))
      yield* untilWaiting(POOL_SIZES["bulk-delete"])
      yield* store.writeIndexPages([pageOf(1, 0)])
      const range = { topicId, partition: 1, fromOffset: 0, toOffset: 0, pagesMax: 1 }
      assert.lengthOf((yield* store.readIndexPages([range], "request")).flat(), 1)
      assert.equal(yield* store.append(rowOf(1)), "appended")
      assert.equal((yield* store.tail(0)).seq, 1)
      assert.isUndefined(deletions.pollUnsafe())
      yield* inSession("ROLLBACK")
      yield* Fiber.join(deletions)
    })
  )

  it.live("leave connections for a barrier and a fetch while bulk reads and writes are blocked", () =>
    Effect.gen(function* () {
      const { store, inSession, untilWaiting } = yield* setUp
      yield* inSession("BEGIN; LOCK TABLE index_pages IN ACCESS EXCLUSIVE MODE")
      const range = { topicId, partition: 0, fromOffset: 0, toOffset: 0, pagesMax: 1 }
      const reads = yield* startMany(store.readIndexPages([range]))
      const writes = yield* startMany(store.writeIndexPages([pageOf(0, 0)]))
      const fetch = yield* Effect.forkChild(store.readIndexPages([range], "request"))
      yield* untilWaiting(POOL_SIZES["bulk-read"] + POOL_SIZES["bulk-write"] + 1)
      assert.equal((yield* store.tail(0)).seq, 0)
      yield* inSession("ROLLBACK")
      yield* Effect.all([Fiber.join(reads), Fiber.join(writes), Fiber.join(fetch)])
    })
  )

  // The session holds the lowest key. A call that locked a higher key before it waits for that one could deadlock.
  it.live("lock the rows of a deletion in key order, whatever the order of the arguments", () =>
    Effect.gen(function* () {
      const { store, inSession, untilWaiting } = yield* setUp
      const below = [3, 2, 1, 0].map((partition) => ({ topicId, partition, offset: 50 }))
      yield* store.writeIndexPages(below.flatMap(({ partition }) => upTo(50).map((at) => pageOf(partition, 49 - at))))
      yield* inSession("BEGIN; SELECT page FROM index_pages WHERE partition_index = 0 AND base_offset = 0 FOR UPDATE")
      const deletion = yield* Effect.forkChild(store.deleteIndexPagesBefore(below))
      const purge = yield* Effect.forkChild(store.deleteIndexPages(topicId))
      yield* untilWaiting(2)
      assert.lengthOf((yield* inSession("SELECT page FROM index_pages FOR UPDATE SKIP LOCKED")).rows, 200)
      yield* inSession("ROLLBACK")
      yield* Effect.all([Fiber.join(deletion), Fiber.join(purge)])
      assert.isEmpty((yield* inSession("SELECT page FROM index_pages")).rows)
    })
  )

  it.live("insert rows in key order, whatever the order of the arguments", () =>
    Effect.gen(function* () {
      const { store, inSession, untilWaiting } = yield* setUp
      const insert = (partition: number) =>
        inSession("INSERT INTO index_pages VALUES ($1, $2, 0, 1, 0, 'page')", [topicId, partition])
      yield* inSession("BEGIN; SET LOCAL lock_timeout = 1")
      yield* insert(0)
      const write = yield* Effect.forkChild(store.writeIndexPages([pageOf(1, 0), pageOf(0, 0)]))
      yield* untilWaiting(1)
      yield* insert(1)
      yield* inSession("COMMIT")
      yield* Fiber.join(write)
    })
  )

  it.live("read only the rows of a late range, and no more ranges than fit into the result", () =>
    Effect.gen(function* () {
      const { store, inSession } = yield* setUp
      const partitions = upTo(20)
      yield* writePages(
        store,
        partitions.flatMap((partition) => upTo(1_000).map((offset) => pageOf(partition, offset)))
      )
      yield* inSession("ANALYZE index_pages")
      const rowsRead = Effect.fnUntraced(function* (fromOffset: number) {
        const each = <Value>(value: Value) => partitions.map(() => value)
        const ranges = [each(topicId), partitions, each(fromOffset), each(1_000), each(1_000)]
        const { rows } = yield* inSession(`EXPLAIN (ANALYZE, FORMAT JSON) ${historyStatements.pagesOfRanges.sql}`, [
          ...ranges,
          portLimits.indexPagesPerRead,
          portLimits.indexPageBytesPerRead
        ])
        return tableRowsOf(rows[0]["QUERY PLAN"][0].Plan)
      })
      assert.equal(yield* rowsRead(997), 3 * partitions.length)
      assert.isAtMost(yield* rowsRead(0), portLimits.indexPagesPerRead + 1_000)
    })
  )

  it.live("read only a few rows to search for the oldest, a recent or the largest timestamp", () =>
    Effect.gen(function* () {
      const { store, inSession } = yield* setUp
      const partitions = upTo(20)
      const pages = partitions.flatMap((partition) =>
        upTo(1_000).map((offset) => ({ ...pageOf(partition, offset), maxTimestampMs: offset }))
      )
      yield* writePages(store, pages)
      yield* inSession("ANALYZE index_pages")
      const rowsPerSearch = Effect.fnUntraced(function* (sinceMs: number | null) {
        const each = <Value>(value: Value) => partitions.map(() => value)
        const { rows } = yield* inSession(`EXPLAIN (ANALYZE, FORMAT JSON) ${historyStatements.pagesOfSearches.sql}`, [
          each(topicId),
          partitions,
          each(0),
          each(sinceMs),
          each(1),
          portLimits.indexPagesPerRead,
          portLimits.indexPageBytesPerRead
        ])
        return tableRowsOf(rows[0]["QUERY PLAN"][0].Plan) / partitions.length
      })
      for (const sinceMs of [0, 999, 1_000, null]) assert.isAtMost(yield* rowsPerSearch(sinceMs), 3, `since ${sinceMs}`)
      assert.isAtMost(yield* rowsPerSearch(900), 102)
    })
  )
})

interface PlanNode {
  readonly "Relation Name"?: string
  readonly "Actual Rows": number
  readonly "Actual Loops": number
  readonly "Rows Removed by Filter"?: number
  readonly Plans?: ReadonlyArray<PlanNode>
}

/** Counts the rows that a plan has read from tables. */
const tableRowsOf = (node: PlanNode): number =>
  (node.Plans ?? []).reduce((sum, child) => sum + tableRowsOf(child), 0) +
  (node["Relation Name"] === undefined
    ? 0
    : (node["Actual Rows"] + (node["Rows Removed by Filter"] ?? 0)) * node["Actual Loops"])
