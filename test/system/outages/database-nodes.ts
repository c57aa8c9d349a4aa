/**
 * Takes the database nodes that Terraform renders through their life, without agents. outages.ts runs this program in a
 * network of its own, with a folder as its argument.
 */
import { strict as assert } from "node:assert"
import { readFileSync } from "node:fs"
import { get } from "node:https"
import { type Host } from "../../peers/child-process.ts"
import { PatroniCluster, PINNED_PATRONI } from "../../peers/postgres/patroni.ts"
import { sql } from "../../peers/postgres/postgres.ts"
import { until } from "../../support/until.ts"
import {
  CLIENTS,
  createNetwork,
  filterPackets,
  healNetwork,
  hostOf,
  REGIONS,
  resetConnectionsBetweenRegions,
  ROUTER_ADDRESS
} from "./network.ts"

const [home, west, eu] = REGIONS.map((region) => hostOf(region)) as [Host, Host, Host]
const fourth = hostOf(CLIENTS)
const say = console.log
const POSTGRES_PORT = 5432

await createNetwork()
const cluster = new PatroniCluster([home, west, eu], process.argv[2]!)
await startWithoutStandbys()
await checkNewCluster()
await checkFailoverSetting()
await checkAuthentication()
await checkStrictCommits()
await replaceEachMachine()
await moveNode()
await loseAllDisks()
process.exit(0)

async function startWithoutStandbys(): Promise<void> {
  await resetConnectionsBetweenRegions(POSTGRES_PORT)
  const started = cluster.start(ROUTER_ADDRESS)
  // There is no URL until Terraform has rendered the nodes.
  const connect = async () => await sql(cluster.urlOf(home), "SELECT")
  await until("the founder has created the database", () => connect().catch(() => false))
  await until("Patroni manages the primary", () =>
    readFileSync(cluster.machineOf(home).logFile, "utf8").includes("the leader with the lock")
  )
  await checkCommitWaits(cluster.urlOf(home), "CREATE TABLE first_commit ()")
  await started
  say("a new database commits nothing before its first standby streams")
}

async function checkNewCluster(): Promise<void> {
  assert.equal(await cluster.untilReplicating(), home.network, "the founder is the first primary")
  await sql(cluster.urlOf(home), "CREATE TABLE events (name text)")
  await untilHealthy(west)
  await until("commits wait for either standby", async () => {
    const [row] = await sql(cluster.urlOf(home), "SHOW synchronous_standby_names")
    return row!["synchronous_standby_names"] === "ANY 1 (eu,west)"
  })
  assert.equal(cluster.machineOf(home).watchdog!.timeoutMs, 15_000, "the primary has armed its watchdog")
  const { status, journal } = await cluster.report(home)
  assert(status["disk_percent"]! > 0 && journal !== undefined, "a node reports its disk and its journal")
  const parameters = { "meridian.patroni_version": null }
  await cluster.changeSettings({ maximum_lag_on_failover: null, check_timeline: null, postgresql: { parameters } })
  await until("a node adds the settings that an older cluster lacks", async () => {
    await cluster.report(west)
    const settings = await cluster.changeSettings({ ttl: 20 })
    return settings["maximum_lag_on_failover"] === 2 ** 40 && settings["check_timeline"] === true
  })
  await until("a node records the version of Patroni", async () => {
    const [row] = await sql(cluster.urlOf(home), "SELECT current_setting('meridian.patroni_version', true) AS version")
    return PINNED_PATRONI.includes(`patroni==${String(row!["version"])} `)
  })
  say("three empty machines have formed a cluster")
}

/** Agents read this setting for their forecast. */
async function checkFailoverSetting(): Promise<void> {
  const readServer = async (host: Host) => {
    const columns = "current_setting('meridian.failover_seconds', true) AS seconds, pg_postmaster_start_time() AS start"
    return (await sql(cluster.urlOf(host), `SELECT ${columns}`))[0]!
  }
  const readServers = () => Promise.all([home, west, eu].map(readServer))
  const before = await readServers()
  const untilSeconds = (expected: string) =>
    until(`meridian.failover_seconds is "${expected}" on every server`, async () => {
      await cluster.report(west)
      return (await readServers()).every(({ seconds }) => (seconds ?? "") === expected)
    })
  await untilSeconds("5")
  await cluster.changeSettings({ pause: true })
  await untilSeconds("")
  await cluster.changeSettings({ pause: null, ttl: 25, failsafe_mode: true })
  await untilSeconds("25")
  await cluster.changeSettings({ ttl: 20, failsafe_mode: null })
  await untilSeconds("5")
  assert.deepEqual(await readServers(), before, "no server has restarted")
  say("the failover setting is Patroni's lease without early failover, and is absent while Patroni is paused")
}

