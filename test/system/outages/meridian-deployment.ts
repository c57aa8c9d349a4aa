/**
 * Three regions, each with two agents, an S3 server, and a database node that Terraform has rendered. Nothing restarts
 * an agent that exits.
 */
import { strict as assert } from "node:assert"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { constants, getPriority } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { isDeepStrictEqual } from "node:util"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { run, type Running, start, setNiceness, stop } from "../../peers/child-process.ts"
import { ACCESS_KEY_ID, SECRET_ACCESS_KEY } from "../../peers/object-stores/s3-fake.ts"
import { startS3FakeServer } from "../../peers/object-stores/s3-fake-server.ts"
import { PatroniCluster, type PatroniSettings } from "../../peers/postgres/patroni.ts"
import { until } from "../../support/until.ts"
import { createTopic } from "../harness.ts"
import { type Deployment } from "./deployment.ts"
import { AGENT_NUMBERS, hostOf, type Region, REGIONS, ROUTER_ADDRESS } from "./network.ts"
import { startCommitProbe } from "./probes.ts"
import { msUntilNextRound } from "./workload.ts"
import { startAgentProcess } from "../../support/agent-process.ts"

export interface MeridianOptions {
  readonly patroni: PatroniSettings
  /** The bundle with which the agents start, and the bundle to which `upgrade` changes them. */
  readonly bundles: { readonly first: string; readonly present: string }
  readonly probeIntervalMs?: number
}

export interface MeridianDeployment extends Deployment {
  readonly database: PatroniCluster
  /** The address of each agent for the clients of its own region. */
  readonly agents: ReadonlyArray<{ readonly region: Region; readonly address: string }>
}

const PORTS = { kafka: 9092, guests: 9192, http: 8080, bucket: 9000 }
const DEADLINE_MS = 180_000
const HTTP_DEADLINE_MS = 10_000
const POLL_MS = 500
const READY_POLL_MS = 100
/** The pause between two agents, so that the pauses of their clients do not add up. */
const UPGRADE_PAUSE_MS = 5_000
/** This long after the start of a round, the groups have read its records. */
const ROUND_READ_MS = 700
const NORMAL_NICENESS = Math.max(0, getPriority())
/**
 * In a deployment, a starting agent does not share its CPU with three regions. Here, the CPU goes first to the agents for
 * which clients wait: the restarting agent in an upgrade, and the surviving agents while a region returns.
 */
const START_NICENESS = { upgrade: -10, returningRegion: Math.min(NORMAL_NICENESS + 5, constants.priority.PRIORITY_LOW) }

const guestPortOf = (region: Region): number => PORTS.guests + REGIONS.indexOf(region)

const TOPOLOGY = {
  cluster: "outages",
  regions: REGIONS.map((name) => ({ name })),
  buckets: REGIONS.map((region) => ({
    name: region,
    region,
    url: `s3://segments/cluster?endpoint=http://${hostOf(region).address}:${PORTS.bucket}&region=us-east-1`
  })),
  listeners: [
    { name: "clients", port: PORTS.kafka },
    ...REGIONS.map((region) => ({ name: `from-${region}`, port: guestPortOf(region), guests: region }))
  ],
  settings: { "format.upgrade.delay.ms": 5_000 }
}

function bootstrapOf(region: Region): string {
  const other = region === "west" ? "eu" : "west"
  return `${hostOf(region, 1).address}:${PORTS.kafka},${hostOf(other, 1).address}:${guestPortOf(region)}`
}

