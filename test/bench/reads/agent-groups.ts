/**
 * Measures what a backfill costs the production agents, both when it reads through a separate agent group and when it
 * reads through the production agents themselves.
 *
 * Two production agents carry a fixed load: producers, consumers at the tail, and consumers that lag by 1.6 s and
 * therefore depend on the cache. The backfill repeatedly reads a backlog that is larger than the caches.
 *
 * In a real cluster, an agent group has its own machines. Here the production agents get one half of the cores, and the
 * agent group and the clients share the other half. Both halves still share the CPU's cache and the memory, so any load
 * raises the production agents' CPU time. The control is therefore the same backfill in an unrelated cluster. The
 * benchmark also counts the production agents' I/O, which does not depend on the machine's speed.
 *
 * The cases take short turns in a rotating order, and each is compared with the control of the same round.
 */
import { readFileSync } from "node:fs"
import { constants, getPriority, setPriority } from "node:os"
import { join } from "node:path"
import { delay, run } from "../../peers/child-process.ts"
import { build, bundle, createTopic } from "../../system/harness.ts"
import {
  type Benchmark,
  type Figures,
  isMet,
  median,
  printTable,
  quantile,
  randomBatch,
  rounded
} from "../benchmark.ts"
import { type ClusterAgent, GrowingCluster } from "./peer-bytes-cluster.ts"
import { readIoCounters, startUsageMeter } from "../process-cost.ts"
import { checkProduced, fetched, fetchFrame, produceFrame, RawConnection } from "../raw-connection.ts"

const MB = 1_000_000
const PARTITIONS = Array.from({ length: 16 }, (_, partition) => partition)

/** Each partition gets one batch in each tick, which makes 10 MB/s. */
const LIVE = { topic: "live", batchRecords: 128, tickMs: 200, lagTicks: 8 }
const BACKLOG = { topic: "backlog", batchRecords: 240 }

/** The production agents' figures may be this much worse than in the control. */
const TOLERANCE = 0.1

const NONE = "none"
const CONTROL = "in an unrelated cluster"
const GROUP = "through the agent group"
const PRODUCTION = "through production"

type Samples = Record<string, Array<Sample>>

interface Sample {
  readonly cpuMsPerMB: number
  readonly ioCallsPerMB: number
  readonly ioBytesPerByte: number
  readonly hitRate: number
  readonly liveMBPerSecond: number
  readonly backfillMBPerSecond: number
}

/** Returns the cores that this process may use, from a list such as `0-3,8`. */
const allowedCores = (): ReadonlyArray<number> =>
  /^Cpus_allowed_list:\s*(.*)$/m
    .exec(readFileSync("/proc/self/status", "utf8"))![1]!
    .split(",")
    .flatMap((range) => {
      const [first, last = first] = range.split("-").map(Number) as [number, number?]
      return Array.from({ length: last - first + 1 }, (_, index) => first + index)
    })

const pin = async (pids: ReadonlyArray<number>, cores: ReadonlyArray<number>): Promise<void> => {
  for (const pid of pids) await run("taskset", ["-a", "-c", "-p", cores.join(), String(pid)], { deadlineMs: 10_000 })
}

const sum = (values: ReadonlyArray<number>): number => values.reduce((total, value) => total + value, 0)

const pidsOf = (agents: ReadonlyArray<ClusterAgent>): Array<number> => agents.map(({ pid }) => pid())

/** Opens a connection to the leader of each partition. */
const connectAll = (leaders: ReadonlyArray<string>): Promise<Array<RawConnection>> =>
  Promise.all(leaders.map((leader) => RawConnection.open(leader)))

/** Returns a function that writes one batch to each partition, with one request to each leader. */
const openWriter = async (topic: string, leaders: ReadonlyArray<string>, batchRecords: number) => {
  const batch = randomBatch(batchRecords)
  const byLeader = [...Map.groupBy(PARTITIONS, (partition) => leaders[partition]!)]
  const connections = await connectAll(byLeader.map(([leader]) => leader))
  const frames = byLeader.map(([, own]) =>
    produceFrame(
      topic,
      own.map((partition) => ({ partition, batch }))
    )
  )
  return async (): Promise<number> => {
    await Promise.all(connections.map(async (each, index) => checkProduced(await each.request(frames[index]!))))
    return batch.length * PARTITIONS.length
  }
}

