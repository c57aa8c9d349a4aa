/**
 * Measures one consumer that catches up on old records in small segments, from a bucket whose GETs take 30 ms. All
 * caches are cold.
 *
 * By default, a small amount of data is in memory buckets, and is read both with and without read-ahead. With
 * `--old-mib`, the given amount is in directory buckets, and is read once, with read-ahead. By then the runs are no
 * longer resident in memory, so the agent also reads index pages.
 */
import { mkdtempSync, rmSync, statfsSync } from "node:fs"
import { join } from "node:path"
import { Effect, Logger } from "effect"
import * as directory from "#backends/object/directory/store.ts"
import { assert } from "#core/model/assert.ts"
import { REGIONS, startCluster } from "../../integration/cluster.ts"
import { consumeAll, createTopic, produceAll } from "../../integration/region-reads.ts"
import {
  type BenchmarkOptions,
  type Figures,
  median,
  printTable,
  randomBatch,
  recordBytes,
  rounded
} from "../benchmark.ts"

const MiB = 1024 * 1024
/** The delay that is added to each GET from the reader's regional bucket. */
const GET_MS = 30
/** The timeout is long, so that one read that a slow disk or a busy machine delays cannot fail a run of minutes. */
const GET_TIMEOUT_MS = 60_000
const TOPIC = "old"

export const catchUpWithOld = (options: BenchmarkOptions): Promise<Figures> =>
  Effect.runPromise(options.oldMebibytes === undefined ? little(options) : much(options.dir, options.oldMebibytes))

interface Reading {
  /** The records per batch. Each batch becomes one segment. */
  readonly batchRecords: number
  readonly bytes: number
  readonly ahead: "with" | "without"
  /** The directory of the buckets. Without it, they are in memory. */
  readonly dir?: string
}

interface CaughtUp {
  readonly mebibytesPerSecond: number
  readonly gets: number
  readonly getsPerBlock: number
  readonly blocksAhead: number
  /** The average number of cores used by this process, which runs the consumer and all agents. */
  readonly processors: number
  /** The event loop's utilization, from 0 to 1. */
  readonly loopBusy: number
}

/** Starts a new cluster, writes the records, and measures how fast one consumer reads them. */
const catchUp = ({ batchRecords, bytes, ahead, dir }: Reading): Effect.Effect<CaughtUp, unknown> =>
  Effect.scoped(
    Effect.gen(function* () {
      const makeBucket = (bucket: string) =>
        directory.make({ bucket, directory: join(dir ?? "", bucket), fsync: false })
      const onDisk = { makeBucket, settings: { "bucket.get.timeout.ms": GET_TIMEOUT_MS } }
      const { agents, asked, faults } = yield* startCluster(dir === undefined ? {} : onDisk)
      yield* Effect.promise(() => createTopic(agents, TOPIC))
      const made = randomBatch(batchRecords)
      const batches = Math.ceil(bytes / made.length)
      const reader = agents[1]!
      const writers = agents.filter((agent) => agent !== reader)
      const written = copiesOf(made, batches)
      yield* Effect.promise(() => Promise.all(writers.map((agent) => produceAll(agent, TOPIC, written))))
      if (ahead === "without") (reader.runs as Replaceable<typeof reader.runs>).readAhead = () => Effect.void
      faults.get(reader.region)!.add({ operation: "get", fault: { kind: "delay", ms: GET_MS } })
      const getsOf = () => REGIONS.reduce((sum, bucket) => sum + asked(reader.region, bucket).get.requests, 0)
      const getsBefore = getsOf()
      const startedMs = performance.now()
      const loop = performance.eventLoopUtilization()
      const processor = process.cpuUsage()
      const read = yield* Effect.promise(() => consumeAll(reader, TOPIC, batches * batchRecords))
      const seconds = (performance.now() - startedMs) / 1_000
      const { user, system } = process.cpuUsage(processor)
      assert(read === batches * made.length, `${read} bytes were read of ${batches * made.length}`)
      const gets = getsOf() - getsBefore
      return {
        mebibytesPerSecond: read / MiB / seconds,
        gets,
        getsPerBlock: gets / batches,
        blocksAhead: reader.runs.counters.blocksAhead,
        processors: (user + system) / 1_000_000 / seconds,
        loopBusy: performance.eventLoopUtilization(loop).utilization
      }
    })
  ).pipe(Effect.provide(Logger.layer([])))

