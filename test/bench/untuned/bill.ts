/**
 * Measures what automatic inline writes and early segments add to the bill of a cluster that writes 50 MiB/s.
 *
 * A blocked producer in each region of a realistic playground sends as much as its window allows, and bulk producers
 * add the rest of the rate. `meridian cost` prices the agents' counters, first without both features, then while the
 * blocked producers spend the cluster's hourly allowance, and finally after they have spent it.
 */
import { rm } from "node:fs/promises"
import { join } from "node:path"
import { DEFAULT_INLINE_RATES } from "#core/config/inline-config.ts"
import { GiB, MiB } from "#core/model/byte-units.ts"
import { HOURS_PER_MONTH } from "#replication/cost/cost-model.ts"
import { delay, run } from "../../peers/child-process.ts"
import { sources } from "../../system/harness.ts"
import { DISTANT_REGIONS } from "../../system/regions/distant-regions.ts"
import { type Benchmark, isMet, printTable, randomBatch, rounded } from "../benchmark.ts"
import { produceFrame } from "../raw-connection.ts"
import { type Regions, startRealisticPlayground } from "../realistic-playground.ts"
import { type Flood, startFlood } from "./flood.ts"
import { readInlineLoad } from "./inline-load.ts"

const BYTES_PER_SECOND = 50 * MiB
const GROWTH_PERCENT_MAX = 5
const WITHOUT_FEATURES = ["inline.bytes.per.second=0", "flush.early.percent=0"]
/** Merging starts after 15 minutes, so it would be in the last bill only. */
const WITHOUT_MERGING = "merge.delay.ms=86400000"
const SECONDS = { quick: 2, full: 60 }
const PARTITIONS = 3
/** A blocked producer has the batches and the window of a Java client with default settings. */
const BLOCKED = { batchRecords: 16, window: 5 }
const BULK = { batchRecords: 256, window: 32 }
/** The blocked producers need about 15 minutes to spend the allowance. */
const SPENDING = { sampleMs: 30_000, samplesMax: 60 }

type Bill = Record<"mibPerSecond" | "inlineMibPerSecond" | "putsPerSecond" | "dollarsPerMonth", number>

export const bill: Benchmark = {
  name: "bill",
  needsKafka: false,
  isOnRequest: true,
  run: async ({ dir, quick, seconds = quick ? SECONDS.quick : SECONDS.full }) => {
    const without = await withBlockedProducers(join(dir, "without"), WITHOUT_FEATURES, (load) => measure(load, seconds))
    const bills = await withBlockedProducers(join(dir, "with"), [], async (load) => {
      const burst = await measure(load, seconds)
      if (quick) return { without, burst }
      await spendAllowance(load.regions)
      return { without, burst, sustained: await measure(load, seconds) }
    })
    report(bills, without)
    return bills
  }
}

interface Load {
  readonly dir: string
  readonly regions: Regions
  readonly blocked: readonly Flood[]
}

async function withBlockedProducers<A>(dir: string, settings: readonly string[], use: (load: Load) => Promise<A>) {
  const regions = await startRealisticPlayground(dir, [WITHOUT_MERGING, ...settings])
  for (const topic of ["blocked", "bulk"]) await regions.createTopic(topic, PARTITIONS)
  const frame = frameOf("blocked", BLOCKED.batchRecords, "blocked")
  const blocked = await Promise.all(
    DISTANT_REGIONS.map((region) => startFlood(regions.bootstrap[region], frame, BLOCKED.window))
  )
  const result = await use({ dir, regions, blocked })
  await Promise.all(blocked.map(({ stop }) => stop()))
  await regions.stop()
  await rm(dir, { recursive: true })
  return result
}

function frameOf(topic: string, batchRecords: number, clientId: string): Buffer {
  const batches = Array.from({ length: PARTITIONS }, (_, partition) => ({
    partition,
    batch: randomBatch(batchRecords)
  }))
  return produceFrame(topic, batches, clientId)
}

