/**
 * Takes very many partitions through their lifecycle on three real agents. For each step, it measures the duration, the
 * agents' CPU time and longest pause, and the highest latency of a steady producer on another topic.
 *
 * The log has few entries, so the benchmark lowers the entry counts that trigger an index flush and a checkpoint. The
 * agents run from the sources for that reason. The steady producer sends a record every 100 ms to the last agent, which
 * is never killed.
 */
import { strict as assert } from "node:assert"
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { setTimeout as delay } from "node:timers/promises"
import { run } from "../../peers/child-process.ts"
import { type Agent } from "../../system/cluster-agent.ts"
import { type Cluster, isAgent, killPids, sources, startPlayground } from "../../system/harness.ts"
import { until } from "../../support/until.ts"
import { randomBatch, rounded } from "../benchmark.ts"
import { PartitionClient, type Shape } from "./partition-client.ts"
import type { Pause } from "../pause-probe.ts"
import { cpuSeconds, peakResidentMiB } from "../process-cost.ts"
import { checkProduced, produceFrame, RawConnection } from "../raw-connection.ts"

export type StepFigures = Record<"seconds" | "cpuSeconds" | "pauseCpuMs" | "pauseMs" | "producerMs", number>

export interface LifeFigures {
  readonly steps: Record<string, StepFigures>
  /** The memory of the largest agent. Live memory is the heap and the buffers after a garbage collection. */
  readonly memory: Record<string, number>
  /** The number of requests that had to be repeated. It is 0 unless the machine is overloaded. */
  readonly retries: number
}

const STEADY_TOPIC = "steady"
const STEADY_INTERVAL_MS = 100
const ATTEMPTS_MAX = 20
const DEADLINE_MS = 300_000
const LIMITS = { indexFlushKeepEntries: 50, checkpointEntries: 50 }
const QUICK_LIMITS = { ...LIMITS, indexFlushKeepMs: 5_000 }

/** Retries after an error, as a client does, for example while the sequencer changes. */
async function isAcknowledged(connection: RawConnection, frame: Buffer): Promise<boolean> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    try {
      checkProduced(await connection.request(frame))
      return true
    } catch {
      await delay(STEADY_INTERVAL_MS)
    }
  }
  return false
}

/** Sends records at a fixed rate, and remembers the highest latency. */
class SteadyProducer {
  private readonly timer: NodeJS.Timeout
  private readonly connection: RawConnection
  private latencies: Array<Promise<number>> = []

  constructor(connection: RawConnection) {
    const frame = produceFrame(STEADY_TOPIC, [{ partition: 0, batch: randomBatch(1) }])
    const produce = async (): Promise<number> => {
      const sentMs = performance.now()
      return (await isAcknowledged(connection, frame)) ? performance.now() - sentMs : Infinity
    }
    this.connection = connection
    this.timer = setInterval(() => this.latencies.push(produce()), STEADY_INTERVAL_MS)
  }

  /** Returns the highest latency of the records that were sent since the last call, or Infinity if one failed. */
  async takeHighestMs(): Promise<number> {
    return Math.max(0, ...(await Promise.all(this.latencies.splice(0))))
  }

  stop(): void {
    clearInterval(this.timer)
    this.connection.close()
  }
}

class Measurements {
  readonly steps: Record<string, StepFigures> = {}
  readonly memory: Record<string, number> = {}
  private readonly cluster: Cluster
  private readonly producer: SteadyProducer
  private peakMiB = 0

  constructor(cluster: Cluster, producer: SteadyProducer) {
    this.cluster = cluster
    this.producer = producer
    this.memory["emptyResidentMiB"] = rounded(Math.max(...this.pids().map(peakResidentMiB)), 0)
  }

  /**
   * Measures one step. An agent that starts during the step adds its CPU time, but not its pauses, because it has no
   * clients yet.
   */
  async step(name: string, work: () => Promise<unknown>): Promise<void> {
    await this.producer.takeHighestMs()
    const cpuBefore = new Map(this.pids().map((pid) => [pid, cpuSeconds(pid)]))
    const startedMs = Date.now()
    await work()
    const seconds = (Date.now() - startedMs) / 1_000
    const cpu = this.pids().reduce((sum, pid) => sum + cpuSeconds(pid) - (cpuBefore.get(pid) ?? 0), 0)
    // Other agents may still be applying the step's last entry.
    await delay(2 * STEADY_INTERVAL_MS)
    const producerMs = await this.producer.takeHighestMs()

    const pauses = [...cpuBefore.keys()]
      .flatMap((pid) => this.pausesOf(pid))
      .filter((each) => each.endedAtMs >= startedMs)
    this.peakMiB = Math.max(this.peakMiB, ...this.pids().map(peakResidentMiB))
    this.memory["peakResidentMiB"] = rounded(this.peakMiB, 0)
    this.steps[name] = {
      seconds: rounded(seconds),
      cpuSeconds: rounded(cpu),
      pauseCpuMs: rounded(Math.max(0, ...pauses.map(({ cpuMs }) => cpuMs)), 0),
      pauseMs: rounded(Math.max(0, ...pauses.map(({ wallMs }) => wallMs)), 0),
      producerMs: rounded(producerMs, 0)
    }
    console.log(`    ${name}: ${Object.values(this.steps[name]).join(" ")}`)
  }