type Replaceable<A> = { -readonly [Key in keyof A]: A[Key] }

/** Yields the copies lazily, because they may not all fit in memory. */
function* copiesOf(batch: Buffer, count: number): Generator<Buffer> {
  for (let number = 0; number < count; number++) yield Buffer.from(batch)
}

const little = Effect.fnUntraced(function* ({ quick }: BenchmarkOptions) {
  const mebibytes = quick ? 4 : 24
  const rows = [
    [
      `old segments, ${mebibytes} MiB, GETs of ${GET_MS} ms`,
      "MiB/s, nothing ahead",
      "MiB/s",
      "times",
      "blocks ahead",
      "GETs per block",
      "GETs per MiB",
      "MiB/s, one GET after the other"
    ]
  ]
  const figures: Record<string, Figures> = {}
  for (const batchRecords of [16, 64, 256, 1_000]) {
    const without: Array<CaughtUp> = []
    const ahead: Array<CaughtUp> = []
    const reading = { batchRecords, bytes: mebibytes * MiB }
    // The two variants alternate, so that other load on the machine affects both equally.
    for (let round = 0; round < (quick ? 1 : 3); round++) {
      without.push(yield* catchUp({ ...reading, ahead: "without" }))
      ahead.push(yield* catchUp({ ...reading, ahead: "with" }))
    }
    const [rateWithout, rate] = [without, ahead].map((each) => median(each.map((one) => one.mebibytesPerSecond))) as [
      number,
      number
    ]
    const getsPerBlock = median(ahead.map((one) => one.getsPerBlock))
    const each = {
      withoutMebibytesPerSecond: rounded(rateWithout, 1),
      mebibytesPerSecond: rounded(rate, 1),
      times: rounded(rate / rateWithout),
      blocksAhead: median(ahead.map((one) => one.blocksAhead)),
      getsPerBlock: rounded(getsPerBlock, 3),
      getsPerMiB: rounded((getsPerBlock * 1_024) / batchRecords, 1),
      serialMebibytesPerSecond: rounded(serialRate(batchRecords), 1)
    }
    figures[`segments-${batchRecords}KiB`] = each
    rows.push([`one consumer, segments of ${batchRecords} KiB`, ...Object.values(each).map(String)])
  }
  printTable(rows)
  return figures
})

/** Returns the MiB/s of sequential GETs. */
const serialRate = (batchRecords: number): number => (batchRecords * recordBytes * 1_000) / MiB / GET_MS

const much = Effect.fnUntraced(function* (parent: string, mebibytes: number) {
  const { bavail, bsize } = statfsSync(parent)
  const needed = mebibytes * REGIONS.length * 1.1
  const free = Math.floor((bavail * bsize) / MiB)
  assert(free > needed, `${parent} has ${free} MiB free, and ${REGIONS.length} copies need ${Math.ceil(needed)}`)
  const rows = [
    [
      `old segments, ${mebibytes} MiB, GETs of ${GET_MS} ms`,
      "MiB/s",
      "GETs",
      "GETs per block",
      "blocks ahead",
      "processors",
      "event loop busy",
      "MiB/s, one GET after the other"
    ]
  ]
  const figures: Record<string, Figures> = {}
  for (const batchRecords of [64, 1_000]) {
    const dir = mkdtempSync(join(parent, "buckets-"))
    const read = yield* catchUp({ batchRecords, bytes: mebibytes * MiB, ahead: "with", dir })
    rmSync(dir, { recursive: true })
    const each = {
      mebibytesPerSecond: rounded(read.mebibytesPerSecond, 1),
      gets: read.gets,
      getsPerBlock: rounded(read.getsPerBlock, 3),
      blocksAhead: read.blocksAhead,
      processors: rounded(read.processors),
      loopBusy: rounded(read.loopBusy),
      serialMebibytesPerSecond: rounded(serialRate(batchRecords), 1)
    }
    figures[`segments-${batchRecords}KiB`] = each
    rows.push([`one consumer, segments of ${batchRecords} KiB`, ...Object.values(each).map(String)])
  }
  printTable(rows)
  return figures
})
