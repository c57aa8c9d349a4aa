/**
 * Fails the region of the database's primary again and again, and measures the pauses. outages.ts runs this program in a
 * network of its own, with a `Plan` as its argument.
 *
 * A pause is the longest time between two commits, two acknowledged rounds of a producer, or two new records of a
 * partition in its group. It therefore includes the duration of one normal write.
 */
import { strict as assert } from "node:assert"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { until } from "../../../support/until.ts"
import { allHostsOf, filterPackets, healNetwork, type Region, signalRegion } from "../network.ts"
import { gapsWithin, type Interval, longestMs } from "../pauses.ts"
import { LoadedCluster, type Plan, say } from "./loaded-cluster.ts"
import { describeRound, findMissedTargets, formatTable, type Round } from "./targets.ts"

/** Injects a fault into a region, and returns the function that repairs it. */
type Fault = (region: Region) => Promise<() => Promise<void>>

/** After an early failover, the watchers start no other one for this long. */
const FAILOVER_INTERVAL_MS = 40_000
/** Patroni's lease cannot expire sooner after a failure. */
const LEASE_MS = 18_000
/** Clients return 10 s after their region has recovered, and agents close the remaining connections 2 s later. */
const RETURN_MS = 12_000
/** The clients write at full pace for this long before a fault. The last second is part of the measurement. */
const LEAD_MS = 3_000
const MEASURED_LEAD_MS = 1_000
/** The fault continues for this long after the new primary's first commit, so that stale reads have time to occur. */
const TWO_PRIMARIES_MS = 4_000
/** The standbys need several seconds to receive this much WAL. */
const BURST_MEBIBYTES = 64
const INTO_BURST_MS = 1_000

const plan = JSON.parse(process.argv[2]!) as Plan
const cluster = await LoadedCluster.start(plan)
const { deployment } = cluster

const kill: Fault = async (region) => {
  await signalRegion(region, "SIGKILL")
  return () => deployment.restartRegion(region)
}

const FAULTS: Readonly<Record<string, Fault>> = {
  kill,
  freeze: async (region) => {
    await signalRegion(region, "SIGSTOP")
    return () => signalRegion(region, "SIGCONT")
  },
  cut: async (region) => {
    await filterPackets(allHostsOf(region), "drop", "drop", { exemptsProbes: true })
    return healNetwork
  },
  burst: async (region) => {
    const burst = cluster.writeWal(region, BURST_MEBIBYTES).then(
      () => "replicated",
      () => "interrupted"
    )
    assert.equal(
      await Promise.race([burst, sleep(INTO_BURST_MS, "running")]),
      "running",
      "the burst of WAL has ended too early"
    )
    return await kill(region)
  }
}

const chosen = process.env["MERIDIAN_TEST_FAULTS"]?.split(",") ?? Object.keys(FAULTS)
const faults = ["burst", ...Array.from({ length: plan.count }, () => ["kill", "freeze", "cut"]).flat()]
const rounds: Round[] = []
let nextFaultAtMs = 0
for (const fault of faults.filter((name) => chosen.includes(name))) rounds.push(await runRound(fault))
assert(rounds.length > 0, `MERIDIAN_TEST_FAULTS must name some of ${Object.keys(FAULTS).join()}`)
writeFileSync(join(plan.dir, "result.json"), JSON.stringify(rounds))
for (const line of formatTable(rounds)) say(line)
for (const line of findMissedTargets(rounds)) say(`target missed: ${line}`)
await deployment.untilHealthy()
// kcat exits if an agent closes its connections in order to send it back to its region.
await sleep(RETURN_MS)
const late = rounds.filter(({ database }) => longestMs([database]) >= LEASE_MS)
const problems = [
  ...(await cluster.finish()),
  ...late.map(({ fault }) => `${fault}: the failover waited for the lease`)
]
assert(problems.length === 0, problems.join("; "))
process.exit(0)

async function runRound(fault: string): Promise<Round> {
  await deployment.untilHealthy()
  if (rounds.length > 0) nextFaultAtMs = Math.max(nextFaultAtMs, Date.now() + RETURN_MS)
  const region = await cluster.untilReady()
  await sleep(Math.max(0, nextFaultAtMs - LEAD_MS - Date.now()))
  cluster.isBusy.clients = cluster.isBusy.probe = true
  await sleep(LEAD_MS)

  say(`${fault} ${region}: injecting`)
  const faultAtMs = Date.now()
  const repair = await FAULTS[fault]!(region)
  // The probe may still receive the response to a commit from before the fault.
  const injectedAtMs = Date.now() + MEASURED_LEAD_MS
  const committedAtMs = await until("the database commits", () =>
    deployment.probeTimesMs.find((time) => time > injectedAtMs)
  )
  nextFaultAtMs = committedAtMs + FAILOVER_INTERVAL_MS
  await Promise.all([cluster.untilProgress(committedAtMs), sleep(TWO_PRIMARIES_MS)])
  const round = measure(fault, region, { fromMs: faultAtMs - MEASURED_LEAD_MS, toMs: Date.now() })
  for (const line of describeRound(round)) say(`${fault} ${region}: ${line}`)

  cluster.isBusy.clients = cluster.isBusy.probe = false
  await repair()
  return round
}

function measure(fault: string, failed: Region, window: Interval): Round {
  const longestGap = (timesMs: readonly number[]): Interval =>
    gapsWithin(window, timesMs).reduce((longest, gap) => (longestMs([gap]) > longestMs([longest]) ? gap : longest))
  const clients = cluster.applications.flatMap(({ region, workload }) =>
    Array.from(
      Map.groupBy(workload.progress, ({ activity }) => activity),
      ([activity, series]) => ({
        name: `the ${activity} of ${workload.name}`,
        region,
        pauseMs: longestMs(series.flatMap(({ timesMs }) => gapsWithin(window, timesMs)))
      })
    )
  )
  const agents = [...cluster.probe.writeTimesMs]
    .filter(([region]) => region !== failed)
    .map(([region, timesMs]) => ({ region, pause: longestGap(timesMs) }))
  return { fault, failed, database: longestGap(deployment.probeTimesMs), agents, clients }
}
