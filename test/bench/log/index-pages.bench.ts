/**
 * Measures the CPU time that PostgreSQL and the agent spend on each index page in bulk writes, reads and deletions:
 * npm run bench -- index-pages
 *
 * The server runs on the same machine without fsync. Each partition gets several pages, in the order in which the index
 * flusher writes them.
 */
import assert from "node:assert/strict"
import { randomBytes } from "node:crypto"
import { join } from "node:path"
import { Effect } from "effect"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { deletePagesBefore, readPageRanges, writePages } from "#core/log/tail/bulk-pages.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { makeDatabase, postgresMissing, sql, startPostgres } from "../../peers/postgres/postgres.ts"
import { optionsOf, serverOf } from "../../postgres/postgres-store.ts"
import { type BenchmarkOptions, type Figures, printTable, rounded } from "../benchmark.ts"
import { cpuSeconds } from "../process-cost.ts"

const topicId = "a".repeat(32)
const PAGES_PER_PARTITION = 10
/** A small page holds about four runs, and a large page is full. */
const SHAPES = [
  { pageBytes: 250, partitions: 20_000 },
  { pageBytes: 13_000, partitions: 1_000 }
]

/** Returns the CPU time of each server process that serves the database, by pid. */
const serverSeconds = async (url: string): Promise<ReadonlyMap<number, number>> => {
  const rows = await sql(url, "SELECT pid FROM pg_stat_activity WHERE application_name = 'meridian-test'")
  return new Map(rows.map(({ pid }) => [Number(pid), cpuSeconds(Number(pid))]))
}

const measure = Effect.fnUntraced(function* (url: string, work: Effect.Effect<number, MetadataError>) {
  const serverBefore = yield* Effect.promise(() => serverSeconds(url))
  const agentBefore = process.cpuUsage()
  const pages = yield* work
  const { user, system } = process.cpuUsage(agentBefore)
  const serverAfter = yield* Effect.promise(() => serverSeconds(url))
  const seconds = [...serverAfter].reduce((sum, [pid, after]) => sum + after - (serverBefore.get(pid) ?? 0), 0)
  return { serverMicros: rounded((seconds * 1e6) / pages, 1), agentMicros: rounded((user + system) / pages, 1) }
})

const measureShape = Effect.fnUntraced(function* (url: string, pageBytes: number, partitions: number) {
  const store = yield* postgres.make(optionsOf(serverOf(url)))
  const keys = Array.from({ length: partitions }, (_, partition) => ({ topicId, partition }))
  const total = partitions * PAGES_PER_PARTITION
  const page = randomBytes(pageBytes)
  const write = (baseOffset: number) =>
    writePages(
      store,
      keys.map(({ partition }) => ({
        topicId,
        partition,
        baseOffset,
        nextOffset: baseOffset + 1,
        maxTimestampMs: 0,
        page
      }))
    )
  const read = (fromOffset: number, toOffset: number) =>
    Effect.map(
      readPageRanges(
        store,
        keys.map(({ partition }) => ({ topicId, partition, fromOffset, toOffset, pagesMax: PAGES_PER_PARTITION }))
      ),
      (lists) => lists.flat().length
    )
  const offsets = Array.from({ length: PAGES_PER_PARTITION }, (_, offset) => offset)
  const below = keys.map((key) => ({ ...key, offset: PAGES_PER_PARTITION }))
  const figures = {
    write: yield* measure(url, Effect.as(Effect.forEach(offsets, write), total)),
    "read ten pages of each partition": yield* measure(url, read(0, PAGES_PER_PARTITION)),
    "read one page of each partition": yield* measure(url, read(PAGES_PER_PARTITION - 1, 0)),
    delete: yield* measure(url, Effect.as(deletePagesBefore(store, below), total))
  }
  assert.equal(yield* read(0, PAGES_PER_PARTITION), 0)
  return figures
})

export const run = async ({ quick, dir }: BenchmarkOptions): Promise<Figures> => {
  const missing = postgresMissing()
  if (missing !== undefined) {
    console.log(`  skipped: ${missing}`)
    return {}
  }
  const server = await startPostgres({ logFile: join(dir, "postgresql.log") })
  const figures: Record<string, Figures> = {}
  const rows = [["page, bytes", "operation", "server, µs per page", "agent, µs per page"]]
  try {
    for (const { pageBytes, partitions } of SHAPES) {
      const url = await makeDatabase(server.url())
      const shape = measureShape(url, pageBytes, quick ? partitions / 20 : partitions)
      const measured = await Effect.runPromise(Effect.scoped(shape))
      figures[pageBytes] = measured
      for (const [operation, { serverMicros, agentMicros }] of Object.entries(measured)) {
        rows.push([pageBytes, operation, serverMicros, agentMicros].map(String))
      }
    }
  } finally {
    await server.stop()
  }
  printTable(rows)
  return figures
}