/** Returns a function that runs the production load for some ticks, and returns the bytes written and read. */
const openLiveLoad = async (leaders: ReadonlyArray<string>) => {
  const { topic, batchRecords, tickMs, lagTicks } = LIVE
  const write = await openWriter(topic, leaders, batchRecords)
  const consumers = await connectAll(leaders)
  const read = async (batch: number): Promise<number> => {
    const wanted = { topic, offset: batch * batchRecords, bytesMax: 1, waitMs: 5_000 }
    const sizes = await Promise.all(
      consumers.map(async (each, partition) => fetched(await each.request(fetchFrame({ ...wanted, partition }))).bytes)
    )
    return sum(sizes)
  }
  let batch = 0
  return async (ticks: number): Promise<number> => {
    const startedMs = performance.now()
    let bytes = 0
    for (let tick = 1; tick <= ticks; tick++, batch++) {
      bytes += sum(await Promise.all([read(Math.max(0, batch - lagTicks)), read(batch), write()]))
      await delay(Math.max(0, startedMs + tick * tickMs - performance.now()))
    }
    return bytes
  }
}

/**
 * Reads the backlog at full speed, with one consumer for each partition. Returns a function that stops the backfill.
 */
const startBackfill = async (leaders: ReadonlyArray<string>, batches: number) => {
  const { topic, batchRecords } = BACKLOG
  const state = { bytes: 0, isStopped: false }
  const consumers = (await connectAll(leaders)).map(async (connection, partition) => {
    for (let offset = 0; !state.isStopped;) {
      const frame = fetchFrame({ topic, partition, offset, bytesMax: 1024 * 1024, waitMs: 5_000 })
      const { bytes, next } = fetched(await connection.request(frame))
      state.bytes += bytes
      offset = Math.max(offset, next) % (batches * batchRecords)
    }
    connection.close()
  })
  return async (): Promise<number> => {
    state.isStopped = true
    await Promise.all(consumers)
    return state.bytes
  }
}

/** Starts two production agents, writes the backlog, and returns its leaders. */
const startWithBacklog = async (cluster: GrowingCluster, batches: number): Promise<ReadonlyArray<string>> => {
  await cluster.grow([bundle, bundle])
  await createTopic(cluster.agents[0]!.address, BACKLOG.topic, PARTITIONS.length, 1)
  const leaders = await cluster.leadersOf(BACKLOG.topic)
  const write = await openWriter(BACKLOG.topic, leaders, BACKLOG.batchRecords)
  for (let batch = 0; batch < batches; batch++) await write()
  return leaders
}

/** Measures the production agents while the load runs beside a backfill. */
const takeSample = async (
  cluster: GrowingCluster,
  runLoad: () => Promise<number>,
  start: () => ReturnType<typeof startBackfill>
): Promise<Sample> => {
  const pids = pidsOf(cluster.agents)
  const before = await cluster.readTraffic()
  const [startedMs, ioBefore, usage] = [performance.now(), readIoCounters(pids), startUsageMeter(pids)]
  const stopBackfill = await start()
  const liveMB = (await runLoad()) / MB
  const [{ cpuMs }, io, liveEndMs] = [usage(), readIoCounters(pids), performance.now()]
  const backfillMB = (await stopBackfill()) / MB
  const backfillEndMs = performance.now()
  const after = await cluster.readTraffic()
  const [hits, misses] = [after.cacheHits - before.cacheHits, after.cacheMisses - before.cacheMisses]
  return {
    cpuMsPerMB: cpuMs / liveMB,
    ioCallsPerMB: (io.calls - ioBefore.calls) / liveMB,
    ioBytesPerByte: (io.bytes - ioBefore.bytes) / MB / liveMB,
    hitRate: hits / (hits + misses),
    liveMBPerSecond: (liveMB * 1_000) / (liveEndMs - startedMs),
    backfillMBPerSecond: (backfillMB * 1_000) / (backfillEndMs - startedMs)
  }
}

