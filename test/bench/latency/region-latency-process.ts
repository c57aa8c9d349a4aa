/**
 * Measures latency across distant regions. region-latency.bench.ts runs this program in its own network namespace.
 *
 * - Produce: one connection to each region's agent sends one record of 1 KiB at a time. The floor is the sum of the
 *   round trips to the second nearest bucket and to the sequencer, and a bare commit in the same database.
 * - Return: a region fails and comes back, while the clients of the other regions keep producing.
 * - Delivery: a consumer in another region waits for a producer's records. The time runs from the produce call to the
 *   fetch response with the record.
 *
 * PUTs are not relayed, as with large segments. placement-latency.bench.ts measures relayed PUTs.
 */
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import pg from "pg"
import { delay } from "../../peers/child-process.ts"
import {
  DISTANT_REGIONS,
  type DistantRegions,
  type RegionName,
  startDistantRegions
} from "../../system/regions/distant-regions.ts"
import { until } from "../../support/until.ts"
import { type Figures, isMet, median, printTable, quantile, randomBatch, rounded } from "../benchmark.ts"
import { type ProgramOptions } from "../own-network-run.ts"
import { checkProduced, fetched, fetchFrame, produceFrame, RawConnection } from "../raw-connection.ts"
import { roundTripMs } from "#backends/emulation/wan.ts"
import { WAN } from "../wan.ts"
import { measureLatencies } from "./latency.ts"

const [home] = DISTANT_REGIONS
const topic = "latency"
const warmUps = 10
const bars = { medianAboveFloorMs: 30, p99OverFloor: 1.3, busyMs: 600, quietMs: 350, returnOverBefore: 1.3 }
const stepDeadlineMs = 120_000

/** Returns the lowest possible produce latency: the network round trips plus `commitMs`, a bare database commit. */
const floorOf = (region: RegionName, commitMs: number): number => {
  const puts = DISTANT_REGIONS.map((bucket) => roundTripMs(WAN, region, bucket)).toSorted((a, b) => a - b)
  return rounded(puts[1]! + roundTripMs(WAN, region, home) + commitMs, 0)
}

/** Times single-row INSERTs into a separate table, from a client next to the primary. */
async function commitTimes({ primaryUrl }: DistantRegions, count: number): Promise<number[]> {
  const client = new pg.Client({ connectionString: primaryUrl })
  await client.connect()
  await client.query("CREATE TABLE bare (number int8 PRIMARY KEY)")
  const timesMs: number[] = []
  for (let number = 0; number < count; number++) {
    const startedAtMs = performance.now()
    await client.query({ name: "insert", text: "INSERT INTO bare VALUES ($1)", values: [number] })
    timesMs.push(performance.now() - startedAtMs)
  }
  await client.end()
  return timesMs
}

const quantiles = (timesMs: readonly number[]) =>
  [0.5, 0.99].map((part) => rounded(quantile(timesMs, part), 0)) as [number, number]

async function producing(regions: DistantRegions, quick: boolean): Promise<Figures> {
  const count = quick ? 20 : 100
  const commitMs = median(await commitTimes(regions, count))
  const rows = [["produce, one record at a time", "floor ms", "p50 ms", "p99 ms", "PUTs", "commit", "in their bars"]]
  const figures: Record<string, Figures> = {}
  for (const region of DISTANT_REGIONS) {
    // The agent exports these metrics only after its first segment.
    await produceTimes(regions.bootstrap[region], 1, 0)
    const before = await spentMs(regions, region)
    const [p50Ms, p99Ms] = quantiles(await produceTimes(regions.bootstrap[region], count, 0))
    const after = await spentMs(regions, region)
    const segments = after.segments - before.segments
    const parts = [after.putMs - before.putMs, after.commitMs - before.commitMs].map((ms) => rounded(ms / segments, 0))
    const floor = floorOf(region, commitMs)
    const met = [isMet(p50Ms, floor + bars.medianAboveFloorMs), isMet(p99Ms, floor * bars.p99OverFloor)]
    rows.push([region, ...[floor, p50Ms, p99Ms, ...parts].map(String), met.join(", ")])
    figures[region] = { floorMs: floor, p50Ms, p99Ms }
  }
  printTable(rows)
  console.log(
    `  a commit of the database alone: ${commitMs.toFixed(0)} ms, ${WAN.standbyMs} of them to its standby and back`
  )
  return { commitMs: rounded(commitMs, 1), ...figures }
}

/** Returns the agent's number of segments so far, and the total time of their PUTs and of their commits. */
async function spentMs({ agents }: DistantRegions, region: RegionName) {
  const metrics = await agents[region].metrics()
  if (metrics === undefined) throw new Error(`the agent of ${region} does not answer`)
  return {
    segments: metrics.sum("meridian_quorum_write_ms_count"),
    putMs: metrics.sum("meridian_quorum_write_ms_sum"),
    commitMs: metrics.sum("meridian_commit_ms_sum")
  }
}

