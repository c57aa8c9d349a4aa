/**
 * Measures the cases of placement-latency.bench.ts.
 *
 * One connection in each region sends records of 1 KiB. The latency can depend
 * on what else is committed. Most cases measure a quiet log: the regions take turns, and a record is sent when
 * the previous one is acknowledged. A continuous case measures how long producers wait for each other. The benchmark
 * lists the log entries of each case, and its last two columns show how many of the records took the faster paths.
 */
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { decodeEntry } from "#core/log/format/entry.ts"
import { COPY_LAG as COPY_LAG_HISTOGRAM } from "#core/telemetry/metrics/copies.ts"
import { delay } from "../../peers/child-process.ts"
import { DISTANT_REGIONS, type RegionName, startDistantRegions } from "../../system/regions/distant-regions.ts"
import { until } from "../../support/until.ts"
import { type Figures, isMet, printTable, quantile, randomBatch, rounded } from "../benchmark.ts"
import { type ProgramOptions } from "../own-network-run.ts"
import { type LatencyCase, SEGMENTS_ONLY, selectCases, selectSides, type Side } from "./placement-latency-cases.ts"
import { checkProduced, produceFrame, RawConnection } from "../raw-connection.ts"
import { type Regions, startRealisticPlayground } from "../realistic-playground.ts"
import { randomPauseMs } from "../small-producer.ts"

/** A run of all cases takes fewer samples, so that it ends within three minutes. */
const SAMPLES = { quick: 10, all: 30, selected: 300 }
/** The mean time between two records of a region in a continuous case. */
const CONTINUOUS_PAUSE_MS = 50
const WARM_UPS = 2
/** A new cluster first runs under load, so that its code is compiled and its connections are open. */
const WARM_UP_MS = 3_000
/** A busy agent gets 1 MB/s. */
const BULK = { topic: "bulk", records: 20, pauseMs: 20 }

/** The p99 is known only up to a boundary of the histogram. */
const COPY_LAG = { metric: "meridian_async_copy_lag_ms", loadMs: 8_000, targetMs: 2_000 }

/** In this benchmark, these effects only advance the log's time. */
const TIME_EFFECTS = new Set(["time-passed", "offsets-committed"])

const topicOf = ({ name }: LatencyCase, region: RegionName): string => `${name}-${region}`

/**
 * Writes batches of the given number of records without waiting for responses, until the returned function is called.
 */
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

async function readPathCounters({ agents }: Regions, region: RegionName) {
  const metrics = await agents[region].metrics()
  if (metrics === undefined) throw new Error(`the agent of ${region} does not respond`)
  return {
    relayed: metrics.sum("meridian_forwarded_puts_total", 'outcome="stored"'),
    inlineBytes: metrics.sum("meridian_inline_bytes_total")
  }
}

async function measure(regions: Regions, each: LatencyCase, region: RegionName, samples: number) {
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
  const writes: Array<Promise<number>> = []
  for (let index = 0; index < samples; index++) {
    writes.push(produce())
    await (each.isContinuous === true ? delay(randomPauseMs(CONTINUOUS_PAUSE_MS)) : writes.at(-1))
    if (each.pauseMs !== undefined) await delay(each.pauseMs)
  }
  const timesMs = await Promise.all(writes)
  const after = await readPathCounters(regions, region)
  connection.close()
  await stopLoad?.()
  return {
    p50Ms: rounded(quantile(timesMs, 0.5), 0),
    p99Ms: rounded(quantile(timesMs, 0.99), 0),
    maxMs: rounded(Math.max(...timesMs), 0),
    relayedPuts: after.relayed - before.relayed,
    inlineBatches: rounded((after.inlineBytes - before.inlineBytes) / batch.length, 0)
  }
}

/** Returns the figures in the order of `DISTANT_REGIONS`. */
async function measureRegions(regions: Regions, each: LatencyCase, samples: number) {
  const measureIn = (region: RegionName) => measure(regions, each, region, samples)
  if (each.isContinuous === true) return await Promise.all(DISTANT_REGIONS.map(measureIn))
  const measured = []
  for (const region of DISTANT_REGIONS) measured.push(await measureIn(region))
  return measured
}

