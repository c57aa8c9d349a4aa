/**
 * Measures the load that a mirror puts on its three agents and on its source, a real Kafka.
 *
 * - Limit: the rate at which one agent mirrors one partition under `limits.bytesPerSecond`, and the lag of a quiet
 *   topic during that time.
 * - Idle: the memory, CPU time and connections that 1,000 empty partitions add, compared with agents without a mirror.
 */
import { existsSync, readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { type Cluster, createTopic, freePorts, startPlayground } from "../../system/harness.ts"
import { applyMirror, askMirror, SOON_READY, untilStatus } from "../../system/mirror/mirror-commands.ts"
import { until } from "../../support/until.ts"
import { type Benchmark, median, printTable, recordBytes, rounded } from "../benchmark.ts"
import { copied, countOf, fill, lags, secondsOf } from "./mirror.ts"
import { connectionsTo } from "../process-cost.ts"

const MiB = 1_024 * 1_024
const bytesPerSecond = 2 * MiB
const [idleTopics, partitionsEach] = [20, 50]
/** A record's stored size includes its own header and its share of the header of a batch of 15. */
const storedBytes = recordBytes + 13
const settleMs = 5_000

export const mirrorLoad: Benchmark = {
  name: "mirror-load",
  needsKafka: true,
  run: async ({ dir, quick }) => {
    const spanMs = quick ? 10_000 : 20_000
    const port = await freePorts()
    const source = await startKafka({ dir: join(dir, "source"), port, heapMiB: 1_024 })
    const probe = `${import.meta.resolve("../memory-probe.ts")}?dir=${encodeURIComponent(dir)}`
    let copy: Cluster | undefined
    try {
      copy = await startPlayground(join(dir, "playground"), {
        settings: SOON_READY,
        env: { NODE_OPTIONS: `--import=${probe}` }
      })
      const idle = await measureIdle({ copy, port, spanMs }, dir)
      const limited = await measureLimit({ copy, port, spanMs })
      printTable([
        ["three agents together", ""],
        ["memory for a mirror of 1,000 idle partitions", `${idle.mib} MiB`],
        ["for each 100 more", `${idle.mibPer100} MiB`],
        ["of a core, for 1,000", `${idle.corePercent} %`],
        ["connections to the broker", String(idle.connections)],
        ["rate of one partition, of the limit", `${limited.limitPercent} %`],
        ["median lag of a quiet topic, alone and meanwhile", `${limited.aloneMs} and ${limited.besideMs} ms`]
      ])
      return { ...idle, ...limited }
    } finally {
      await copy?.stop()
      await source.stop()
    }
  }
}

interface Setup {
  readonly copy: Cluster
  /** The port of the source broker. */
  readonly port: number
  readonly spanMs: number
}

async function measureIdle({ copy, port, spanMs }: Setup, dir: string) {
  const pids = copy.bootstrap.flatMap((_, region) => copy.pidsOf(region))
  const memory = async () =>
    (await Promise.all(pids.map((pid) => retainedBytes(dir, pid)))).reduce((sum, each) => sum + each)
  const cost = async () => {
    const bytes = await memory()
    await sleep(settleMs)
    const before = secondsOf(pids)
    await sleep(spanMs)
    return { cores: ((secondsOf(pids) - before) * 1_000) / spanMs, bytes }
  }
  for (let index = 0; index < idleTopics; index++)
    await createTopic(`127.0.0.1:${port}`, `idle-${index}`, partitionsEach, 1)
  const withoutBytes = await memory()
  await applyMirror(copy, `127.0.0.1:${port}`, { topics: { include: ["idle-0"] } })
  await untilStatus(copy, "one topic is read", ({ topics, lag }) => topics.length === 1 && lag !== undefined)
  const withOne = await memory()
  await applyMirror(copy, `127.0.0.1:${port}`)
  await untilStatus(copy, "all are read", ({ topics, lag }) => topics.length === idleTopics && lag !== undefined)
  const { cores, bytes } = await cost()
  const connections = pids.reduce((sum, pid) => sum + connectionsTo(pid, port), 0)
  await askMirror(copy, "delete", "old", "--delete-topics")
  // The baseline is measured last, because agents that have just started still compile their code.
  const without = await cost()
  return {
    mib: rounded((bytes - withoutBytes) / MiB, 1),
    mibPer100: rounded(((bytes - withOne) / MiB / ((idleTopics - 1) * partitionsEach)) * 100, 2),
    corePercent: rounded((cores - without.cores) * 100, 1),
    connections
  }
}

async function retainedBytes(dir: string, pid: number): Promise<number> {
  const file = join(dir, String(pid))
  rmSync(file, { force: true })
  process.kill(pid, "SIGUSR2")
  await until("the agent tells its memory", 60_000, () => existsSync(file))
  return Number(readFileSync(file, "utf8"))
}

async function measureLimit({ copy, port, spanMs }: Setup) {
  const bootstrap = `127.0.0.1:${port}`
  await fill(bootstrap, 100_000, 1)
  const [there, here] = [
    await KafkaClient.connect(port),
    await KafkaClient.connect(Number(copy.bootstrap[0]!.split(":")[1]))
  ]
  const applyWithout = (...exclude: ReadonlyArray<string>) =>
    applyMirror(copy, bootstrap, { topics: { include: ["*"], exclude }, limits: { bytesPerSecond } })
  const now = async () => ({ records: await countOf(here, copied, 1), atMs: performance.now() })
  try {
    await applyWithout("idle-*", copied)
    const aloneMs = median(await lags(there, here, 40))
    await applyWithout("idle-*")
    await sleep(settleMs)
    const first = await now()
    const [beside] = await Promise.all([lags(there, here, 40), sleep(spanMs)])
    const last = await now()
    const rate = ((last.records - first.records) * storedBytes * 1_000) / (last.atMs - first.atMs)
    return {
      limitPercent: rounded((rate / bytesPerSecond) * 100, 1),
      aloneMs: Math.round(aloneMs),
      besideMs: Math.round(median(beside))
    }
  } finally {
    there.close()
    here.close()
  }
}