async function measure({ dir, regions, blocked }: Load, seconds: number): Promise<Bill> {
  const bulk = await startBulk(regions, blocked)
  await delay((seconds * 1_000) / 6)
  const [priced, inlineBytesPerSecond] = await Promise.all([
    readCost(dir, regions, seconds),
    measureInlineRate(regions, seconds * 1_000)
  ])
  await Promise.all(bulk.map(({ stop }) => stop()))
  const gibPerMonth = (BYTES_PER_SECOND / GiB) * 3_600 * HOURS_PER_MONTH
  return {
    mibPerSecond: rounded(priced.producedBytesPerSecond / MiB, 1),
    inlineMibPerSecond: rounded(inlineBytesPerSecond / MiB),
    putsPerSecond: rounded(priced.buckets[0]!.perSecond.puts, 1),
    // The measured rate is never exactly the nominal one, so the bills are compared at their price for each GiB.
    dollarsPerMonth: rounded(priced.dollarsPerGibProduced * gibPerMonth, 0)
  }
}

/** Starts a bulk producer in each region. They send a request whenever all producers together are below the rate. */
function startBulk(regions: Regions, blocked: readonly Flood[]): Promise<readonly Flood[]> {
  const frame = frameOf("bulk", BULK.batchRecords, "bulk")
  const blockedBytes = (): number => blocked.reduce((sum, { bytes }) => sum + bytes(), 0)
  const start = { atMs: performance.now(), blockedBytes: blockedBytes() }
  let bulkBytes = 0
  const waitForTurn = async (): Promise<void> => {
    bulkBytes += frame.length
    const dueMs = ((bulkBytes + blockedBytes() - start.blockedBytes) / BYTES_PER_SECOND) * 1_000
    await delay(Math.max(0, start.atMs + dueMs - performance.now()))
  }
  return Promise.all(
    DISTANT_REGIONS.map((region) => startFlood(regions.bootstrap[region], frame, BULK.window, waitForTurn))
  )
}

interface Priced {
  readonly producedBytesPerSecond: number
  readonly dollarsPerGibProduced: number
  readonly buckets: ReadonlyArray<{ readonly perSecond: { readonly puts: number } }>
}

async function readCost(dir: string, { agents }: Regions, seconds: number): Promise<Priced> {
  const from = DISTANT_REGIONS.map((region) => agents[region].httpAddress).join(",")
  const flags = ["--from", from, "--for", `${seconds}s`, "--price-as", "s3", "--retention", "24h", "--json"]
  const command = [sources, "cost", "--config", join(dir, "topology.yaml"), ...flags]
  const { stdout } = await run(process.execPath, command, { deadlineMs: (seconds + 60) * 1_000 })
  return JSON.parse(stdout.toString()) as Priced
}

async function measureInlineRate(regions: Regions, durationMs: number): Promise<number> {
  const before = await readInlineLoad(regions)
  await delay(durationMs)
  const after = await readInlineLoad(regions)
  return ((after.inlineBytes - before.inlineBytes) / (after.atMs - before.atMs)) * 1_000
}

async function spendAllowance(regions: Regions): Promise<void> {
  for (let sample = 0; sample < SPENDING.samplesMax; sample++) {
    const rate = await measureInlineRate(regions, SPENDING.sampleMs)
    console.log(`  the blocked producers write ${rounded(rate / MiB)} MiB/s inline`)
    if (rate <= DEFAULT_INLINE_RATES.allowance) return
  }
  throw new Error("the inline writes did not fall to the allowance")
}

function report(bills: Readonly<Record<string, Bill>>, without: Bill): void {
  const rows = Object.entries(bills).map(([name, each]) => {
    const growth = rounded((each.dollarsPerMonth / without.dollarsPerMonth - 1) * 100, 1)
    const verdict = name === "sustained" ? [GROWTH_PERCENT_MAX, isMet(growth, GROWTH_PERCENT_MAX)] : []
    const { mibPerSecond, inlineMibPerSecond, putsPerSecond, dollarsPerMonth } = each
    return [name, mibPerSecond, inlineMibPerSecond, putsPerSecond, dollarsPerMonth, growth, ...verdict].map(String)
  })
  printTable([["", "MiB/s", "inline MiB/s", "PUT/s", "$/month", "growth %", "target", "met"], ...rows])
}
