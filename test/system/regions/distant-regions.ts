/**
 * Three regions with realistic network delays between them, for latency measurements. Each region is a network
 * namespace with an agent, a bucket and a database server, and its clients run at the same site. The database never
 * fails over here: outages/ tests that.
 *
 * This code must run in its own network namespace (test/peers/own-network.ts). When that ends, everything in it is
 * removed.
 */
import { strict as assert } from "node:assert"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { roundTripMs } from "#backends/emulation/wan.ts"
import { WAN } from "../../bench/wan.ts"
import { entering, type Host, type Running, stop } from "../../peers/child-process.ts"
import { type Command } from "../../peers/numbered-clients/numbered-clients.ts"
import { type S3FakeServer, startS3FakeServer } from "../../peers/object-stores/s3-fake-server.ts"
import { type PostgresServerProcess, sql, startPostgres } from "../../peers/postgres/postgres.ts"
import { makeWideAreaNetwork } from "../../peers/wide-area-network/wide-area-network.ts"
import { until } from "../../support/until.ts"
import { type Agent, agentAt, allReady } from "../cluster-agent.ts"
import { bundle, createTopic } from "../harness.ts"
import { startAgentProcess } from "../../support/agent-process.ts"

/** The first region has the database's primary. */
export const DISTANT_REGIONS = ["home", "west", "eu"] as const
export type RegionName = (typeof DISTANT_REGIONS)[number]

const ports = { kafka: 9092, guests: 9192, peer: 7092, http: 8080, bucket: 9000, database: 5432 }
const bucket = "segments"
const databaseName = "meridian"

export interface DistantRegions {
  readonly primaryUrl: string
  /** Runs a statement on the primary. */
  readonly query: (statement: string) => Promise<ReadonlyArray<Readonly<Record<string, unknown>>>>
  readonly agents: Readonly<Record<RegionName, Agent>>
  readonly bootstrap: Readonly<Record<RegionName, string>>
  readonly guestAddress: (guest: { readonly at: RegionName; readonly of: RegionName }) => string
  /** Waits until the agents have measured the distances, whose order differs from the topology's order. */
  readonly distancesMeasured: () => Promise<void>
  /** Wraps a command so that it runs in the network namespace of the region's clients. */
  readonly atClientsOf: (region: RegionName, command: Command) => Command
  readonly createTopic: (topic: string, partitions: number, configs?: Readonly<Record<string, string>>) => Promise<void>
  /** Kills the region's agent, bucket and database server without warning. */
  readonly kill: (region: RegionName) => Promise<void>
  readonly bringBack: (region: RegionName) => Promise<void>
  /** Stops all processes and removes the network, so that another set of regions can be started. */
  readonly stop: () => Promise<void>
}

const clientsOf = (region: RegionName): string => `${region}-clients`