export async function startMeridian(
  dir: string,
  { patroni, bundles, probeIntervalMs }: MeridianOptions
): Promise<MeridianDeployment> {
  const database = new PatroniCluster(
    REGIONS.map((region) => hostOf(region)),
    dir
  )
  const agents = REGIONS.flatMap((region) =>
    AGENT_NUMBERS.map((number) => new Agent(dir, region, number, bundles.first))
  )
  const agentsOf = (region: Region): Agent[] => agents.filter((agent) => agent.region === region)
  const regionCommand = (verb: string): string[] => [
    bundles.present,
    "region",
    verb,
    "home",
    "--bootstrap-server",
    bootstrapOf("eu")
  ]

  await Promise.all([database.start(ROUTER_ADDRESS, patroni), ...REGIONS.map((region) => startBucket(dir, region))])
  const endpoints = REGIONS.map((region) => ({ region, url: database.urlOf(hostOf(region)) }))
  writeFileSync(join(dir, "topology.yaml"), JSON.stringify({ ...TOPOLOGY, metadata: { endpoints } }))
  await Promise.all(agents.map((agent) => agent.start()))
  if (patroni === "fastest") await agents[0]!.untilWritesWouldContinue()
  return {
    database,
    agents: agents.map(({ region, number }) => ({
      region,
      address: `${hostOf(region, number).address}:${PORTS.kafka}`
    })),
    bootstrapOf,
    createTopic: (topic, partitions) => createTopic(bootstrapOf("home"), topic, partitions, 1),
    probeTimesMs: await startCommitProbe(
      endpoints.map(({ url }) => url),
      probeIntervalMs
    ),
    untilHealthy: async () => {
      await database.untilReplicating()
      for (const agent of agents) await agent.untilHealthy()
    },
    untilSequencerIsAtPrimary: async () => {
      await until("the sequencer runs in the primary's region", DEADLINE_MS, async () => {
        return (await database.untilReplicating()) === (await agents[0]!.readStatus())?.sequencer.region
      })
    },
    isLedFromHome: async () => (await database.untilReplicating()) === "home",
    switchOverToHome: () => database.switchOver("home"),
    restartRegion: async (region) => {
      await Promise.all([
        database.machineOf(hostOf(region)).powerOn(),
        startBucket(dir, region),
        ...agentsOf(region).map((agent) => agent.start(START_NICENESS.returningRegion))
      ])
    },
    destroyDatabaseMachine: async () => {
      await database.machineOf(hostOf("home")).powerOff()
      return () => database.launch(hostOf("home"))
    },
    signalHomeAgents: (signal) => agentsOf("home").forEach((agent) => agent.process.kill(signal)),
    scaleIn: async () => {
      const { sequencer } = await agents[0]!.untilHealthy()
      const agent = agents.find(({ name }) => name === sequencer.agent)!
      await stop(agent.process)
      return () => agent.start()
    },
    drain: async () => {
      // The command waits for all connections to close, but some clients keep one to their bootstrap server.
      const command = start(process.execPath, regionCommand("drain"), { logFile: join(dir, "drain.log") })
      await until("home is drained", DEADLINE_MS, async () => (await agents[0]!.readStatus())?.regions[0]?.isDrained)
      return async () => {
        await stop(command)
        await run(process.execPath, regionCommand("restore"), { deadlineMs: DEADLINE_MS })
      }
    },
    upgrade: async () => {
      const countRaises = (): number =>
        agents.flatMap(({ logFile }) => readFileSync(logFile, "utf8").match(/log\.format_raised/g) ?? []).length
      const raisesBefore = countRaises()
      // In this order, every region runs both versions for a while.
      for (const agent of agents.toSorted((one, other) => one.number - other.number)) {
        // The consumers of librdkafka 2.4 to 2.7 in `west` wait for this restart. Their pause is measured from their last
        // read, so it would otherwise include up to a whole round in which there was nothing to read.
        if (agent === agentsOf("west")[0]) await sleep(msUntilNextRound() + ROUND_READ_MS)
        await stop(agent.process)
        agent.bundle = bundles.present
        await agent.start(START_NICENESS.upgrade)
        await sleep(UPGRADE_PAUSE_MS)
      }
      await until("the format level is raised", DEADLINE_MS, () => countRaises() > raisesBefore)
    }
  }
}

async function startBucket(dir: string, region: Region): Promise<void> {
  const folder = join(dir, `bucket-${region}`)
  mkdirSync(folder, { recursive: true })
  await startS3FakeServer({ folder, bucket: "segments", region: "us-east-1", host: hostOf(region), port: PORTS.bucket })
}

class Agent {
  readonly region: Region
  readonly number: number
  readonly name: string
  readonly logFile: string
  readonly #config: string
  readonly #address: string
  bundle: string
  process!: Running

  constructor(dir: string, region: Region, number: number, bundle: string) {
    this.region = region
    this.number = number
    this.name = `${region}-${number}`
    this.logFile = join(dir, `agent-${this.name}.log`)
    this.#config = join(dir, "topology.yaml")
    this.#address = hostOf(region, number).address
    this.bundle = bundle
  }

  /** Returns when the agent is ready. The niceness applies until then. */
  async start(niceness = NORMAL_NICENESS): Promise<void> {
    const { region, name, logFile } = this
    const flags = { config: this.#config, region, name, host: this.#address, logFormat: "pretty" } as const
    const env = { AWS_ACCESS_KEY_ID: ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY: SECRET_ACCESS_KEY }
    this.process = startAgentProcess(this.bundle, flags, { logFile, env, network: region })
    setNiceness(this.process.child, niceness)
    await until(`${name} is ready`, DEADLINE_MS, async () => (await this.#get("ready")) ?? (await sleep(READY_POLL_MS)))
    setNiceness(this.process.child, NORMAL_NICENESS)
  }

  async untilHealthy(): Promise<ClusterStatus> {
    let status: ClusterStatus | undefined
    const describe = (): string => `${this.name} reports a healthy cluster: ${JSON.stringify(status?.problems)}`
    return await until(describe, DEADLINE_MS, async () => {
      status = await this.readStatus()
      return status?.state === "healthy" ? status : await sleep(POLL_MS, undefined)
    })
  }

  async untilWritesWouldContinue(): Promise<void> {
    let writes: unknown
    const describe = (): string => `the forecast says that writes continue: ${JSON.stringify(writes)}`
    const expected = [5_000, 0, 0].map((pauseMs) => ({ goOn: true, why: null, pauseMs }))
    await until(describe, DEADLINE_MS, async () => {
      writes = (await this.readStatus())?.ifRegionLost.map((loss) => loss.writes)
      return isDeepStrictEqual(writes, expected) || (await sleep(POLL_MS, false))
    })
  }

  async readStatus(): Promise<ClusterStatus | undefined> {
    const text = await this.#get("status")
    return text === undefined ? undefined : (JSON.parse(text) as ClusterStatus)
  }

  /** Returns undefined if the request fails. */
  async #get(path: string): Promise<string | undefined> {
    assert(this.process.isRunning(), `${this.name} has exited: see ${this.logFile}`)
    return await fetch(`http://${this.#address}:${PORTS.http}/${path}`, {
      signal: AbortSignal.timeout(HTTP_DEADLINE_MS)
    })
      .then((response) => (response.ok ? response.text() : undefined))
      .catch(() => undefined)
  }
}