/** Returns a function that counts the log entries since this call, by the kinds of their effects. */
async function startEntryCount({ query }: Regions): Promise<() => Promise<string>> {
  const [end] = await query("SELECT max(seq) AS seq FROM commit_log")
  return async () => {
    const rows = await query(`SELECT entry FROM commit_log WHERE seq > ${Number(end!["seq"])}`)
    const byKinds = Map.groupBy(rows, ({ entry }) => {
      const kinds = new Set(decodeEntry(Buffer.from(entry as Uint8Array)).map(({ kind }) => kind)).difference(
        TIME_EFFECTS
      )
      return [...kinds].toSorted((a, b) => a.localeCompare(b)).join(" + ") || "without an effect"
    })
    return Array.from(byKinds, ([kinds, own]) => `${own.length} ${kinds}`).join(", ")
  }
}

async function measureCopyLag(regions: Regions, each: LatencyCase): Promise<Figures> {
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

async function startCluster(side: Side, cases: ReadonlyArray<LatencyCase>, options: ProgramOptions): Promise<Regions> {
  const { name, setup } = cases[0]!
  const dir = join(options.dir, `${name}-${side}`)
  mkdirSync(dir)
  const settings = { ...setup.settings, "format.upgrade.delay.ms": 1_000 }
  const flags = Object.entries(settings).map((setting) => setting.join("="))
  const regions = await (side === "namespaces"
    ? startDistantRegions({ ...options, dir, settings, putMs: setup.putMs })
    : startRealisticPlayground(dir, flags))
  const create = (each: LatencyCase) =>
    DISTANT_REGIONS.map((region) => regions.createTopic(topicOf(each, region), 1, each.configsIn(region)))
  // A new cluster refuses placements, and relays no PUTs, until it has raised its format level.
  await until("the cluster accepts placements", 30_000, () =>
    regions.createTopic("probe", 1, { "meridian.placement": "async" }).then(
      () => true,
      () => false
    )
  )
  await Promise.all([regions.createTopic(BULK.topic, 1, SEGMENTS_ONLY), ...cases.flatMap(create)])
  const loads = await Promise.all(DISTANT_REGIONS.map((region) => startBulkLoad(regions.bootstrap[region], 1)))
  await delay(WARM_UP_MS)
  await Promise.all(loads.map((stop) => stop()))
  return regions
}

type Measured = Awaited<ReturnType<typeof measure>>

function rowOf(each: LatencyCase, region: RegionName, side: Side, measured: Measured): ReadonlyArray<string> {
  const { p50Ms, p99Ms, maxMs, relayedPuts, inlineBatches } = measured
  const targetMs = each.targetMs?.[region]
  const met = (ms: number, ratio: number | undefined): string =>
    targetMs === undefined || ratio === undefined ? "" : isMet(ms, targetMs * ratio)
  const verdicts = [targetMs ?? "", met(p50Ms, 1), met(p99Ms, each.p99OverTarget)]
  return [each.name, region, side, p50Ms, p99Ms, maxMs, ...verdicts, relayedPuts, inlineBatches].map(String)
}

const HEADER = [
  "case",
  "region",
  "side",
  "p50 ms",
  "p99 ms",
  "max ms",
  "target",
  "p50 met",
  "p99 met",
  "relayed",
  "inline"
]

export async function measurePlacements(options: ProgramOptions): Promise<Figures> {
  const samples = options.quick ? SAMPLES.quick : options.cases === undefined ? SAMPLES.all : SAMPLES.selected
  /** The rows of each case and region. The sides are therefore next to each other. */
  const rows = new Map<string, ReadonlyArray<ReadonlyArray<string>>>()
  const figures: Record<string, Figures> = {}
  for (const side of selectSides(options)) {
    for (const cases of Map.groupBy(selectCases(options), ({ setup }) => setup).values()) {
      const regions = await startCluster(side, cases, options)
      for (const each of cases) {
        const countEntries = await startEntryCount(regions)
        for (const [index, measured] of (await measureRegions(regions, each, samples)).entries()) {
          const region = DISTANT_REGIONS[index]!
          const topic = topicOf(each, region)
          rows.set(topic, [...(rows.get(topic) ?? []), rowOf(each, region, side, measured)])
          figures[side === "namespaces" ? topic : `${topic}-${side}`] = measured
        }
        console.log(`  entries of ${each.name} (${side}): ${await countEntries()}`)
        if (each.measuresCopyLag === true) figures["copy-lag"] = await measureCopyLag(regions, each)
      }
      await regions.stop()
    }
  }
  printTable([HEADER, ...[...rows.values()].flat()])
  console.log(`  ${samples} records for each row`)
  return figures
}
