/**
 * Measures what many partitions cost, in two parts.
 *
 * The first part sends the same records to 10 and to 1,000 partitions. Each request carries 1,000 records of 1 KiB, so
 * the second case has a hundred times the batches and runs for the same bytes.
 *
 * The second part takes 10,000 and then 100,000 partitions through their life (partition-life.ts), first in few large
 * topics and then in topics of one partition.
 */
import { join } from "node:path"
import { startPlayground } from "../../system/harness.ts"
import { type Benchmark, type Figures, printTable, randomBatch, recordBytes, rounded } from "../benchmark.ts"
import { type LifeFigures, measureLife } from "./partition-life.ts"
import { RawConnection, checkProduced, produceFrame } from "../raw-connection.ts"

const recordsPerRequest = 1_000
const connections = 4
const requestsInFlight = 3

export const partitions: Benchmark = {
  name: "partitions",
  needsKafka: false,
  run: async ({ dir, quick }) => {
    const figures: Record<string, number | Figures> = { ...(await measureThroughput(join(dir, "throughput"), quick)) }
    for (const partitionsPerTopic of quick ? [10] : [1_000, 1]) {
      const lives = new Map<number, LifeFigures>()
      for (const count of quick ? [1_000] : [10_000, 100_000]) {
        // The decoder accepts 100,000 topics in a response, and the steady producer's topic is one of them.
        const shape = { topics: Math.min(count / partitionsPerTopic, 99_999), partitionsPerTopic }
        const name = `${shape.topics}x${partitionsPerTopic}`
        lives.set(count, await measureLife(join(dir, name), shape, quick))
        figures[name] = { ...lives.get(count)! }
      }
      printLives(`topics of ${partitionsPerTopic}: ${[...lives.keys()].join(" / ")} partitions`, [...lives.values()])
    }
    return figures
  }
}

function printLives(title: string, lives: ReadonlyArray<LifeFigures>): void {
  const { steps, memory } = lives[0]!
  const columns = ["seconds", "cpuSeconds", "pauseCpuMs", "pauseMs", "producerMs"] as const
  const cell = (figureOf: (life: LifeFigures) => number | undefined): string => lives.map(figureOf).join(" / ")
  printTable([
    [title, ...columns],
    ...Object.keys(steps).map((step) => [step, ...columns.map((column) => cell((life) => life.steps[step]![column]))]),
    ...Object.keys(memory).map((name) => [name, cell((life) => life.memory[name])]),
    ["retries", cell((life) => life.retries)]
  ])
}

async function measureThroughput(dir: string, quick: boolean): Promise<Figures> {
  const cluster = await startPlayground(dir)
  try {
    const address = cluster.bootstrap[0] ?? ""
    const durationMs = quick ? 2_000 : 15_000
    const rates: number[] = []
    const rows = [["partitions in every request", "rec/s", "MB/s", "of 10 partitions"]]
    for (const count of [10, 1_000]) {
      const topic = `partitions-${count}`
      await cluster.createTopic(topic, count)
      await load({ address, topic, count, durationMs: durationMs / 4 })
      const rate = await load({ address, topic, count, durationMs })
      rates.push(rate)
      const ratio = (rate / (rates[0] ?? rate)).toFixed(2)
      rows.push([String(count), rate.toFixed(0), ((rate * recordBytes) / 1e6).toFixed(1), ratio])
    }
    printTable(rows)
    const [few = 0, many = 0] = rates
    const figures: Figures = {
      recordsPerSecond10: Math.round(few),
      recordsPerSecond1000: Math.round(many),
      ratio: rounded(many / few)
    }
    return figures
  } finally {
    await cluster.stop()
  }
}

async function load(options: {
  readonly address: string
  readonly topic: string
  readonly count: number
  readonly durationMs: number
}): Promise<number> {
  const batch = randomBatch(recordsPerRequest / options.count)
  const batches = Array.from({ length: options.count }, (_, partition) => ({ partition, batch }))
  const frame = produceFrame(options.topic, batches)
  const startedAtMs = performance.now()
  let records = 0
  const worker = async (connection: RawConnection): Promise<void> => {
    while (performance.now() - startedAtMs < options.durationMs) {
      checkProduced(await connection.request(frame))
      records += recordsPerRequest
    }
  }
  const opened = await Promise.all(Array.from({ length: connections }, () => RawConnection.open(options.address)))
  await Promise.all(opened.flatMap((connection) => Array.from({ length: requestsInFlight }, () => worker(connection))))
  const seconds = (performance.now() - startedAtMs) / 1000
  for (const connection of opened) connection.close()
  return records / seconds
}
