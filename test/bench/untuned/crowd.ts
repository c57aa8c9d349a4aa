/**
 * Measures 200 small producers, first alone and then beside one that floods the same topic. They are spread over the
 * three regions, and each sends one record per second on average. The flood comes from the home region.
 */
import { DEFAULT_INLINE_RATES } from "#core/config/inline-config.ts"
import { KiB } from "#core/model/byte-units.ts"
import { delay } from "../../peers/child-process.ts"
import { kcatCount } from "../../peers/kcat.ts"
import { DISTANT_REGIONS, type RegionName } from "../../system/regions/distant-regions.ts"
import { type Figures, isMet, median, printTable, quantile, randomBatch, rounded } from "../benchmark.ts"
import { produceFrame } from "../raw-connection.ts"
import { type Regions } from "../realistic-playground.ts"
import { type SmallProducer, startSmallProducer } from "../small-producer.ts"
import { startFlood } from "./flood.ts"
import { measureInlineLoad } from "./inline-load.ts"

interface Crowd {
  readonly name: string
  readonly doc: string
  readonly configs: Readonly<Record<string, string>>
  readonly burstRecords: number
  /** The requests that the flood has in flight. */
  readonly floodWindow: number
}

export const CROWDS: readonly Crowd[] = [
  {
    name: "crowd-default",
    doc: "200 producers that send and wait in bursts of 5 records, beside one that floods",
    configs: {},
    burstRecords: 5,
    // An agent would not choose inline writes for a much wider window.
    floodWindow: 24
  },
  {
    name: "crowd-inline",
    doc: "200 producers of single records to an inline topic, beside one that floods",
    configs: { "meridian.inline": "true" },
    burstRecords: 1,
    // At one round trip for each request, this window allows about twice the budget.
    floodWindow: 64
  }
]

const PRODUCERS = 200
/** The flood's batches are small enough to go inline. */
const FLOOD_BATCH_RECORDS = 16
/** The first part of each phase is not measured. */
const WARM_UP_SHARE = 1 / 4
const READ_DEADLINE_MS = 120_000
const SLOWDOWN_MAX = 1.3
const BUDGET_KIB_PER_SECOND = DEFAULT_INLINE_RATES.ceiling / KiB

type Producers = ReadonlyArray<SmallProducer & { readonly region: RegionName }>

interface Phase {
  readonly latenciesMs: ReadonlyMap<RegionName, readonly number[]>
  readonly inlineKibPerSecond: number
  readonly entriesPerSecond: number
}

export async function measureCrowds(regions: Regions, crowds: readonly Crowd[], seconds: number): Promise<Figures> {
  const figures: Record<string, Figures> = {}
  for (const crowd of crowds) figures[crowd.name] = await measureCrowd(regions, crowd, seconds)
  return figures
}

async function measureCrowd(regions: Regions, crowd: Crowd, seconds: number): Promise<Figures> {
  const { name: topic, configs, burstRecords } = crowd
  await regions.createTopic(topic, 1, configs)
  const producers = await Promise.all(
    Array.from({ length: PRODUCERS }, async (_, index) => {
      const region = DISTANT_REGIONS[index % DISTANT_REGIONS.length]!
      const options = { topic, name: `small-${index}`, pauseMs: 1_000 * burstRecords, burstRecords }
      return { region, ...(await startSmallProducer({ ...options, bootstrap: regions.bootstrap[region] })) }
    })
  )
  const alone = await measurePhase(regions, producers, seconds)
  const frame = produceFrame(topic, [{ partition: 0, batch: randomBatch(FLOOD_BATCH_RECORDS) }], "flood")
  const flood = await startFlood(regions.bootstrap.home, frame, crowd.floodWindow)
  const flooded = await measurePhase(regions, producers, seconds)
  const floodRecords = FLOOD_BATCH_RECORDS * (await flood.stop())
  await Promise.all(producers.map(({ stop }) => stop()))
  const acknowledged = producers.reduce((sum, { latenciesMs }) => sum + latenciesMs.length, floodRecords)
  const stored = await kcatCount({ bootstrap: regions.bootstrap.eu, topic, deadlineMs: READ_DEADLINE_MS })
  if (stored !== acknowledged) throw new Error(`${topic} has ${stored} records, but ${acknowledged} were acknowledged`)
  console.log(
    `\n  ${topic}: ${stored} records read back, and the flood wrote ${Math.round(floodRecords / seconds)} per second`
  )
  return { ...reportLatencies(alone, flooded), database: reportDatabase(alone, flooded) }
}

async function measurePhase(regions: Regions, producers: Producers, seconds: number): Promise<Phase> {
  await delay(seconds * 1_000 * WARM_UP_SHARE)
  const counts = producers.map(({ latenciesMs }) => latenciesMs.length)
  const load = await measureInlineLoad(regions, seconds * 1_000 * (1 - WARM_UP_SHARE))
  const latenciesIn = (wanted: RegionName): readonly number[] =>
    producers.flatMap(({ region, latenciesMs }, index) => (region === wanted ? latenciesMs.slice(counts[index]) : []))
  return {
    latenciesMs: new Map(DISTANT_REGIONS.map((region) => [region, latenciesIn(region)])),
    inlineKibPerSecond: rounded(load.bytesPerSecond / KiB, 0),
    entriesPerSecond: rounded(load.entriesPerSecond, 0)
  }
}

function reportLatencies(alone: Phase, flooded: Phase): Figures {
  const rows = [["small producers", "p50 ms alone", "p50 ms flooded", "p99 ms flooded", "ratio", "target", "met"]]
  const figures: Record<string, Figures> = {}
  for (const region of DISTANT_REGIONS) {
    const aloneMs = rounded(median(alone.latenciesMs.get(region)!), 0)
    const floodedMs = rounded(median(flooded.latenciesMs.get(region)!), 0)
    const floodedP99Ms = rounded(quantile(flooded.latenciesMs.get(region)!, 0.99), 0)
    const ratio = rounded(floodedMs / aloneMs)
    rows.push([region, aloneMs, floodedMs, floodedP99Ms, ratio, SLOWDOWN_MAX, isMet(ratio, SLOWDOWN_MAX)].map(String))
    figures[region] = { aloneMs, floodedMs, floodedP99Ms }
  }
  printTable(rows)
  return figures
}

function reportDatabase(alone: Phase, flooded: Phase): Figures {
  const { inlineKibPerSecond, entriesPerSecond } = flooded
  const verdict = isMet(inlineKibPerSecond, BUDGET_KIB_PER_SECOND)
  printTable([
    ["database", "alone", "flooded", "budget", "met"],
    ["inline KiB/s", alone.inlineKibPerSecond, inlineKibPerSecond, BUDGET_KIB_PER_SECOND, verdict].map(String),
    ["entries/s", alone.entriesPerSecond, entriesPerSecond].map(String)
  ])
  return { inlineKibPerSecond, entriesPerSecond }
}
