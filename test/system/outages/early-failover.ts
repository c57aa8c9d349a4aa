/**
 * Takes three database nodes, with distances and without agents, through the traps of early failover. outages.ts runs
 * this program in a network of its own, with a folder as its argument. MERIDIAN_TEST_TRAPS selects traps by name.
 *
 * A writer keeps committing through every server. After each trap, the primary must have every acknowledged row, and a
 * new primary's first commit must respect the quiet period on which agents rely.
 */
import { strict as assert } from "node:assert"
import { readFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import pg from "pg"
import { run } from "../../peers/child-process.ts"
import { PatroniCluster } from "../../peers/postgres/patroni.ts"
import { sql } from "../../peers/postgres/postgres.ts"
import { until } from "../../support/until.ts"
import { createNetwork, healNetwork, hostOf, type Region, REGIONS, ROUTER_ADDRESS, signalRegion } from "./network.ts"

interface Commit {
  readonly id: number
  readonly region: Region
  readonly startedAtMs: number
  readonly acknowledgedAtMs: number
}

type Trap = (primary: Region, near: Region, far: Region) => Promise<void>

const QUIET_MS = 1_500
/** Patroni's lease of 20 s cannot have expired after this time. */
const EARLY_MS = 14_000
/** A watcher would have released the key after this time. */
const SILENCE_MS = 5_000
/** An armed watchdog that is not fed has expired after this time. */
const WATCHDOG_MS = 17_000
const PROGRAMS = {
  etcd: /^etcd\0/,
  patroni: /\/bin\/patroni\0/,
  postgres: /postgres(:|\0-D)/,
  watcher: /early_failover\.py/
}
const IS_ETCD_LEADER =
  "status = call_etcd('maintenance/status', {}); print(status.get('leader') == status['header']['member_id'])"
const OPTIONS = { deadlineMs: 30_000 }
const say = (line: string): void => console.log(`${new Date().toISOString().slice(11, 23)} ${line}`)

const TRAPS: Record<string, Trap> = {
  "a frozen primary is replaced early": async (primary) => {
    await signalRegion(primary, "SIGSTOP")
    await untilReplacedEarly(primary)
    await signalRegion(primary, "SIGCONT")
  },

  "a primary that hears nothing is replaced early": async (primary, near, far) => {
    await dropPackets([near, far], [primary])
    await untilReplacedEarly(primary)
    await healNetwork()
  },

  "a primary that is not heard is replaced early": async (primary, near, far) => {
    await dropPackets([primary], [near, far])
    await untilReplacedEarly(primary)
    await healNetwork()
  },

  // The standbys then wait for the rest of the record, in a segment that the new primary has not reached.
  "the primary fails within a WAL record, at the end of a segment": async (primary, near, far) => {
    const holds = async (region: Region, condition: string) =>
      (await sql(urlOf(region), `SELECT WHERE ${condition}`)).length > 0
    const [start] = await sql(urlOf(primary), "SELECT pg_current_wal_lsn() AS lsn")
    void sql(urlOf(primary), "SELECT pg_logical_emit_message(true, 'load', repeat('x', 512 << 20))").catch(
      () => undefined
    )
    // While the record is being written, the primary flushes and sends only whole segments.
    await until("the record has begun", () =>
      holds(primary, `pg_current_wal_flush_lsn() - '${String(start!["lsn"])}' > 1 << 20`)
    )
    await signalMatching(primary, "SIGSTOP", /^postgres: .* meridian .* SELECT/)
    const [end] = await sql(urlOf(primary), "SELECT pg_current_wal_flush_lsn() AS lsn")
    assert.match(String(end!["lsn"]), /00000$/)
    for (const region of [near, far])
      await until(`${region} has those segments`, () =>
        holds(region, `pg_last_wal_receive_lsn() = '${String(end!["lsn"])}'`)
      )
    await cluster.machineOf(hostOf(primary)).powerOff()
    await untilCommit((region) => region !== primary)
    await cluster.machineOf(hostOf(primary)).powerOn()
  },

  "a primary that only one standby has lost stays": async (primary, near) => {
    await withoutRelease(async () => {
      await dropPackets([primary], [near])
      await sleep(SILENCE_MS)
      await untilCommit((region) => region === primary)
      await healNetwork()
    })
  },

  "a primary that pauses for a second stays": async (primary, near, far) => {
    await withoutRelease(async () => {
      for (let round = 0; round < 4; round++) {
        await signalRegion(primary, "SIGSTOP")
        await sleep(1_000)
        await signalRegion(primary, "SIGCONT")
        await sleep(1_500)
        await dropPackets([primary, near, far], [primary, near, far])
        await sleep(1_000)
        await healNetwork()
        await sleep(1_500)
      }
    })
  },

  "a second failure in a row waits for the lease": async (primary) => {
    await signal(primary, "SIGSTOP", "postgres", "patroni")
    const successor = await untilReplacedEarly(primary)
    await signal(primary, "SIGCONT", "postgres", "patroni")
    await untilQuorum()
    await withoutRelease(async () => {
      await signal(successor, "SIGSTOP", "postgres", "patroni")
      await untilLogged("its lease must expire: the last early failover is too recent")
      await signal(successor, "SIGCONT", "postgres", "patroni")
    })
    await until("the cool-down ends", async () => (await onNode(successor, "print(RELEASE in keys.texts)")) === "False")
  },

  "without one watcher, the lease expires": async (primary, near) => {
    await signal(near, "SIGSTOP", "watcher")
    await withoutRelease(async () => {
      await signalRegion(primary, "SIGSTOP")
      await untilCommit((region) => region !== primary)
      await signalRegion(primary, "SIGCONT")
      await signal(near, "SIGCONT", "watcher")
    })
  },

  "a standby confirms commits of the old primary after the election": async (primary, near, far) => {
    await electWithoutFollower(primary, near, far)
    await sleep(2_000)
    await signal(primary, "SIGCONT", "postgres")
    await untilCommit((region) => region === primary)
    await sleep(1_000)
    await signal(far, "SIGCONT", "etcd")
    await untilCommit((region) => region !== primary)
    await signal(primary, "SIGCONT", "patroni")
  },

  "Patroni's settings change while the script fences": async (primary, near, far) => {
    await electWithoutFollower(primary, near, far)
    const printSource = "print(query(connect(REGION), 'SHOW primary_conninfo'))"
    const untilFenced = () =>
      until("the winner has no source", 5_000, async () => (await onNode(near, printSource)) === "('',)")
    await untilFenced()
    const runTimer = "import runpy; runpy.run_module('update_settings', run_name='__main__')"
    const isUnchanged = "print(read_keys().revisions['config'] == keys.revisions['config'])"
    assert.equal(await onNode(near, `${runTimer}; ${isUnchanged}`), "True", "the timer has changed a setting")
    // An operator's `patronictl edit-config` does the same.
    const applied = untilLogged('parameter "primary_conninfo" changed to "dbname')
    const change = `config = keys.value('config'); config['postgresql']['parameters']['meridian.test'] = ${Date.now()}`
    await onNode(near, `${change}; keys.change([], [put('config', config)])`)
    await applied
    await untilFenced()
    await signal(far, "SIGCONT", "etcd")
    await untilCommit((region) => region !== primary)
    await signal(primary, "SIGCONT", "postgres", "patroni")
  },

  // Before version 5, Patroni lets the standby that lags win the election alone.
  "the standby that confirms the commits stops while the other one lags": async (primary, near, far) => {
    await dropPackets([primary], [far], "tcp sport 5432")
    await sleep(1_000)
    await untilCommit((region) => region === primary)
    await signal(near, "SIGSTOP", "patroni")
    await signalMatching(near, "SIGINT", /postgres\0-D/)
    await until("commits wait only for the standby that lags", async () => {
      const [row] = await sql(urlOf(primary), "SHOW synchronous_standby_names")
      return row!["synchronous_standby_names"] === `ANY 1 (${far})`
    })
    await sleep(SILENCE_MS)
    const countElections = () => countLogged(/promoted self to leader|i am not the healthiest node/)
    const electionsBefore = countElections()
    await cluster.machineOf(hostOf(primary)).powerOff()
    await until("the standby that lags has stood for election", () => countElections() > electionsBefore)
    await signal(near, "SIGCONT", "patroni")
    await untilCommit((region) => region !== primary)
    await healNetwork()
    await cluster.machineOf(hostOf(primary)).powerOn()
  },

  // This is the worst that a watcher can do if it freezes between its verdict and its transaction.
  "the key of a working primary is released": async (primary, near) => {
    await signal(primary, "SIGSTOP", "patroni")
    await sleep(1_000)
    assert.equal(await onNode(near, "print(release_leader_key(keys, 0))"), "True")
    await untilReplacedEarly(primary)
    await signal(primary, "SIGCONT", "patroni")
  },

  "a watcher that wakes late releases nothing if Patroni has run since": async (_, near) => {
    assert.equal(await onNode(near, "time.sleep(5); print(release_leader_key(keys, 0))"), "False")
  },

  // Before version 5, Patroni leaves the watchdog of that standby armed.
  "the script that fences freezes": async (primary, near, far) => {
    const elected = untilLogged("may still run")
    await signal(primary, "SIGSTOP", "postgres", "patroni")
    await elected
    const failed = untilLogged("the pre-promote script failed")
    for (const region of [near, far]) await signalMatching(region, "SIGSTOP", /^[^\0]*python3\0[^\0]*pre_promote\.py/)
    await signal(primary, "SIGCONT", "postgres")
    await failed
    const expiry = sleep(WATCHDOG_MS)
    await untilCommit((region) => region !== primary)
    await signal(primary, "SIGCONT", "patroni")
    await expiry
  }
}

await createNetwork({ hasDistances: true })
const cluster = new PatroniCluster(
  REGIONS.map((region) => hostOf(region)),
  process.argv[2]!
)
await cluster.start(ROUTER_ADDRESS)
await sql(urlOf("home"), "CREATE TABLE commits (id int)")
const commits: Commit[] = []
let lastId = 0
for (const region of REGIONS) void keepWriting(region)

const selected = Object.entries(TRAPS).filter(([name]) => name.match(process.env["MERIDIAN_TEST_TRAPS"] ?? ""))
assert(selected.length > 0, "MERIDIAN_TEST_TRAPS matches no trap")
let primary = await untilQuorum()
for (const [name, trap] of selected) {
  await onNode(primary, "keys.change([], [delete(RELEASE)])")
  await until("etcd's leader is in another region", async () => {
    return (await onNode(primary, IS_ETCD_LEADER)) === "False"
  })
  await untilCommit((region) => region === primary)
  const [near, far] = REGIONS.filter((region) => region !== primary) as [Region, Region]
  const first = commits.length - 1
  say(`${name}: the primary is in ${primary}`)
  await trap(primary, near, far)
  primary = await untilQuorum()
  await untilCommit((region) => region === primary)
  say(`${name}: the longest pause was ${(await checkCommits(first)) / 1000} s`)
}
process.exit(0)

function urlOf(region: Region): string {
  return cluster.urlOf(hostOf(region))
}

/**
 * Lets `near` win the election after a release, and wait in the script that fences. The Patroni of `far` still votes, but
 * sees no change of the leader key until its etcd member continues, and so keeps it pointed at the old primary.
 */
async function electWithoutFollower(old: Region, near: Region, far: Region): Promise<void> {
  await signal(far, "SIGSTOP", "etcd")
  await until("etcd's leader is at the other standby", async () => (await onNode(near, IS_ETCD_LEADER)) === "True")
  const elected = untilLogged("may still run")
  await signal(old, "SIGSTOP", "postgres", "patroni")
  // The watcher beside the frozen etcd member gives no verdict.
  await sleep(1_000)
  assert.equal(await onNode(near, "print(release_leader_key(keys, 0))"), "True")
  await elected
}

/** A commit has no deadline, because an acknowledgment counts however late it arrives. */
async function keepWriting(region: Region): Promise<never> {
  for (; ; await sleep(50)) {
    const client = new pg.Client({ connectionString: urlOf(region), connectionTimeoutMillis: 1_000 })
    client.on("error", () => undefined)
    try {
      for (await client.connect(); ; await sleep(50)) {
        if ((await client.query("SELECT WHERE pg_is_in_recovery()")).rowCount === 1) continue
        const [id, startedAtMs] = [++lastId, Date.now()]
        await client.query(`INSERT INTO commits VALUES (${id})`)
        commits.push({ id, region, startedAtMs, acknowledgedAtMs: Date.now() })
      }
    } catch {
      client.connection.stream.destroy()
    }
  }
}

/** Returns the longest pause since the commit with this index. */
async function checkCommits(first: number): Promise<number> {
  const all = commits.toSorted((one, other) => one.startedAtMs - other.startedAtMs)
  const present = new Set((await sql(urlOf(primary), "SELECT id FROM commits")).map(({ id }) => id))
  assert.deepEqual(
    all.filter(({ id }) => !present.has(id)),
    [],
    "acknowledged rows are lost"
  )
  const pairs = all.slice(first + 1).map((commit, index) => [all[first + index]!, commit] as const)
  for (const [before, after] of pairs.filter(([one, other]) => one.region !== other.region)) {
    const quietMs = after.acknowledgedAtMs - before.startedAtMs
    assert(quietMs >= QUIET_MS, `${after.region} has committed ${quietMs} ms after ${before.region}`)
  }
  return Math.max(...pairs.map(([before, after]) => after.acknowledgedAtMs - before.startedAtMs))
}

/** Waits for a commit that starts from now on. */
async function untilCommit(accepts: (region: Region) => boolean): Promise<Region> {
  const nowMs = Date.now()
  const find = () => commits.find(({ region, startedAtMs }) => startedAtMs > nowMs && accepts(region))
  return (await until("a server commits", find)).region
}

async function untilReplacedEarly(old: Region): Promise<Region> {
  const startMs = Date.now()
  const successor = await untilCommit((region) => region !== old)
  assert(Date.now() - startMs < EARLY_MS, `the failover took ${Date.now() - startMs} ms`)
  return successor
}

/** Waits until both standbys are in Patroni's quorum, and returns the primary. */
async function untilQuorum(): Promise<Region> {
  const printLeader = "keys and keys.texts.pop(RELEASE, None); print(keys and not keys.find_obstacle() and keys.leader)"
  return await until("both standbys are in the quorum", async () => {
    const leader = (await cluster.untilReplicating()) as Region
    return (await onNode(leader, printLeader)) === leader && leader
  })
}

function countLogged(text: string | RegExp): number {
  const logs = REGIONS.map((region) => readFileSync(cluster.machineOf(hostOf(region)).logFile, "utf8"))
  return logs.join().split(text).length - 1
}

async function untilLogged(text: string): Promise<void> {
  const before = countLogged(text)
  await until(`a node logs "${text}"`, () => countLogged(text) > before)
}

async function withoutRelease(during: () => Promise<void>): Promise<void> {
  const before = countLogged("released the leader key")
  await during()
  assert.equal(countLogged("released the leader key"), before, "a watcher has released the leader key")
}

/** Runs Python statements with the watcher's names, and with the current `keys`. Returns the last line of the output. */
async function onNode(region: Region, statements: string): Promise<string> {
  const program = `import sys; sys.path.insert(0, '/opt/meridian'); from early_failover import *; keys = read_keys(); ${statements}`
  const command = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "python3", "-c", program]
  return (await cluster.machineOf(hostOf(region)).run(command)).trim().split("\n").at(-1)!
}

