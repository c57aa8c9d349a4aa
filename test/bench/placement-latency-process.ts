/**
 * Measures the cases of placement-latency.bench.ts, which runs this program in its own network.
 *
 * One connection sends one record of 1 KiB at a time. The regions take turns, because the sequencer has only one INSERT
 * in flight, and concurrent producers would measure their waits for each other. The last two columns show how many of
 * the records took the faster paths.
 */
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { COPY_LAG as COPY_LAG_HISTOGRAM } from "#core/telemetry/risk-metrics.ts"
import { delay } from "../peers/child-process.ts"
import {
  DISTANT_REGIONS,
  type DistantRegions,
  type RegionName,
  startDistantRegions
} from "../system/distant-regions.ts"
import { until } from "../until.ts"
import { type Figures, isMet, printTable, quantile, randomBatch, rounded } from "./benchmark.ts"
import { type ProgramOptions } from "./own-network-run.ts"
import { type LatencyCase, selectCases } from "./placement-latency-cases.ts"
import { checkProduced, produceFrame, RawConnection } from "./raw-connection.ts"

/** A run of all cases takes fewer samples, so that it ends within three minutes. */
const SAMPLES = { quick: 10, all: 30, selected: 100 }
const WARM_UPS = 2
/** A new cluster first runs under load, so that its code is compiled and its connections are open. */
const WARM_UP_MS = 3_000
/** A busy agent gets 1 MB/s. */
const BULK = { topic: "bulk", records: 20, pauseMs: 20 }

/** The p99 is known only up to a boundary of the histogram. */
const COPY_LAG = { metric: "meridian_async_copy_lag_ms", loadMs: 8_000, targetMs: 2_000 }

const topicOf = ({ name }: LatencyCase, region: RegionName): string => `${name}-${region}`

/** Writes batches of the given number of records without waiting for responses, until the returned function is called. */
async function startBulkLoad(bootstrap: string, records: number, topic = BULK.topic): Promise<() => Promise<void>> {
  const connection = await RawConnection.open(bootstrap)
  const frame = produceFrame(topic, [{ partition: 0, batch: randomBatch(records) }])
  const responses: Array<Promise<void>> = []
  const timer = setInterval(() => responses.push(connection.request(frame).then(checkProduced)), BULK.pauseMs)
  return async () => {
    clearInterval(timer)
    await Promise.all(responses)
    connection.close()
  }
}

async function readPathCounters({ agents }: DistantRegions, region: RegionName) {
  const metrics = await agents[region].metrics()
  if (metrics === undefined) throw new Error(`the agent of ${region} does not respond`)
  return {
    forwarded: metrics.sum("meridian_forwarded_puts_total", 'outcome="stored"'),
    inlineBytes: metrics.sum("meridian_inline_bytes_total")
  }
}

async function measure(regions: DistantRegions, each: LatencyCase, region: RegionName, samples: number) {
  const stopLoad = each.isBusy === true ? await startBulkLoad(regions.bootstrap[region], BULK.records) : undefined
  const connection = await RawConnection.open(regions.bootstrap[region])
  const batch = randomBatch(1)
  const frame = produceFrame(topicOf(each, region), [{ partition: 0, batch }])
  const produce = async (): Promise<number> => {
    const startedAtMs = performance.now()
    checkProduced(await connection.request(frame))
    return performance.now() - startedAtMs
  }
  for (let index = 0; index < WARM_UPS; index++) await produce()
  const before = await readPathCounters(regions, region)
  const timesMs: Array<number> = []
  for (let index = 0; index < samples; index++) timesMs.push(await produce())
  const after = await readPathCounters(regions, region)
  connection.close()
  await stopLoad?.()
  return {
    p50Ms: rounded(quantile(timesMs, 0.5), 0),
    p99Ms: rounded(quantile(timesMs, 0.99), 0),
    forwardedPuts: after.forwarded - before.forwarded,
    inlineBatches: rounded((after.inlineBytes - before.inlineBytes) / batch.length, 0)
  }
}

