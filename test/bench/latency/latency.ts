/**
 * Measures the produce latency of one record on an otherwise idle cluster.
 *
 * One raw connection sends one record of 1 KiB at a time. In the `spaced` case, it pauses before each record. In the
 * `back-to-back` case, it sends each record right after the previous response, as a client without batching does.
 *
 * Both cases run on a default playground, which writes to its directories immediately, and again with the default flush
 * settings for S3, Google Cloud Storage and Azure. The figures do not include the PUT latency of such a store.
 */
import { join } from "node:path"
import { delay } from "../../peers/child-process.ts"
import { startPlayground } from "../../system/harness.ts"
import { type Benchmark, type Figures, printTable, quantile, randomBatch, rounded } from "../benchmark.ts"
import { RawConnection, checkProduced, produceFrame } from "../raw-connection.ts"

const warmUps = 20
const spaceMs = 400

const clusters = [
  { of: "playground", settings: undefined },
  {
    of: "default flush settings",
    settings: { "flush.interval.ms": "250", "put.budget.per.second": "4", "inline.bytes.per.second": "0" }
  }
]

export const latency: Benchmark = {
  name: "latency",
  needsKafka: false,
  run: async ({ dir, quick }) => {
    const rows = [["one record at a time", "count", "p50 ms", "p99 ms", "max ms"]]
    const figures: Record<string, Figures> = {}
    for (const { of, settings } of clusters) {
      const cluster = await startPlayground(join(dir, of), settings === undefined ? {} : { settings })
      try {
        await cluster.createTopic("latency", 1)
        for (const [name, times] of await measureAll(cluster.bootstrap[0] ?? "", quick)) {
          const [p50 = 0, p99 = 0, max = 0] = [0.5, 0.99, 1].map((part) => rounded(quantile(times, part)))
          const label = settings === undefined ? name : `${name}, ${of}`
          figures[label] = { p50Ms: p50, p99Ms: p99, maxMs: max }
          rows.push([label, String(times.length), p50.toFixed(2), p99.toFixed(2), max.toFixed(2)])
        }
      } finally {
        await cluster.stop()
      }
    }
    printTable(rows)
    return figures
  }
}

async function measureAll(bootstrap: string, quick: boolean): Promise<ReadonlyArray<readonly [string, number[]]>> {
  const measured = [
    { name: "spaced", count: quick ? 8 : 60, pauseMs: spaceMs },
    { name: "back-to-back", count: quick ? 40 : 500, pauseMs: 0 }
  ]
  const connection = await RawConnection.open(bootstrap)
  await measureLatencies(connection, warmUps, 0)
  const times: Array<readonly [string, number[]]> = []
  for (const { name, count, pauseMs } of measured)
    times.push([name, await measureLatencies(connection, count, pauseMs)])
  connection.close()
  return times
}

export async function measureLatencies(connection: RawConnection, count: number, pauseMs: number): Promise<number[]> {
  const frame = produceFrame("latency", [{ partition: 0, batch: randomBatch(1) }])
  const timesMs: number[] = []
  for (let index = 0; index < count; index++) {
    if (pauseMs > 0) await delay(pauseMs)
    const startedAtMs = performance.now()
    checkProduced(await connection.request(frame))
    timesMs.push(performance.now() - startedAtMs)
  }
  return timesMs
}
