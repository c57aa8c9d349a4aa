/**
 * Measures what the archive adds to the latency, the throughput and the bill.
 *
 * Two realistic playgrounds run side by side, one with the archive and one without. They get the light loads at the same
 * time, and the heavy ones in turn.
 */
import { globSync, rmSync } from "node:fs"
import { join } from "node:path"
import { MiB } from "#core/model/byte-units.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { delay } from "../../peers/child-process.ts"
import { type Benchmark, exactMedian, isMet, median, printTable, rounded } from "../benchmark.ts"
import { startSmallProducer } from "../small-producer.ts"
import { startFlood } from "../untuned/flood.ts"
import { frameOf, measureBill, type PricedCluster, readCost, startPricedCluster } from "../untuned/measured-bill.ts"

const TARGETS = { slowdownPercent: 3, billPercent: 2, trickleDollars: 5 }
/** The bill of a trickle must include one base. */
const FULL = { floods: 24, seconds: 60, trickleSeconds: archiveLimits.baseIntervalMs / 1_000 }
const QUICK = { floods: 1, seconds: 2, trickleSeconds: 2 }
const FLOOD = { batchRecords: 256, window: 32, durationMs: 4_000 }
const PAUSE_MS = { trickle: 1_000, latency: 20 }

type Sides<A> = Readonly<Record<"with" | "without", A>>
type Measure = (cluster: PricedCluster) => Promise<number>

export const archiveCost: Benchmark = {
  name: "archive-cost",
  needsKafka: false,
  isOnRequest: true,
  run: async ({ dir, quick }) => {
    const { floods, seconds, trickleSeconds } = quick ? QUICK : FULL
    const clusters = { with: await start(join(dir, "with"), true), without: await start(join(dir, "without"), false) }
    const figures = {
      trickle: await together(clusters, (cluster) => measureTrickle(cluster, trickleSeconds)),
      latency: await together(clusters, (cluster) => measureLatency(cluster, seconds)),
      bill: await inTurn(clusters, 1, async (cluster) => (await measureBill(cluster, [], seconds)).dollarsPerMonth),
      throughput: await inTurn(clusters, floods, measureThroughput)
    }
    await Promise.all(Object.values(clusters).map(({ regions }) => regions.stop()))
    report(figures)
    return figures
  }
}

async function start(dir: string, isArchived: boolean): Promise<PricedCluster> {
  const cluster = await startPricedCluster(dir, [`archive.enable=${isArchived}`])
  await cluster.regions.createTopic("inline", 1, { "meridian.inline": "true" })
  return cluster
}

async function together(clusters: Sides<PricedCluster>, measure: Measure): Promise<Sides<number>> {
  const [first, second] = await Promise.all([measure(clusters.with), measure(clusters.without)])
  return { with: first, without: second }
}

/** Returns the medians. The sides take turns in going first. */
async function inTurn(clusters: Sides<PricedCluster>, rounds: number, measure: Measure): Promise<Sides<number>> {
  const values = { with: new Array<number>(), without: new Array<number>() }
  for (let round = 0; round < rounds; round++) {
    for (const side of round % 2 === 0 ? (["with", "without"] as const) : (["without", "with"] as const))
      values[side].push(await measure(clusters[side]))
  }
  for (const [side, all] of Object.entries(values))
    console.log(`  ${side} the archive: ${all.map((value) => rounded(value, 0)).join(" ")}`)
  return { with: exactMedian(values.with), without: exactMedian(values.without) }
}

const startProducer = ({ regions }: PricedCluster, pauseMs: number) =>
  startSmallProducer({ bootstrap: regions.bootstrap.home, topic: "inline", name: "small", pauseMs })

async function measureTrickle(cluster: PricedCluster, seconds: number): Promise<number> {
  const producer = await startProducer(cluster, PAUSE_MS.trickle)
  await delay(archiveLimits.trickleIntervalMs)
  const { dollarsPerMonth } = await readCost(cluster, seconds)
  await producer.stop()
  return dollarsPerMonth
}

async function measureLatency(cluster: PricedCluster, seconds: number): Promise<number> {
  const producer = await startProducer(cluster, PAUSE_MS.latency)
  await delay(seconds * 1_000)
  await producer.stop()
  return median(producer.latenciesMs)
}

/** Returns the rate of a flood in MiB/s. */
async function measureThroughput({ dir, regions }: PricedCluster): Promise<number> {
  const beganMs = performance.now()
  const flood = await startFlood(regions.bootstrap.home, frameOf("bulk", FLOOD.batchRecords), FLOOD.window)
  await delay(FLOOD.durationMs)
  await flood.stop()
  const rate = flood.bytes() / MiB / ((performance.now() - beganMs) / 1_000)
  // Nothing reads the segments. The kernel would otherwise write them to the disk during the other side's flood.
  for (const file of globSync("buckets/*/segments/*/*/*/*", { cwd: dir })) rmSync(join(dir, file), { force: true })
  return rate
}

function report(figures: Readonly<Record<"latency" | "throughput" | "bill" | "trickle", Sides<number>>>): void {
  const percent = (sides: Sides<number>): number => (sides.with / sides.without - 1) * 100
  const rowOf = (name: string, sides: Sides<number>, worse: number, unit: string, target: number) => [
    name,
    ...[sides.without, sides.with].map((value) => String(rounded(value))),
    ...[rounded(worse), target].map((value) => `${value} ${unit}`),
    isMet(worse, target)
  ]
  const { latency, throughput, bill, trickle } = figures
  printTable([
    ["", "without", "with", "worse by", "target", "met"],
    rowOf("median latency, ms", latency, percent(latency), "%", TARGETS.slowdownPercent),
    rowOf("throughput, MiB/s", throughput, -percent(throughput), "%", TARGETS.slowdownPercent),
    rowOf("$ a month at 50 MiB/s", bill, percent(bill), "%", TARGETS.billPercent),
    rowOf("$ a month for a trickle", trickle, trickle.with - trickle.without, "$", TARGETS.trickleDollars)
  ])
}