const measure = async (cluster: GrowingCluster, unrelated: GrowingCluster, quick: boolean): Promise<Samples> => {
  const { batches, rounds, ticks } = quick ? { batches: 8, rounds: 1, ticks: 5 } : { batches: 64, rounds: 20, ticks: 5 }
  const analysts: Array<ClusterAgent> = []
  const leaders: Record<string, ReadonlyArray<string>> = {
    [NONE]: [],
    [PRODUCTION]: await startWithBacklog(cluster, batches),
    [CONTROL]: await startWithBacklog(unrelated, batches)
  }
  await cluster.grow([bundle, bundle], { agents: analysts, flags: ["--group=analytics", "--read-only"] })
  leaders[GROUP] = await cluster.leadersOf(BACKLOG.topic, analysts[0])
  await createTopic(cluster.agents[0]!.address, LIVE.topic, PARTITIONS.length, 1)
  const [cores, others] = [allowedCores(), pidsOf([...analysts, ...unrelated.agents])]
  await pin(pidsOf(cluster.agents), cores.slice(0, cores.length / 2))
  await pin([...others, process.pid], cores.slice(cores.length / 2))
  // A backfill must not keep the clients from generating the production load.
  for (const pid of others) setPriority(pid, Math.min(getPriority() + 10, constants.priority.PRIORITY_LOW))
  const runLoad = await openLiveLoad(await cluster.leadersOf(LIVE.topic))
  const samples: Samples = { [NONE]: [], [CONTROL]: [], [GROUP]: [], [PRODUCTION]: [] }
  const sample = async (name: string): Promise<void> => {
    const start = () => startBackfill(leaders[name]!, batches)
    samples[name]!.push(await takeSample(cluster, () => runLoad(ticks), start))
  }
  // This warms up the agents, and lets the backlog become old.
  await runLoad(10 * ticks)
  const rotating = [NONE, CONTROL, GROUP]
  for (let round = 0; round < rounds; round++) {
    for (const turn of rotating.keys()) await sample(rotating[(round + turn) % rotating.length]!)
  }
  // This case comes last, because it evicts the caches and leaves garbage for the next turn to collect.
  for (let round = 0; round < rounds / 5; round++) await sample(PRODUCTION)
  return samples
}

/** Returns the case's medians, and the quartiles of its CPU time relative to the control of the same round. */
const summarize = (own: ReadonlyArray<Sample>, control: ReadonlyArray<Sample>) => {
  const fields = Object.keys(own[0]!) as Array<keyof Sample>
  const medians = fields.map((field) => [field, rounded(median(own.map((sample) => sample[field])), 3)] as const)
  const changes = own.map(({ cpuMsPerMB }, round) => cpuMsPerMB / control[round]!.cpuMsPerMB - 1)
  const changeAt = (part: number): number => rounded(quantile(changes, part))
  return {
    ...(Object.fromEntries(medians) as Record<keyof Sample, number>),
    cpuChange: { low: changeAt(0.25), median: changeAt(0.5), high: changeAt(0.75) }
  }
}

const report = (samples: Samples): Figures => {
  const cases = Object.entries(samples).map(([name, own]) => [name, summarize(own, samples[CONTROL]!)] as const)
  const figures = Object.fromEntries(cases)
  const percent = (part: number): number => Math.round(part * 100)
  const columns = ["MB/s", "production MB/s", "CPU ms/MB", "% over control", "quartiles", "I/O calls/MB", "I/O bytes"]
  printTable([
    ["backfill", ...columns, "cache hits", "within 10 %"],
    ...cases.map(([name, { cpuChange, hitRate, ...each }]) => [
      name,
      each.backfillMBPerSecond.toFixed(0),
      each.liveMBPerSecond.toFixed(0),
      each.cpuMsPerMB.toFixed(2),
      String(percent(cpuChange.median)),
      `${percent(cpuChange.low)} to ${percent(cpuChange.high)}`,
      each.ioCallsPerMB.toFixed(1),
      `${each.ioBytesPerByte.toFixed(3)} x`,
      `${(hitRate * 100).toFixed(1)} %`,
      isMet(Math.max(cpuChange.median, 1 - hitRate / figures[CONTROL]!.hitRate), TOLERANCE)
    ])
  ])
  return figures
}

export const agentGroups: Benchmark = {
  name: "agent-groups",
  needsKafka: false,
  missing: async () => (allowedCores().length < 2 ? "it needs two cores" : undefined),
  run: async ({ dir, quick }) => {
    await build()
    // A merge would add its CPU time to whichever case happens to be running.
    const settings = { "merge.delay.ms": 0 }
    const cluster = new GrowingCluster(join(dir, "measured"), settings)
    const unrelated = new GrowingCluster(join(dir, "unrelated"), settings)
    const cores = allowedCores()
    try {
      return report(await measure(cluster, unrelated, quick))
    } finally {
      await Promise.all([cluster.stop(), unrelated.stop()])
      await pin([process.pid], cores)
    }
  }
}