async function checkAuthentication(): Promise<void> {
  const url = cluster.urlOf(home)
  await assert.rejects(sql(url.replace(/\?.*/, "?sslmode=disable")), /no encryption/)
  await assert.rejects(sql(url.replace(/:\w+@/, ":wrong@")), /password authentication failed/)
  await assert.rejects(sql(url.replace("//meridian", "//postgres")), /requires a valid client certificate/)
  const ca = readFileSync(new URL(url).searchParams.get("sslrootcert")!)
  for (const port of [2379, 2380, 8008]) {
    const response = new Promise((resolve, reject) =>
      get({ host: home.address, port, ca }, resolve).on("error", reject)
    )
    await assert.rejects(response, /alert|ECONNRESET|EPIPE|hang up/, `port ${port} requires a certificate`)
  }
  say("PostgreSQL, etcd and Patroni refuse a client without credentials")
}

/** etcd stays available, so Patroni keeps the primary and could let it commit alone. */
async function checkStrictCommits(): Promise<void> {
  const url = cluster.urlOf(home)
  const countWarnings = (): number =>
    readFileSync(cluster.machineOf(home).logFile, "utf8").split("No active replication connections").length
  const warningsBefore = countWarnings()
  await resetConnectionsBetweenRegions(POSTGRES_PORT)
  // The primary notices the loss of its standbys when it sends WAL.
  await sql(url, "SET synchronous_commit = local", "CREATE TABLE strict_commits ()")
  await until("Patroni has noticed that no standby is left", () => countWarnings() > warningsBefore)
  await checkCommitWaits(url, "INSERT INTO strict_commits DEFAULT VALUES")
  say("without a standby, a commit waits")
}

/** Heals the network once the commit is seen to wait. */
async function checkCommitWaits(url: string, statement: string): Promise<void> {
  let isAcknowledged = false
  const commit = sql(url, statement).then(() => (isAcknowledged = true))
  await until("the commit waits for a standby", async () => {
    assert(!isAcknowledged, "the primary has acknowledged a commit that no standby has")
    return (await sql(url, "SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'")).length > 0
  })
  await healNetwork()
  await commit
}

async function replaceEachMachine(): Promise<void> {
  for (const [index, host] of [home, west, eu].entries()) {
    await insert(`before ${host.network}`, [home, west, eu])
    await cluster.launch(host)
    await untilHealthy(host)
    assert.equal(await countEvents(host), index + 1, `${host.network} has copied every commit`)
    say(`a machine with an empty disk has rejoined in ${host.network}`)
  }
}

/** The region of the primary is lost for good, so its node can hand nothing over. */
async function moveNode(): Promise<void> {
  await cluster.switchOver(eu.network)
  await insert("before the loss", [eu])
  await filterPackets([eu], "drop", "drop")
  await cluster.machineOf(eu).powerOff()
  await until("a node reports the loss", async () => (await cluster.report(home)).status["healthy_nodes"] === 2)
  await cluster.apply([home, west, fourth])
  await cluster.launch(fourth)
  await untilHealthy(fourth)
  await untilHealthy(home)
  // If the old etcd member were still listed, two of four members would not be a majority.
  await cluster.launch(west)
  await untilHealthy(west)
  assert.equal(await countEvents(fourth), REGIONS.length + 1)
  say("the primary's region was lost, and its node has moved to another region with every commit")
}

async function loseAllDisks(): Promise<void> {
  const founder = cluster.machineOf(home)
  const untilFounderHasWaited = async (): Promise<void> => {
    const countRounds = (): number => readFileSync(founder.logFile, "utf8").split("waiting for a majority").length
    const roundsBefore = countRounds()
    await until("the founder keeps waiting", () => {
      assert.equal(founder.read("/var/lib/meridian/postgres/PG_VERSION"), undefined, "the founder has no database")
      return countRounds() >= roundsBefore + 4
    })
  }
  for (const host of [home, west, fourth]) await cluster.machineOf(host).powerOff()
  for (const host of [west, home]) await cluster.launch(host)
  await untilFounderHasWaited()
  await cluster.machineOf(fourth).powerOn()
  await untilFounderHasWaited()
  say("two empty machines create no database, whether the third is down or up")

  await cluster.launch(fourth)
  await untilHealthy(home)
  await assert.rejects(countEvents(home), /"events" does not exist/)
  say("three empty machines create a new database, into which `metadata rebuild` can write")
}

/** This is what replace-machines.sh waits for. */
async function untilHealthy(host: Host): Promise<void> {
  await until(`${host.network} reports three healthy nodes`, async () => {
    // A new machine has no services at first.
    if (cluster.machineOf(host).read("/etc/systemd/enabled") === undefined) return false
    return (await cluster.report(host)).status["healthy_nodes"] === 3
  })
}

async function insert(name: string, hosts: readonly Host[]): Promise<void> {
  const primary = await cluster.untilReplicating()
  await sql(cluster.urlOf(hosts.find(({ network }) => network === primary)!), `INSERT INTO events VALUES ('${name}')`)
}

async function countEvents(host: Host): Promise<number> {
  return (await sql(cluster.urlOf(host), "SELECT FROM events")).length
}
