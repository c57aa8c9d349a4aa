/** Loads a realistic playground with 50 MiB/s, and has `meridian cost` price its counters at S3's prices. */
import { join } from "node:path"
import { GiB, MiB } from "#core/model/byte-units.ts"
import { HOURS_PER_MONTH } from "#reports/cost/cost-model.ts"
import { delay, run } from "../../peers/child-process.ts"
import { sources } from "../../system/harness.ts"
import { DISTANT_REGIONS } from "../../system/regions/distant-regions.ts"
import { randomBatch, rounded } from "../benchmark.ts"
import { produceFrame } from "../raw-connection.ts"
import { type Regions, startRealisticPlayground } from "../realistic-playground.ts"
import { type Flood, startFlood } from "./flood.ts"
import { measureInlineLoad } from "./inline-load.ts"

const BYTES_PER_SECOND = 50 * MiB
export const PARTITIONS = 3
const BULK = { batchRecords: 256, window: 32 }
/** Merging starts after 15 minutes, so it would be only in the bills that are measured later. */
const WITHOUT_MERGING = "merge.delay.ms=0"

export type Bill = Record<"mibPerSecond" | "inlineMibPerSecond" | "putsPerSecond" | "dollarsPerMonth", number>

export interface PricedCluster {
  readonly dir: string
  readonly regions: Regions
}

export async function startPricedCluster(dir: string, settings: readonly string[]): Promise<PricedCluster> {
  const regions = await startRealisticPlayground(dir, [WITHOUT_MERGING, ...settings])
  await regions.createTopic("bulk", PARTITIONS)
  return { dir, regions }
}

/** Returns a request with one batch for each partition. The client id is the topic's name. */
export function frameOf(topic: string, batchRecords: number): Buffer {
  const batches = Array.from({ length: PARTITIONS }, (_, partition) => ({
    partition,
    batch: randomBatch(batchRecords)
  }))
  return produceFrame(topic, batches, topic)
}

/** Adds bulk producers to the `others` that are running, so that all together write 50 MiB/s. */
export async function measureBill(cluster: PricedCluster, others: readonly Flood[], seconds: number): Promise<Bill> {
  const bulk = await startBulk(cluster.regions, others)
  await delay((seconds * 1_000) / 6)
  const [priced, inline] = await Promise.all([
    readCost(cluster, seconds),
    measureInlineLoad(cluster.regions, seconds * 1_000)
  ])
  await Promise.all(bulk.map(({ stop }) => stop()))
  const gibPerMonth = (BYTES_PER_SECOND / GiB) * 3_600 * HOURS_PER_MONTH
  return {
    mibPerSecond: rounded(priced.producedBytesPerSecond / MiB, 1),
    inlineMibPerSecond: rounded(inline.bytesPerSecond / MiB),
    putsPerSecond: rounded(priced.buckets[0]!.perSecond.puts, 1),
    // The measured rate is never exactly the nominal one, so the bills are compared at their price for each GiB.
    dollarsPerMonth: rounded(priced.dollarsPerGibProduced * gibPerMonth, 0)
  }
}

/** Starts a bulk producer in each region. They send a request whenever all producers together are below the rate. */
function startBulk(regions: Regions, others: readonly Flood[]): Promise<readonly Flood[]> {
  const frame = frameOf("bulk", BULK.batchRecords)
  const otherBytes = (): number => others.reduce((sum, { bytes }) => sum + bytes(), 0)
  const start = { atMs: performance.now(), otherBytes: otherBytes() }
  let bulkBytes = 0
  const waitForTurn = async (): Promise<void> => {
    bulkBytes += frame.length
    const dueMs = ((bulkBytes + otherBytes() - start.otherBytes) / BYTES_PER_SECOND) * 1_000
    await delay(Math.max(0, start.atMs + dueMs - performance.now()))
  }
  return Promise.all(
    DISTANT_REGIONS.map((region) => startFlood(regions.bootstrap[region], frame, BULK.window, waitForTurn))
  )
}

interface Priced {
  readonly producedBytesPerSecond: number
  readonly dollarsPerMonth: number
  readonly dollarsPerGibProduced: number
  readonly buckets: ReadonlyArray<{ readonly perSecond: { readonly puts: number } }>
}

async function readCost({ dir, regions }: PricedCluster, seconds: number): Promise<Priced> {
  const from = DISTANT_REGIONS.map((region) => regions.agents[region].httpAddress).join(",")
  const flags = ["--from", from, "--for", `${seconds}s`, "--price-as", "s3", "--retention", "24h", "--json"]
  const command = [sources, "cost", "--config", join(dir, "topology.yaml"), ...flags]
  const { stdout } = await run(process.execPath, command, { deadlineMs: (seconds + 60) * 1_000 })
  return JSON.parse(stdout.toString()) as Priced
}