async function measureCopyLag(regions: DistantRegions, each: LatencyCase): Promise<Figures> {
  const loads = await Promise.all(
    DISTANT_REGIONS.map((region) => startBulkLoad(regions.bootstrap[region], BULK.records, topicOf(each, region)))
  )
  await delay(COPY_LAG.loadMs)
  await Promise.all(loads.map((stop) => stop()))
  const rows = [["copy lag at 1 MB/s", "segments", "mean ms", "p99 at most ms", "p99 met"]]
  const figures: Record<string, Figures> = {}
  for (const region of DISTANT_REGIONS) {
    const metrics = (await regions.agents[region].metrics())!
    const segments = metrics.sum(`${COPY_LAG.metric}_count`)
    const meanMs = rounded(metrics.sum(`${COPY_LAG.metric}_sum`) / segments, 0)
    const isAboveP99 = (ms: number): boolean =>
      metrics.sum(`${COPY_LAG.metric}_bucket`, `le="${ms}"`) >= 0.99 * segments
    const p99Ms = COPY_LAG_HISTOGRAM.boundaries.find(isAboveP99) ?? Infinity
    rows.push([region, segments, meanMs, p99Ms, isMet(p99Ms, COPY_LAG.targetMs)].map(String))
    figures[region] = { meanMs, p99Ms }
  }
  printTable(rows)
  return figures
}

async function startCluster(cases: ReadonlyArray<LatencyCase>, options: ProgramOptions): Promise<DistantRegions> {
  const { name, setup } = cases[0]!
  const dir = join(options.dir, name)
  mkdirSync(dir)
  const settings = { ...setup.settings, "format.upgrade.delay.ms": 1_000 }
  const regions = await startDistantRegions({ ...options, dir, settings, putMs: setup.putMs })
  const create = (each: LatencyCase) =>
    DISTANT_REGIONS.map((region) => regions.createTopic(topicOf(each, region), 1, each.configsIn(region)))
  // A new cluster refuses placements, and forwards no PUTs, until it has raised its format level.
  await until("the cluster accepts placements", 30_000, () =>
    regions.createTopic("probe", 1, { "meridian.placement": "async" }).then(
      () => true,
      () => false
    )
  )
  await Promise.all([regions.createTopic(BULK.topic, 1), ...cases.flatMap(create)])
  const loads = await Promise.all(DISTANT_REGIONS.map((region) => startBulkLoad(regions.bootstrap[region], 1)))
  await delay(WARM_UP_MS)
  await Promise.all(loads.map((stop) => stop()))
  return regions
}

async function main(options: ProgramOptions): Promise<Figures> {
  const samples = options.quick ? SAMPLES.quick : options.cases === undefined ? SAMPLES.all : SAMPLES.selected
  const rows = [["case", "region", "p50 ms", "p99 ms", "target", "p50 met", "p99 met", "forwarded", "inline"]]
  const figures: Record<string, Figures> = {}
  for (const cases of Map.groupBy(selectCases(options.cases), ({ setup }) => setup).values()) {
    const regions = await startCluster(cases, options)
    for (const each of cases) {
      for (const region of DISTANT_REGIONS) {
        const measured = await measure(regions, each, region, samples)
        const { p50Ms, p99Ms, forwardedPuts, inlineBatches } = measured
        const targetMs = each.targetMs?.[region]
        const met = (ms: number, ratio: number | undefined): string =>
          targetMs === undefined || ratio === undefined ? "" : isMet(ms, targetMs * ratio)
        const verdicts = [targetMs ?? "", met(p50Ms, 1), met(p99Ms, each.p99OverTarget)]
        rows.push([each.name, region, p50Ms, p99Ms, ...verdicts, forwardedPuts, inlineBatches].map(String))
        figures[topicOf(each, region)] = measured
      }
      if (each.measuresCopyLag === true) figures["copy-lag"] = await measureCopyLag(regions, each)
    }
    await regions.stop()
  }
  printTable(rows)
  console.log(`  ${samples} records for each row`)
  return figures
}

console.log(JSON.stringify(await main(JSON.parse(process.argv[2] ?? "") as ProgramOptions)))
process.exit()
