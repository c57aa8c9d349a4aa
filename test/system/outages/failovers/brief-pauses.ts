/**
 * Pauses the database's primary for up to a second, every few seconds and under full load, and checks that it stays the
 * primary. outages.ts runs this program in a network of its own, with a `Plan` as its argument.
 */
import { strict as assert } from "node:assert"
import { randomInt } from "node:crypto"
import { readFile } from "node:fs/promises"
import { setTimeout as sleep } from "node:timers/promises"
import { setNiceness } from "../../../peers/child-process.ts"
import { allHostsOf, hostOf, listProcesses, pausePackets, REGIONS, signalProcesses } from "../network.ts"
import { LoadedCluster, type Plan, say } from "./loaded-cluster.ts"

const PAUSE_MS = { min: 200, max: 1_000 }
const INTERVAL_MS = { min: 2_000, max: 5_000 }
/** In addition to the clients' load, the primary writes one MiB of WAL in this interval. */
const WAL_INTERVAL_MS = 1_000
const RELEASE = "released the leader key"

const plan = JSON.parse(process.argv[2]!) as Plan
const cluster = await LoadedCluster.start(plan)
const primary = await cluster.untilReady()

// A late timer would lengthen a pause.
setNiceness(process, -15)

/** Each function makes a pause of the given length, and returns its actual length. */
const PAUSES: Readonly<Record<string, (lengthMs: number) => Promise<number>>> = {
  "the primary's processes": async (lengthMs) => {
    const pids = await listProcesses(primary)
    const names = await Promise.all(pids.map((pid) => readFile(`/proc/${pid}/comm`, "utf8").catch(() => "")))
    return await freeze(
      pids.filter((_, index) => names[index] === "postgres\n"),
      lengthMs
    )
  },
  "its region": async (lengthMs) => await freeze(await listProcesses(primary), lengthMs),
  "its region's packets": async (lengthMs) => {
    await pausePackets(allHostsOf(primary), lengthMs)
    return await sleep(lengthMs, lengthMs)
  }
}

const timeline = await readTimeline()
const endMs = Date.now() + plan.count * 60_000
const pauses: Array<{ readonly kind: string; readonly tookMs: number }> = []
cluster.isBusy.clients = cluster.isBusy.probe = true
const walLoad = writeWal()
while (Date.now() < endMs) {
  for (const [kind, pause] of Object.entries(PAUSES)) {
    await sleep(randomInt(INTERVAL_MS.min, INTERVAL_MS.max))
    // Every other pause has the full length.
    const lengthMs = pauses.length % 2 === 0 ? PAUSE_MS.max : randomInt(PAUSE_MS.min, PAUSE_MS.max)
    pauses.push({ kind, tookMs: await pause(lengthMs) })
    await assertNoRelease()
  }
}
await walLoad
await cluster.untilProgress(Date.now())
for (const [kind, some] of Map.groupBy(pauses, (each) => each.kind))
  say(`paused ${kind} ${some.length} times, for up to ${Math.max(...some.map(({ tookMs }) => tookMs))} ms`)
await assertNoRelease()
assert.equal(await readTimeline(), timeline, "the database has failed over")
const problems = await cluster.finish()
assert(problems.length === 0, problems.join("; "))
process.exit(0)

async function freeze(pids: readonly number[], lengthMs: number): Promise<number> {
  assert(pids.length > 0, "there is no process to pause")
  const startMs = Date.now()
  signalProcesses(pids, "SIGSTOP")
  await sleep(lengthMs)
  signalProcesses(pids, "SIGCONT")
  return Date.now() - startMs
}

async function writeWal(): Promise<void> {
  while (Date.now() < endMs) await Promise.all([cluster.writeWal(primary, 1), sleep(WAL_INTERVAL_MS)])
}

/** The query fails on a standby. */
async function readTimeline(): Promise<unknown> {
  const [row] = await cluster.query(primary, "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8) AS timeline")
  return row!["timeline"]
}

async function assertNoRelease(): Promise<void> {
  for (const region of REGIONS) {
    const log = await readFile(cluster.deployment.database.machineOf(hostOf(region)).logFile, "utf8")
    assert(!log.includes(RELEASE), `${region} has ${RELEASE}. The last pauses were ${JSON.stringify(pauses.slice(-2))}`)
  }
}
