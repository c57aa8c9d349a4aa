/**
 * Measures the latency of a read-process-write cycle across distant regions. transaction-latency.bench.ts runs this
 * program in its own network namespace.
 *
 * A Java client in each region takes turns at three steps: a plain produce of 100 records to 10 partitions, a plain
 * offset commit, and a cycle that does both in a transaction. The cycle should cost one produce and at most two
 * commits.
 */
import { mkdirSync } from "node:fs"
import { loadavg } from "node:os"
import { join } from "node:path"
import { kafkaMissing } from "../../peers/apache-kafka/installation.ts"
import {
  DISTANT_REGIONS,
  type DistantRegions,
  type RegionName,
  startDistantRegions
} from "../../system/regions/distant-regions.ts"
import { type Figures, median, printTable, rounded } from "../benchmark.ts"
import { type ProgramOptions } from "../own-network-run.ts"
import { PARTITIONS, startTransactionLoad } from "./transaction-load.ts"

const SETTINGS = {
  "flush 0 ms": { "flush.interval.ms": 0, "put.budget.per.second": 0 },
  defaults: {}
} as const

async function measureRegion(regions: DistantRegions, region: RegionName, { dir, quick }: ProgramOptions) {
  const load = await startTransactionLoad(dir, (command) => regions.atClientsOf(region, command))
  const bootstrap = regions.bootstrap[region]
  if (region === DISTANT_REGIONS[0]) await load.run("fill", bootstrap)
  const logSeq = async (): Promise<number> => (await regions.agents.home.metrics())!.sum("meridian_log_seq")
  const durationsMs = { produce: [] as number[], commit: [] as number[], copy: [] as number[] }
  let entries = 0
  for (let round = 0; round <= (quick ? 1 : 3); round++) {
    for (const step of ["produce", "commit", "copy"] as const) {
      const seqBefore = await logSeq()
      const measured = await load.run(step, bootstrap, 1, step === "copy" && !quick ? 4_000 : 1_500)
      // Round 0 is the warm-up.
      if (round === 0) continue
      durationsMs[step].push(...measured)
      if (step === "copy") entries += (await logSeq()) - seqBefore
    }
  }
  await load.stop()
  const [produceMs, commitMs, cycleMs] = Object.values(durationsMs).map(median) as [number, number, number]
  return {
    produceMs: Math.round(produceMs),
    commitMs: Math.round(commitMs),
    cycleMs: Math.round(cycleMs),
    moreCommits: rounded((cycleMs - produceMs) / commitMs, 1),
    entriesPerCycle: rounded(entries / durationsMs.copy.length, 1)
  }
}

async function main(options: ProgramOptions): Promise<Figures> {
  const missing = await kafkaMissing()
  if (missing !== undefined) {
    console.log(`  left out: ${missing}`)
    return {}
  }
  const rows = [
    ["median", "produce ms", "commit ms", "cycle ms", "(cycle - produce) / commit", "log entries per cycle"]
  ]
  const figures: Record<string, Figures> = {}
  for (const [name, flush] of Object.entries(SETTINGS).slice(0, options.quick ? 1 : undefined)) {
    const dir = join(options.dir, name.replaceAll(" ", "-"))
    mkdirSync(dir)
    const settings = { ...flush, "group.initial.rebalance.delay.ms": 0 }
    const regions = await startDistantRegions({ ...options, dir, settings })
    for (const topic of ["input", "output"]) await regions.createTopic(topic, PARTITIONS)
    for (const region of DISTANT_REGIONS) {
      const measured = await measureRegion(regions, region, { ...options, dir })
      figures[`${region}, ${name}`] = measured
      rows.push([`${region}, ${name}`, ...Object.values(measured).map(String)])
    }
    await regions.stop()
  }
  printTable(rows)
  console.log(`  load average: ${loadavg()[1]!.toFixed(1)}`)
  return figures
}

console.log(JSON.stringify(await main(JSON.parse(process.argv[2] ?? "") as ProgramOptions)))
process.exit()
