/**
 * The two sides of the group benchmarks, which get the same clients: Meridian agents in three regions, and a real
 * Apache Kafka that is as far from its clients as Meridian's coordinator is. The latencies come from wan.ts.
 */
import { type ChildProcess, fork } from "node:child_process"
import { once } from "node:events"
import { closeSync, mkdirSync, openSync } from "node:fs"
import { join } from "node:path"
import { kafkaMissing } from "../../peers/apache-kafka/installation.ts"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { freePorts } from "../../system/harness.ts"
import { GroupConnection, type Place } from "./group-member.ts"
import { type RegionAgentOptions, type RegionAgentReport } from "./region-agent.ts"
import { roundTripMs } from "#backends/emulation/wan.ts"
import { WAN } from "../wan.ts"

export interface Side {
  readonly name: "Meridian" | "Kafka"
  /** The endpoint for each region's clients. The coordinator is in the first region. */
  readonly places: ReadonlyArray<Place>
  readonly pids: ReadonlyArray<number>
  /** Returns the number of entries in the commit log so far, or NaN for Kafka. */
  readonly entries: () => Promise<number>
  readonly stop: () => Promise<void>
}

const regions = [0, 1, 2]
const names = ["home", "west", "eu"] as const
const reportDeadlineMs = 60_000

/** Starts Meridian and, if it is available, Kafka. Passes them to `use` in that order, and stops them afterwards. */
export async function withSides<A>(dir: string, use: (sides: ReadonlyArray<Side>) => Promise<A>): Promise<A> {
  const sides = [await startMeridian(join(dir, "meridian"))]
  try {
    const missing = await kafkaMissing()
    if (missing === undefined) sides.push(await startKafkaSide(join(dir, "kafka")))
    else console.log(`  without a real Kafka beside it: ${missing}`)
    for (const { places } of sides) {
      // Group coordination is set up lazily, on the first FindCoordinator request.
      const connection = await GroupConnection.open(places[0]!)
      await connection.findCoordinator("any")
      connection.close()
    }
    return await use(sides)
  } finally {
    await Promise.all(sides.map(({ stop }) => stop()))
  }
}

const oneWayMs = (from: number, to: number): number => roundTripMs(WAN, names[from]!, names[to]!) / 2

async function startKafkaSide(dir: string): Promise<Side> {
  const { bootstrap, pids, stop } = await startKafka({ dir, port: await freePorts(), compiled: "fast" })
  const places = regions.map((region) => ({ address: bootstrap[0]!, oneWayMs: oneWayMs(region, 0) }))
  return { name: "Kafka", places, pids, entries: () => Promise.resolve(Number.NaN), stop }
}

/** Starts one agent in each region. The first becomes the sequencer, and therefore the coordinator. */
async function startMeridian(dir: string): Promise<Side> {
  mkdirSync(dir, { recursive: true })
  const base = await freePorts()
  const agents: Array<AgentProcess> = []
  const stop = async (): Promise<void> => void (await Promise.all(agents.map((agent) => agent.stop())))
  try {
    for (const region of regions) {
      const agent = new AgentProcess(join(dir, `${names[region]}.log`), {
        region,
        file: join(dir, "metadata.db"),
        peerPorts: regions.map((other) => base + other),
        oneWayMs: regions.map((other) => oneWayMs(region, other)),
        standbyMs: WAN.standbyMs
      })
      agents.push(agent)
      await agent.reported()
    }
  } catch (error) {
    await stop()
    throw error
  }
  return {
    name: "Meridian",
    places: agents.map(({ port }) => ({ address: `127.0.0.1:${port}`, oneWayMs: 0 })),
    pids: agents.map(({ pid }) => pid),
    entries: () => agents[0]!.entries(),
    stop
  }
}

class AgentProcess {
  port = 0
  private readonly logFile: string
  private readonly process: ChildProcess
  private readonly ended: Promise<unknown>

  constructor(logFile: string, options: RegionAgentOptions) {
    this.logFile = logFile
    const log = openSync(logFile, "a")
    this.process = fork(join(import.meta.dirname, "region-agent.ts"), [JSON.stringify(options)], {
      stdio: ["ignore", log, log, "ipc"],
      // Like Kafka, each agent gets its own process session, because Linux divides a busy CPU between sessions.
      detached: true,
      execArgv: ["--disable-warning=ExperimentalWarning"]
    })
    closeSync(log)
    this.ended = once(this.process, "exit")
  }

  get pid(): number {
    return this.process.pid!
  }

  async reported(): Promise<number> {
    const report = once(this.process, "message", { signal: AbortSignal.timeout(reportDeadlineMs) })
    const first = await Promise.race([report, this.ended.then(() => undefined)])
    if (first === undefined) throw new Error(`an agent has ended: see ${this.logFile}`)
    const { port, entries } = first[0] as RegionAgentReport
    this.port = port
    return entries
  }

  async entries(): Promise<number> {
    this.process.send("entries")
    return await this.reported()
  }

  async stop(): Promise<void> {
    this.process.kill("SIGKILL")
    await this.ended
  }
}