/** Drops packets in one direction. The writers still reach every server. */
async function dropPackets(from: readonly Region[], to: readonly Region[], condition = ""): Promise<void> {
  const addresses = (regions: readonly Region[]): string => regions.map((region) => hostOf(region).address).join()
  const rule = `ip saddr { ${addresses(from)} } ip daddr { ${addresses(to)} } ${condition} drop`
  await run("nft", [`table ip outage { chain on_forward { type filter hook forward priority 0; ${rule}; }; }`], OPTIONS)
}

async function signal(region: Region, name: NodeJS.Signals, ...programs: Array<keyof typeof PROGRAMS>): Promise<void> {
  if (programs.includes("patroni")) cluster.machineOf(hostOf(region)).isPatroniFrozen = name === "SIGSTOP"
  for (const program of programs)
    assert((await signalMatching(region, name, PROGRAMS[program])) > 0, `${program} does not run in ${region}`)
}

/** Returns the number of processes whose command line matches. */
async function signalMatching(region: Region, name: NodeJS.Signals, pattern: RegExp): Promise<number> {
  const pids = (await run("ip", ["netns", "pids", region], OPTIONS)).stdout.toString().match(/\d+/g) ?? []
  return pids.filter((pid) => {
    try {
      return pattern.test(readFileSync(`/proc/${pid}/cmdline`, "utf8")) && process.kill(Number(pid), name)
    } catch {
      // The process has exited since it was listed.
      return false
    }
  }).length
}