export async function startDistantRegions(options: {
  readonly dir: string
  /** A directory for the databases. Every user must be able to enter it. */
  readonly openDir: string
  readonly settings?: Readonly<Record<string, number | boolean>>
  /** The time that the buckets need for a PUT. The default is 0. */
  readonly putMs?: number
}): Promise<DistantRegions> {
  const { dir, openDir, settings = {}, putMs = 0 } = options
  const network = await makeWideAreaNetwork({
    places: DISTANT_REGIONS.flatMap((site) => [site, clientsOf(site)].map((name) => ({ name, site }))),
    roundTripMs: (site, other) => roundTripMs(WAN, site, other),
    logFile: join(dir, "router.log")
  })
  const hostOf = (region: RegionName): Host => ({ address: network.addressOf(region), network: region })
  const database = await startDatabase(hostOf, openDir)
  const buckets = new Map<RegionName, S3FakeServer>()
  const startBucket = async (region: RegionName): Promise<void> => {
    const folder = join(dir, `bucket-${region}`)
    mkdirSync(folder, { recursive: true })
    const place = { host: hostOf(region), port: ports.bucket }
    buckets.set(region, await startS3FakeServer({ folder, bucket, region: "us-east-1", putMs, ...place }))
  }
  await Promise.all(DISTANT_REGIONS.map(startBucket))

  const config = join(dir, "topology.yaml")
  const endpointOf = (region: RegionName): string => buckets.get(region)?.endpoint ?? ""
  writeFileSync(config, JSON.stringify(topologyOf({ database, endpointOf, settings }), undefined, 2))
  const running = new Map<RegionName, Running>()
  const startAgent = (region: RegionName): void =>
    void running.set(region, startAgentAt({ dir, config, region, host: hostOf(region), store: buckets.get(region)! }))
  for (const region of DISTANT_REGIONS) startAgent(region)
  const pidOf = (region: RegionName): number => {
    const agent = running.get(region)
    assert(agent?.isRunning(), `the agent of ${region} has ended, see ${logOf(dir, region)}`)
    return agent.pid
  }
  const agents = recordOf((region) =>
    agentAt({
      name: `${region}-1`,
      region: DISTANT_REGIONS.indexOf(region),
      address: network.addressOf(region),
      httpPort: ports.http,
      pid: () => pidOf(region)
    })
  )
  await allReady(Object.values(agents))
  const bootstrap = recordOf((region) => `${network.addressOf(region)}:${ports.kafka}`)
  const guestAddress: DistantRegions["guestAddress"] = ({ at, of }) =>
    `${network.addressOf(at)}:${ports.guests + DISTANT_REGIONS.indexOf(of)}`
  return {
    primaryUrl: database.home.url(databaseName),
    query: (statement) => sql(database.home.url(databaseName), statement),
    agents,
    bootstrap,
    guestAddress,
    distancesMeasured: async () =>
      await until("home knows its nearest region", 60_000, () =>
        readFileSync(logOf(dir, "home"), "utf8").includes("region.distances_changed")
      ),
    atClientsOf: (region, { program, args, env = {} }) => {
      const [first = "", ...rest] = entering(clientsOf(region), program, args)
      return { program: first, args: rest, env }
    },
    createTopic: async (topic, partitions, configs) =>
      await createTopic(Object.values(bootstrap).join(","), topic, partitions, 1, configs),
    kill: async (region) => {
      for (const each of [running.get(region), buckets.get(region)?.running]) each?.kill("SIGKILL")
      database[region].signalAll("SIGKILL")
      await database[region].kill("SIGKILL")
    },
    bringBack: async (region) => {
      await database[region].startAgain()
      await startBucket(region)
      startAgent(region)
    },
    stop: async () => {
      await Promise.all([...running.values()].map(stop))
      await Promise.all([...buckets.values()].map(async (store) => await store.stop()))
      await Promise.all(Object.values(database).map((server) => server.stop()))
      await network.stop()
    }
  }
}

type Database = Readonly<Record<RegionName, PostgresServerProcess>>

/** The primary is in `home`, and each commit waits for one of the two standbys. */
async function startDatabase(hostOf: (region: RegionName) => Host, parent: string): Promise<Database> {
  const settings = { synchronous_standby_names: "ANY 1 (*)", wal_keep_size: "1GB" }
  const optionsOf = (region: RegionName) => ({
    logFile: join(parent, `${region}.log`),
    host: hostOf(region),
    port: ports.database,
    settings,
    parent
  })
  const home = await startPostgres(optionsOf("home"))
  const startStandby = (region: RegionName) => startPostgres({ ...optionsOf(region), primary: home, name: region })
  const [west, eu] = await Promise.all([startStandby("west"), startStandby("eu")])
  await sql(home.url(), `CREATE DATABASE ${databaseName}`)
  return { home, west, eu }
}

const recordOf = <A>(value: (region: RegionName) => A): Readonly<Record<RegionName, A>> => ({
  home: value("home"),
  west: value("west"),
  eu: value("eu")
})

const logOf = (dir: string, region: RegionName): string => join(dir, `agent-${region}.log`)

function startAgentAt(options: {
  readonly dir: string
  readonly config: string
  readonly region: RegionName
  readonly host: Host
  readonly store: S3FakeServer
}): Running {
  const { dir, config, region, host, store } = options
  const place = { config, region, name: `${region}-1`, host: host.address }
  const flags = { ...place, peerPort: ports.peer, httpPort: ports.http, logFormat: "pretty" } as const
  const env = { AWS_ACCESS_KEY_ID: store.accessKeyId, AWS_SECRET_ACCESS_KEY: store.secretAccessKey }
  return startAgentProcess(bundle, flags, { logFile: logOf(dir, region), env, network: host.network })
}

function topologyOf(options: {
  readonly database: Database
  readonly endpointOf: (region: RegionName) => string
  readonly settings: Readonly<Record<string, number | boolean>>
}): object {
  const { database, endpointOf, settings } = options
  return {
    cluster: "distant",
    // This order deliberately differs from that of the distances from home.
    regions: ["home", "eu", "west"].map((name) => ({ name })),
    buckets: DISTANT_REGIONS.map((region) => {
      return { name: region, region, url: `s3://${bucket}/cluster?endpoint=${endpointOf(region)}&region=us-east-1` }
    }),
    metadata: { endpoints: DISTANT_REGIONS.map((region) => ({ region, url: database[region].url(databaseName) })) },
    listeners: [
      { name: "clients", port: ports.kafka },
      ...DISTANT_REGIONS.map((region, index) => {
        return { name: `from-${region}`, port: ports.guests + index, guests: region }
      })
    ],
    settings
  }
}
