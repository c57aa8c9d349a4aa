/**
 * Measures an agent's memory, its checkpoint and the stored markers over a simulated day of transactions.
 *
 * Method: one producer ends ten transactions a second on one compacted partition, and aborts every second one. Each
 * transaction has one record, with one of 1,000 keys. The log state, packs, index flusher and compaction
 * are real, and run on a simulated clock. Pages and segments are in SQLite files, so they do not
 * count towards the heap. `delete.retention.ms` is one hour, so that markers expire within the day.
 */
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { Effect, References } from "effect"
import * as Sqlite from "#backends/metadata/sqlite/store.ts"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { isMarker } from "#replication/rewrite/compaction/cleaner/cleaner.ts"
import { TransactionalPartition } from "../../fakes/transactional-partition.ts"
import { type BenchmarkOptions, type Figures, printTable, rounded } from "../benchmark.ts"

const TRANSACTION_MS = 100
const TRANSACTIONS_PER_PACK = 20
/** The index flusher flushes a window after 2,000 entries, and each transaction has two entries. */
const TRANSACTIONS_PER_WINDOW = 1_000
const TRANSACTIONS_PER_HOUR = 3_600_000 / TRANSACTION_MS
const CONFIGS = { "cleanup.policy": "compact", "delete.retention.ms": "3600000" }

const openSegments = (file: string) => {
  const database = new DatabaseSync(file)
  database.exec("CREATE TABLE segments (id TEXT PRIMARY KEY, bytes BLOB) WITHOUT ROWID; BEGIN")
  const select = database.prepare("SELECT bytes FROM segments WHERE id = ?")
  const insert = database.prepare("INSERT INTO segments VALUES (?, ?)")
  return {
    get: (segmentId: string) => Buffer.from(select.get(segmentId)!.bytes as Uint8Array),
    set: (segmentId: string, bytes: Buffer) => insert.run(segmentId, bytes),
    close: () => database.close()
  }
}

const measureMemoryMib = (): number => {
  setFlagsFromString("--expose-gc")
  const collect = runInNewContext("gc") as () => void
  collect()
  collect()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return rounded((heapUsed + arrayBuffers) / 2 ** 20, 1)
}

const measure = Effect.fnUntraced(function* (dir: string, hours: number, hoursPerSample: number) {
  const store = yield* Sqlite.make({ file: join(dir, "metadata.db"), fsync: false })
  const segments = yield* Effect.acquireRelease(
    Effect.sync(() => openSegments(join(dir, "segments.db"))),
    (opened) => Effect.sync(opened.close)
  )
  const log = new TransactionalPartition({ store, segments, configs: CONFIGS })
  const pages = yield* log.newPages()
  const flusher = log.newFlusher()
  const compaction = log.newCompaction(pages)
  const samples: Record<string, Readonly<Record<string, number>>> = {}
  for (let count = 1; count <= hours * TRANSACTIONS_PER_HOUR; count += 1) {
    log.nowMs += TRANSACTION_MS
    log.write("streams", `key-${(count >> 1) % 1_000}`, "value")
    log.end("streams", count % 2 === 0 ? "committed" : "aborted")
    if (count % TRANSACTIONS_PER_PACK === 0) log.pack()
    if (count % TRANSACTIONS_PER_WINDOW !== 0) continue
    yield* flusher.runOnce
    yield* log.compact(pages, compaction)
    if (count % (hoursPerSample * TRANSACTIONS_PER_HOUR) !== 0) continue
    let markers = 0
    yield* log.eachBatch(pages, (batch) => (markers += Number(isMarker(batch, 0))))
    samples[count / TRANSACTIONS_PER_HOUR] = {
      transactions: count,
      memoryMib: measureMemoryMib(),
      pageCacheMib: rounded(pages.cacheBytes() / 2 ** 20, 1),
      checkpointKib: Math.round(Buffer.concat(encodeCheckpoint(log.state)).length / 1_024),
      residentAborts: log.partition.transactions?.aborted.length ?? 0,
      markers
    }
    console.log(`  ${JSON.stringify(samples[count / TRANSACTIONS_PER_HOUR])}`)
  }
  return samples
})

export async function run({ quick, dir }: BenchmarkOptions): Promise<Figures> {
  const measured = quick ? measure(dir, 0.25, 0.25) : measure(dir, 24, 2)
  const samples = await Effect.runPromise(
    Effect.scoped(measured).pipe(Effect.provideService(References.MinimumLogLevel, "Warn"))
  )
  printTable([
    ["hours", "transactions", "heap, MiB", "page cache, MiB", "checkpoint, KiB", "aborts in memory", "stored markers"],
    ...Object.entries(samples).map(([hours, sample]) => [hours, ...Object.values(sample).map(String)])
  ])
  return samples
}
