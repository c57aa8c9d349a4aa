/**
 * Measures the peak memory of an agent under full load, with 1 GiB and with 4 GiB as its `memory.bytes`.
 *
 * One agent serves 64 producers, which keep more requests in flight than its budget allows, 64 consumers, and a
 * consumer that never reads its socket. All agents merge meanwhile. The peak is the kernel's figure for resident memory
 * (VmHWM). The benchmark fails if an agent exceeds its memory.
 */
import { readFileSync } from "node:fs"
import { rm } from "node:fs/promises"
import { join } from "node:path"
import { GiB } from "#core/model/byte-units.ts"
import { startPlayground } from "../../system/harness.ts"
import { ThreadFaults } from "../../system/worker-threads/thread-faults.ts"
import { type Benchmark, printTable, randomBatch, rounded } from "../benchmark.ts"
import { RawConnection, checkProduced, fetchFrame, fetched, produceFrame } from "../raw-connection.ts"

const sizesGiB = [1, 4]
const producers = 64
const consumers = 64
const recordsPerBatch = 512
const requestsInFlightPerGiB = 2
const fetchBytesMax = 8 * 1024 * 1024
const unreadFetches = 60
/** Only runs in index pages are merged, so the benchmark moves them there after seconds instead of minutes. */
const earlyMerging = { indexFlushKeepMs: 1_000, indexFlushMaxMs: 3_000 }

export const memory: Benchmark = {
  name: "memory",
  needsKafka: false,
  run: async ({ dir, quick }) => {
    const figures: Record<string, Awaited<ReturnType<typeof measure>>> = {}
    for (const gib of quick ? sizesGiB.slice(0, 1) : sizesGiB) {
      const own = join(dir, String(gib))
      figures[`${gib}GiB`] = await measure(own, gib, quick ? 3_000 : 25_000)
      await rm(own, { recursive: true })
    }
    const columns = Object.keys(Object.values(figures)[0]!)
    const rows = Object.entries(figures).map(([size, row]) => [size, ...Object.values(row).map(String)])
    printTable([["memory", ...columns], ...rows])
    return figures
  }
}

async function measure(dir: string, gib: number, loadMs: number) {
  // The agents must run from the bundle, because every thread that runs from the sources needs far more memory.
  const env = new ThreadFaults(`${dir}-faults`).environmentWith(earlyMerging)
  const cluster = await startPlayground(dir, { settings: { "memory.bytes": String(gib * GiB) }, env })
  try {
    await cluster.createTopic("memory", producers)
    const address = cluster.bootstrap[0] ?? ""
    const idleMiB = peakMiB(cluster.pidsOf(0))
    const endMs = performance.now() + loadMs
    const inFlight = requestsInFlightPerGiB * gib
    const load = await Promise.all([
      ...Array.from({ length: producers }, (_, partition) => produce(address, partition, inFlight, endMs)),
      ...Array.from({ length: consumers }, (_, partition) => consume(address, partition, endMs)),
      neverRead(address, endMs)
    ])
    const [loadedMiB = 0, ...others] = cluster.bootstrap.map((_, region) => peakMiB(cluster.pidsOf(region)))
    const peak = Math.max(loadedMiB, ...others)
    if (peak > gib * 1024) throw new Error(`an agent with ${gib} GiB used ${peak.toFixed(0)} MiB`)
    const metrics = await (await fetch(`http://127.0.0.1:${cluster.httpPort}/metrics`)).text()
    const sumOf = (series: string): number =>
      metrics.split("\n").reduce((sum, line) => sum + (line.startsWith(series) ? Number(line.split(" ").at(-1)) : 0), 0)
    const megabytesOf = (counts: readonly number[]) => rounded(counts.reduce((sum, bytes) => sum + bytes, 0) / 1e6, 0)
    return {
      idleMiB: rounded(idleMiB, 0),
      loadedMiB: rounded(loadedMiB, 0),
      othersMiB: rounded(Math.max(...others), 0),
      producedMB: megabytesOf(load.slice(0, producers)),
      consumedMB: megabytesOf(load.slice(producers)),
      mergedMB: megabytesOf([sumOf("meridian_rewrite_read_bytes_total")]),
      produceMemoryUsed: sumOf('meridian_limit_usage_ratio{limit="produce_memory"'),
      fetchMemoryUsed: sumOf('meridian_limit_usage_ratio{limit="fetch_memory"'),
      threadUsed: sumOf('meridian_limit_usage_ratio{limit="agent_thread"'),
      mergeCapacityUsed: sumOf('meridian_limit_usage_ratio{limit="merge_capacity"')
    }
  } finally {
    await cluster.stop()
  }
}

async function produce(address: string, partition: number, requestsInFlight: number, endMs: number): Promise<number> {
  const connection = await RawConnection.open(address)
  const frame = produceFrame("memory", [{ partition, batch: randomBatch(recordsPerBatch) }])
  let bytes = 0
  const loop = async (): Promise<void> => {
    while (performance.now() < endMs) {
      checkProduced(await connection.request(frame))
      bytes += frame.length
    }
  }
  await Promise.all(Array.from({ length: requestsInFlight }, loop))
  connection.close()
  return bytes
}

async function consume(address: string, partition: number, endMs: number): Promise<number> {
  const connection = await RawConnection.open(address)
  let offset = 0
  let bytes = 0
  while (performance.now() < endMs) {
    const request = fetchFrame({ topic: "memory", partition, offset, bytesMax: fetchBytesMax, waitMs: 100 })
    const answer = fetched(await connection.request(request))
    bytes += answer.bytes
    if (answer.next >= 0) offset = answer.next
  }
  connection.close()
  return bytes
}

/** Keeps sending large fetches, and never reads the responses. */
async function neverRead(address: string, endMs: number): Promise<number> {
  const connection = await RawConnection.open(address)
  connection.stopReading()
  while (performance.now() < endMs) {
    for (let index = 0; index < unreadFetches; index++) {
      const partition = index % producers
      connection.send(fetchFrame({ topic: "memory", partition, offset: 0, bytesMax: fetchBytesMax, waitMs: 0 }))
    }
    await new Promise((resolve) => setTimeout(resolve, 1_000))
  }
  connection.close()
  return 0
}

function peakMiB(pids: readonly number[]): number {
  let kibibytes = 0
  for (const pid of pids) {
    const [, peak] = /^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8")) ?? []
    kibibytes = Math.max(kibibytes, Number(peak))
  }
  if (kibibytes === 0) throw new Error("no agent to look at: has it died under the load?")
  return kibibytes / 1024
}