  /** Measures one agent at a time, because each measurement is a long pause. */
  async liveMemory(name: string): Promise<void> {
    let largest = 0
    for (const pid of this.pids()) {
      const file = join(probesOf(this.cluster.dir), String(pid))
      rmSync(file, { force: true })
      process.kill(pid, "SIGUSR2")
      await until("the agent reports its memory", DEADLINE_MS, () => existsSync(file))
      largest = Math.max(largest, Number(readFileSync(file, "utf8")))
    }
    this.memory[name] = rounded(largest / 2 ** 20, 0)
    await delay(STEADY_INTERVAL_MS)
  }

  private pids(): ReadonlyArray<number> {
    return this.cluster.agents.map((agent) => agent.pid()).filter(isAgent)
  }

  private pausesOf(pid: number): ReadonlyArray<Pause> {
    const lines = readFileSync(join(probesOf(this.cluster.dir), `${pid}.pauses`), "utf8").split("\n")
    return lines.slice(0, -1).map((line) => JSON.parse(line) as Pause)
  }
}

const probesOf = (dir: string): string => join(dir, "probes")

export async function measureLife(dir: string, shape: Shape, isQuick: boolean): Promise<LifeFigures> {
  mkdirSync(probesOf(dir), { recursive: true })
  const imports = ["../memory-probe.ts", "../pause-probe.ts"].map(
    (file) => `--import=${new URL(file, import.meta.url).href}?dir=${encodeURIComponent(probesOf(dir))}`
  )
  const env = { NODE_OPTIONS: [process.env["NODE_OPTIONS"] ?? "", ...imports].join(" ") }
  const cluster = await startPlayground(dir, { limits: isQuick ? QUICK_LIMITS : LIMITS, env })
  let producer: SteadyProducer | undefined
  try {
    await cluster.createTopic(STEADY_TOPIC, 1)
    producer = new SteadyProducer(await RawConnection.open(cluster.bootstrap.at(-1)!))
    const measurements = new Measurements(cluster, producer)
    const client = new PartitionClient(shape)
    await runSteps(cluster, client, measurements)
    return { steps: measurements.steps, memory: measurements.memory, retries: client.retries }
  } finally {
    producer?.stop()
    await cluster.stop()
  }
}

async function runSteps(cluster: Cluster, client: PartitionClient, measurements: Measurements): Promise<void> {
  const { agents, bootstrap, dir } = cluster
  const step = measurements.step.bind(measurements)
  const [first, second] = bootstrap as [string, string]
  const query = (sql: string): number => queryNumber(join(dir, "metadata.db"), sql)
  await untilHomeIsSequencer(agents)
  await measurements.liveMemory("emptyMiB")
  await step("create", () => client.create(second))
  await step("Metadata of all", () => client.describe(first))
  await measurements.liveMemory("createdMiB")
  await step("write", () => client.write(bootstrap))
  await measurements.liveMemory("writtenMiB")
  await step("read", () => client.read(second))
  await untilHomeIsSequencer(agents)
  await step("commit offsets", () => client.commit(first))
  await step("OffsetFetch of all", () => client.fetchOffsets(first))
  await step("/metrics", async () =>
    assert((await (await fetch(`http://127.0.0.1:${cluster.httpPort}/metrics`)).text()).includes("meridian_partitions"))
  )
  await step("meridian status", () =>
    run(process.execPath, [sources, "status", "--bootstrap-server", first], { deadlineMs: DEADLINE_MS })
  )
  await step("flush, checkpoint", async () => {
    await until(
      "all runs are in index pages",
      DEADLINE_MS,
      () => query("SELECT count(*) FROM index_pages") > client.total
    )
    const seq = query("SELECT max(seq) FROM commit_log")
    const newest = "SELECT max(seq) FROM checkpoints WHERE chunk = chunk_count - 1"
    await until("a later checkpoint is written", DEADLINE_MS, () => query(newest) > seq)
  })
  await untilHomeIsSequencer(agents)
  await step("restart", () => restart(agents[1]!))
  await step("read from pages", () => client.read(second))
  await untilHomeIsSequencer(agents)
  await step("failover", () => restart(agents[0]!))
  await step("delete", () => client.delete(second))
  await measurements.liveMemory("deletedMiB")
}

/** Waits until the agent in the home region is the sequencer, and therefore the coordinator. */
async function untilHomeIsSequencer([home]: ReadonlyArray<Agent>): Promise<void> {
  await until("the home region has the sequencer", DEADLINE_MS, async () => {
    return (await home!.metrics())?.sum("meridian_sequencer_acting") === 1
  })
}

/** Kills the agent, and waits until the playground has started it again and it is ready. */
async function restart(agent: Agent): Promise<void> {
  await killPids([agent.pid()])
  await until(`${agent.name} is ready`, DEADLINE_MS, async () => (await agent.http("/ready")).status === 200)
}

function queryNumber(file: string, sql: string): number {
  const database = new DatabaseSync(file, { readOnly: true, timeout: DEADLINE_MS })
  try {
    return Number(Object.values(database.prepare(sql).get()!)[0])
  } finally {
    database.close()
  }
}
