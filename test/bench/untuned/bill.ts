/**
 * Measures what automatic inline writes and early segments add to the bill of a cluster that writes 50 MiB/s.
 *
 * A blocked producer in each region of a realistic playground sends as much as its window allows, and bulk producers
 * add the rest of the rate. `meridian cost` prices the agents' counters, without both features and with them.
 */
import { rm } from "node:fs/promises"
import { join } from "node:path"
import { DISTANT_REGIONS } from "../../system/regions/distant-regions.ts"
import { type Benchmark, printTable, rounded } from "../benchmark.ts"
import { type Flood, startFlood } from "./flood.ts"
import { type Bill, frameOf, measureBill, PARTITIONS, type PricedCluster, startPricedCluster } from "./measured-bill.ts"

const WITHOUT_FEATURES = ["inline.bytes.per.second=0", "flush.early.percent=0"]
const SECONDS = { quick: 2, full: 60 }
/** A blocked producer has the batches and the window of a Java client with default settings. */
const BLOCKED = { batchRecords: 16, window: 5 }

export const bill: Benchmark = {
  name: "bill",
  needsKafka: false,
  isOnRequest: true,
  run: async ({ dir, quick, seconds = quick ? SECONDS.quick : SECONDS.full }) => {
    const measure = (load: Load): Promise<Bill> => measureBill(load, load.blocked, seconds)
    const without = await withBlockedProducers(join(dir, "without"), WITHOUT_FEATURES, measure)
    const bills = { without, with: await withBlockedProducers(join(dir, "with"), [], measure) }
    report(bills, without)
    return bills
  }
}

interface Load extends PricedCluster {
  readonly blocked: readonly Flood[]
}

async function withBlockedProducers<A>(dir: string, settings: readonly string[], use: (load: Load) => Promise<A>) {
  const { regions } = await startPricedCluster(dir, settings)
  await regions.createTopic("blocked", PARTITIONS)
  const frame = frameOf("blocked", BLOCKED.batchRecords)
  const blocked = await Promise.all(
    DISTANT_REGIONS.map((region) => startFlood(regions.bootstrap[region], frame, BLOCKED.window))
  )
  const result = await use({ dir, regions, blocked })
  await Promise.all(blocked.map(({ stop }) => stop()))
  await regions.stop()
  await rm(dir, { recursive: true })
  return result
}

function report(bills: Readonly<Record<string, Bill>>, without: Bill): void {
  const rows = Object.entries(bills).map(([name, each]) => {
    const growth = rounded((each.dollarsPerMonth / without.dollarsPerMonth - 1) * 100, 1)
    const { mibPerSecond, inlineMibPerSecond, putsPerSecond, dollarsPerMonth } = each
    return [name, mibPerSecond, inlineMibPerSecond, putsPerSecond, dollarsPerMonth, growth].map(String)
  })
  printTable([["", "MiB/s", "inline MiB/s", "PUT/s", "$/month", "growth %"], ...rows])
}
