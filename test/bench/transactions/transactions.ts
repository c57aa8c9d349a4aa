/**
 * Transactions per second on a playground of three regions, and on Apache Kafka with three nodes and three replicas.
 *
 * A transaction has 100 records of 1 KiB in 10 partitions. All clusters run at the same time and take turns in short
 * rounds, with the same Java process as their client. Nothing syncs files to the disk. Meridian runs twice: with the
 * playground's `flush.interval.ms: 0`, and with the default of 250, which limits the cost of PUT requests to a cloud's
 * object store.
 */
import { loadavg } from "node:os"
import { join } from "node:path"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { createTopic, freePorts, startPlayground } from "../../system/harness.ts"
import { type Benchmark, type Figures, median, printTable, rounded } from "../benchmark.ts"
import { cpuSeconds } from "../process-cost.ts"
import { PARTITIONS, startTransactionLoad, type TransactionLoad } from "./transaction-load.ts"

interface Side {
  readonly bootstrap: string
  readonly pids: ReadonlyArray<number>
}

interface Case {
  readonly step: keyof typeof STEP_NAMES
  readonly producers: number
}

interface Round {
  readonly perSecond: number
  /** The CPU time of all brokers or agents, for each transaction. */
  readonly cpuMs: number
}

const STEP_NAMES = { write: "write", copy: "read-process-write" } as const
const CASES: ReadonlyArray<Case> = [1, 8].flatMap((producers) => [
  { step: "write", producers },
  { step: "copy", producers }
])
const DEFAULT_FLUSH = { "flush.interval.ms": "250", "segments.in.flight": "8" }

export const transactions: Benchmark = {
  name: "transactions",
  needsKafka: true,
  run: async ({ dir, quick }) => {
    const plan = quick ? { warmUps: 1, rounds: 1, roundMs: 500 } : { warmUps: 8_000, rounds: 5, roundMs: 2_000 }
    const load = await startTransactionLoad(dir)
    const { kafka, meridian, batching } = await startSides(dir, load)
    for (const side of [kafka, meridian]) await warmUp(load, side, plan.warmUps, plan.roundMs)
    await warmUp(load, batching, 1, plan.roundMs)
    const rows = [["transactions/s", "Kafka", "CPU ms", "Meridian", "CPU ms", "ratio", "range", "flush 250 ms"]]
    const figures: Record<string, Figures> = {}
    for (const each of CASES) {
      console.log(`  measuring ${STEP_NAMES[each.step]}, producers: ${each.producers}`)
      const pairs: Array<readonly [Round, Round]> = []
      for (let round = 0; round < plan.rounds; round++) {
        pairs.push([await measure(load, kafka, each, plan.roundMs), await measure(load, meridian, each, plan.roundMs)])
      }
      const medianOf = (side: 0 | 1, field: keyof Round) => rounded(median(pairs.map((pair) => pair[side][field])), 1)
      const ratios = pairs.map(([theirs, ours]) => rounded(ours.perSecond / theirs.perSecond))
      const row = {
        kafkaPerSecond: medianOf(0, "perSecond"),
        kafkaCpuMs: medianOf(0, "cpuMs"),
        meridianPerSecond: medianOf(1, "perSecond"),
        meridianCpuMs: medianOf(1, "cpuMs"),
        ratio: median(ratios)
      }
      const defaultFlushPerSecond = rounded((await measure(load, batching, each, 2 * plan.roundMs)).perSecond, 1)
      figures[`${each.step}-${each.producers}`] = { ...row, defaultFlushPerSecond }
      const range = `${Math.min(...ratios)} to ${Math.max(...ratios)}`
      const name = `${STEP_NAMES[each.step]}, ${each.producers} at a time`
      rows.push([name, ...Object.values(row).map(String), range, String(defaultFlushPerSecond)])
    }
    printTable(rows)
    console.log(`  load average: ${loadavg()[1]!.toFixed(1)}`)
    return figures
  }
}

/** The runner ends all processes after the benchmark. */
async function startSides(
  dir: string,
  load: TransactionLoad
): Promise<Record<"kafka" | "meridian" | "batching", Side>> {
  const prepare = async (bootstrap: string, pids: ReadonlyArray<number>, replicas: number): Promise<Side> => {
    for (const topic of ["input", "output"]) await createTopic(bootstrap, topic, PARTITIONS, replicas)
    await load.run("fill", bootstrap)
    return { bootstrap, pids }
  }
  const startMeridian = async (name: string, settings: Readonly<Record<string, string>> = {}): Promise<Side> => {
    const options = { settings: { "group.initial.rebalance.delay.ms": "0", ...settings } }
    const { bootstrap, agents } = await startPlayground(join(dir, name), options)
    return await prepare(
      bootstrap[0]!,
      agents.map((agent) => agent.pid()),
      1
    )
  }
  const kafka = await startKafka({ dir: join(dir, "kafka"), port: await freePorts(), nodes: 3, compiled: "fast" })
  return {
    kafka: await prepare(kafka.bootstrap[0]!, kafka.pids, 3),
    meridian: await startMeridian("meridian"),
    batching: await startMeridian("batching", DEFAULT_FLUSH)
  }
}

/** The warm-up counts transactions, not time, because a JVM needs thousands of them to compile its hot code. */
async function warmUp(load: TransactionLoad, side: Side, count: number, roundMs: number): Promise<void> {
  const { step, producers } = CASES.at(-1)!
  for (let done = 0, round = 1; done < count; round++) {
    done += (await load.run(step, side.bootstrap, producers, roundMs)).length
    if (round % 10 === 0) console.log(`  warming up ${side.bootstrap}: ${done} of ${count} transactions`)
  }
}

async function measure(load: TransactionLoad, side: Side, { step, producers }: Case, forMs: number): Promise<Round> {
  const usedSeconds = (): number => side.pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0)
  const before = usedSeconds()
  const durationsMs = await load.run(step, side.bootstrap, producers, forMs)
  const busyMs = durationsMs.reduce((sum, ms) => sum + ms, 0) / producers
  return {
    perSecond: (durationsMs.length * 1_000) / busyMs,
    cpuMs: ((usedSeconds() - before) * 1_000) / durationsMs.length
  }
}