async function produceTimes(bootstrap: string, count: number, pauseMs: number): Promise<number[]> {
  const connection = await RawConnection.open(bootstrap)
  const timesMs = (await measureLatencies(connection, warmUps + count, pauseMs)).slice(warmUps)
  connection.close()
  return timesMs
}

/** Measures the time from each produce call in one region to the fetch response with its record in another. */
async function deliveryTimes(
  regions: DistantRegions,
  way: { readonly from: RegionName; readonly to: RegionName; readonly partition: number },
  pace: { readonly count: number; readonly pauseMs: number }
): Promise<number[]> {
  const { from, to, partition } = way
  const [writer, reader] = [
    await RawConnection.open(regions.bootstrap[from]),
    await RawConnection.open(regions.bootstrap[to])
  ]
  const frame = produceFrame(topic, [{ partition, batch: randomBatch(1) }])
  const sentAtMs: number[] = []
  const timesMs: number[] = []
  const read = async (): Promise<void> => {
    for (let offset = 0; offset < pace.count;) {
      const request = fetchFrame({ topic, partition, offset, bytesMax: 1024 * 1024, waitMs: 5_000 })
      const { next } = fetched(await reader.request(request))
      const nowMs = performance.now()
      for (; offset < next; offset++) timesMs.push(nowMs - sentAtMs[offset]!)
    }
  }
  const reading = read()
  const answers: Promise<void>[] = []
  for (let index = 0; index < pace.count; index++) {
    sentAtMs.push(performance.now())
    answers.push(writer.request(frame).then(checkProduced))
    await delay(pace.pauseMs)
  }
  await Promise.all([...answers, reading])
  for (const connection of [writer, reader]) connection.close()
  return timesMs.slice(warmUps)
}

async function delivering(regions: DistantRegions, quick: boolean): Promise<Figures> {
  const rows = [["produce call to a reader elsewhere", "p50 ms", "p99 ms", "in its bar"]]
  const figures: Record<string, Figures> = {}
  const paces = [
    { name: "busy", pauseMs: 20, count: quick ? 100 : 750, barMs: bars.busyMs },
    { name: "little traffic", pauseMs: 700, count: quick ? 15 : 40, barMs: bars.quietMs }
  ]
  const ways = [["home", "eu"] as const, ["west", "eu"] as const, ["eu", "home"] as const]
  let partition = 0
  for (const { name, barMs, ...pace } of paces) {
    for (const [from, to] of ways) {
      const [p50Ms, p99Ms] = quantiles(await deliveryTimes(regions, { from, to, partition: ++partition }, pace))
      rows.push([`${from} to ${to}, ${name}`, String(p50Ms), String(p99Ms), isMet(p99Ms, barMs)])
      figures[`${from}-${to}-${name}`] = { p50Ms, p99Ms }
    }
  }
  printTable(rows)
  return figures
}

/** Measures the produce latency in the surviving regions while a failed region returns and catches up. */
async function returning(regions: DistantRegions, quick: boolean): Promise<Figures> {
  const lost = "eu"
  const count = quick ? 40 : 80
  const living = DISTANT_REGIONS.filter((region) => region !== lost)
  const measure = async (): Promise<number[]> =>
    (await Promise.all(living.map(async (region) => await produceTimes(regions.bootstrap[region], count, 50)))).flat()
  const before = quantiles(await measure())
  await regions.kill(lost)
  // The failed region misses these writes.
  await measure()
  await regions.bringBack(lost)
  const back = quantiles(await measure())
  await until("the region is ready again", stepDeadlineMs, async () => {
    return (await regions.agents[lost].http("/ready")).status === 200
  })
  const share = rounded(back[1] / before[1])
  printTable([
    ["clients of the others, when a region returns", "p50 ms", "p99 ms", "in its bar"],
    ["before it was lost", ...before.map(String), ""],
    ["while it comes back", ...back.map(String), isMet(share, bars.returnOverBefore)]
  ])
  return { beforeP99Ms: before[1], backP99Ms: back[1] }
}

async function main({ dir, openDir, quick }: ProgramOptions): Promise<Figures> {
  const started = async (name: string, settings: Readonly<Record<string, number>>): Promise<DistantRegions> => {
    const own = join(dir, name)
    mkdirSync(own)
    const regions = await startDistantRegions({
      dir: own,
      openDir,
      settings: { ...settings, "put.forwarding.enable": false, "inline.bytes.per.second": 0 }
    })
    await regions.createTopic(topic, 10)
    return regions
  }
  const unbound = await started("unbound", { "flush.interval.ms": 0, "put.budget.per.second": 0 })
  const produce = await producing(unbound, quick)
  const back = await returning(unbound, quick)
  await unbound.stop()
  const bound = await started("bound", { "put.budget.per.second": 4 })
  return { produce, return: back, delivery: await delivering(bound, quick) }
}

console.log(JSON.stringify(await main(JSON.parse(process.argv[2] ?? "") as ProgramOptions)))
process.exit()
