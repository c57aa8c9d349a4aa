/**
 * What a backfill costs the production agents, when it reads through an agent group and when it reads through them.
 *
 * Two production agents carry a fixed load: producers, consumers at the tail, and consumers that lag by 1.6 s and
 * therefore depend on the cache. The backfill reads a backlog that is larger than the caches, over and over. The cases
 * take turns, so that a change of the machine's speed affects them equally.
 *
 * In a real cluster, an agent group has its own machines. Here the production agents get one half of the cores, and the
 * agent group and the clients share the other half.
 */
import { readFileSync } from "node:fs"
import { constants, setPriority } from "node:os"
import { delay, run } from "../peers/child-process.ts"
import { build, bundle, createTopic } from "../system/harness.ts"
import { type Benchmark, type Figures, isMet, median, printTable, randomBatch, rounded } from "./benchmark.ts"
import { type ClusterAgent, GrowingCluster } from "./peer-bytes-cluster.ts"
import { startUsageMeter } from "./process-cost.ts"
import { checkProduced, fetched, fetchFrame, produceFrame, RawConnection } from "./raw-connection.ts"

const MB = 1_000_000
const PARTITIONS = Array.from({ length: 16 }, (_, partition) => partition)

/** Each partition gets one batch in each tick, which makes 10 MB/s. */
const LIVE = { topic: "live", batchRecords: 128, tickMs: 200, lagTicks: 8 }
const BACKLOG = { topic: "backlog", batchRecords: 240 }

/** The production agents' figures may be this much worse than without a backfill. */
const TOLERANCE = 0.1

interface Sample {
  readonly cpuMsPerMB: number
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

/** Reads the backlog at full speed, with one consumer for each partition. Returns a function that stops the backfill. */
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

const measure = async (cluster: GrowingCluster, quick: boolean): Promise<Record<string, ReadonlyArray<Sample>>> => {
  const { batches, rounds, ticks } = quick ? { batches: 8, rounds: 1, ticks: 5 } : { batches: 64, rounds: 5, ticks: 15 }
  await cluster.grow([bundle, bundle])
  const analysts: Array<ClusterAgent> = []
  const starting = cluster.grow([bundle, bundle], { agents: analysts, flags: ["--group=analytics", "--read-only"] })
  for (const { topic } of [LIVE, BACKLOG]) await createTopic(cluster.agents[0]!.address, topic, PARTITIONS.length, 1)
  const throughProduction = await cluster.leadersOf(BACKLOG.topic)
  const writeBacklog = await openWriter(BACKLOG.topic, throughProduction, BACKLOG.batchRecords)
  for (let batch = 0; batch < batches; batch++) await writeBacklog()
  await starting
  const cores = allowedCores()
  await pin(pidsOf(cluster.agents), cores.slice(0, cores.length / 2))
  await pin([...pidsOf(analysts), process.pid], cores.slice(cores.length / 2))
  // The agent group must not keep the clients from generating the production load.
  for (const pid of pidsOf(analysts)) setPriority(pid, constants.priority.PRIORITY_BELOW_NORMAL)
  const cases = {
    "no backfill": [],
    "backfill through the agent group": await cluster.leadersOf(BACKLOG.topic, analysts[0]),
    "backfill through production": throughProduction
  }
  const runLoad = await openLiveLoad(await cluster.leadersOf(LIVE.topic))
  // This warms up the agents, and lets the backlog become old.
  await runLoad(3 * ticks)
  const samples = Object.fromEntries(Object.keys(cases).map((name) => [name, [] as Array<Sample>]))
  for (let round = 0; round < rounds; round++) {
    // The lagging consumers get past the records that the previous round's last case has evicted.
    await runLoad(LIVE.lagTicks)
    for (const [name, leaders] of Object.entries(cases)) {
      const before = await cluster.readTraffic()
      const [startedMs, usage] = [performance.now(), startUsageMeter(pidsOf(cluster.agents))]
      const stopBackfill = await startBackfill(leaders, batches)
      const liveBytes = await runLoad(ticks)
      const backfillBytes = await stopBackfill()
      const [{ cpuMs }, seconds] = [usage(), (performance.now() - startedMs) / 1_000]
      const after = await cluster.readTraffic()
      const [hits, misses] = [after.cacheHits - before.cacheHits, after.cacheMisses - before.cacheMisses]
      samples[name]!.push({
        cpuMsPerMB: cpuMs / (liveBytes / MB),
        hitRate: hits / (hits + misses),
        liveMBPerSecond: liveBytes / MB / seconds,
        backfillMBPerSecond: backfillBytes / MB / seconds
      })
    }
  }
  return samples
}

const report = (samples: Record<string, ReadonlyArray<Sample>>): Figures => {
  const medianOf = (own: ReadonlyArray<Sample>, field: keyof Sample): number =>
    rounded(median(own.map((sample) => sample[field])), 3)
  const cases = Object.entries(samples).map(([name, own]) => ({
    name,
    cpuMsPerMB: medianOf(own, "cpuMsPerMB"),
    hitRate: medianOf(own, "hitRate"),
    liveMBPerSecond: Math.round(medianOf(own, "liveMBPerSecond")),
    backfillMBPerSecond: Math.round(medianOf(own, "backfillMBPerSecond"))
  }))
  const alone = cases[0]!
  printTable([
    ["production agents", "backfill MB/s", "production MB/s", "CPU ms/MB", "change", "cache hit rate", "within 10 %"],
    ...cases.map(({ name, cpuMsPerMB, hitRate, liveMBPerSecond, backfillMBPerSecond }) => {
      const cpuChange = cpuMsPerMB / alone.cpuMsPerMB - 1
      return [
        name,
        String(backfillMBPerSecond),
        String(liveMBPerSecond),
        cpuMsPerMB.toFixed(2),
        `${Math.round(cpuChange * 100)} %`,
        `${(hitRate * 100).toFixed(1)} %`,
        isMet(Math.max(cpuChange, 1 - hitRate / alone.hitRate), TOLERANCE)
      ]
    })
  ])
  for (const [name, own] of Object.entries(samples)) {
    console.log(`  CPU ms/MB in each round, ${name}: ${own.map(({ cpuMsPerMB }) => cpuMsPerMB.toFixed(2)).join(", ")}`)
  }
  return Object.fromEntries(cases.map(({ name, ...figures }) => [name, figures]))
}

export const agentGroups: Benchmark = {
  name: "agent-groups",
  needsKafka: false,
  missing: async () => (allowedCores().length < 2 ? "it needs two cores" : undefined),
  run: async ({ dir, quick }) => {
    await build()
    // A merge would add its CPU time to whichever case happens to be running.
    const cluster = new GrowingCluster(dir, { "merge.delay.ms": 0 })
    const cores = allowedCores()
    try {
      return report(await measure(cluster, quick))
    } finally {
      await cluster.stop()
      await pin([process.pid], cores)
    }
  }
}
