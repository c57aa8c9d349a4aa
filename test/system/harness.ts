/**
 * Starts a three-region cluster on this machine: Meridian's playground, or a three-node Apache Kafka cluster that is
 * used to validate the tests themselves.
 *
 * The playground gets free ports and its own directory. It writes each agent's pid to `DIR/agents/NAME.pid`, and the
 * harness uses these files to kill a region.
 *
 * Invariant: `stop` terminates every started process by its pid, whatever the test has done to it.
 */
import { randomUUID } from "node:crypto"
import { existsSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { Admin } from "@platformatic/kafka"
import {
  endOutage,
  type OutageRequest,
  type OutageResponse,
  readOutageResponse,
  requestOutage
} from "../../bin/commands/playground/outage-files.ts"
import { PLAYGROUND_REGIONS, topologyText } from "../../bin/commands/playground/plan.ts"
import { startKafka, type KafkaCluster } from "../peers/apache-kafka/kafka.ts"
import { type Running, run, start, stop } from "../peers/child-process.ts"
import { claimRange, isFree, type PortRange } from "../support/free-ports.ts"
import { type LimitName } from "../support/limits.ts"
import { until } from "../support/until.ts"
import { type Agent, agentAt } from "./cluster-agent.ts"
import { type Against } from "./requirements.ts"
import { repository } from "../support/repository.ts"

export interface ClusterOptions {
  readonly agentsPerRegion?: number
  /** Whether the playground restarts a killed agent. */
  readonly restart?: "always" | "never"
  /** The bundle of another version, which runs instead of the working tree's. */
  readonly program?: string
  /** The working directory of the cluster's processes. */
  readonly cwd?: string
  /** Settings for the topology file. They add to or override the playground's own settings. */
  readonly settings?: Readonly<Record<string, string>>
  /** Further flags of the playground. */
  readonly flags?: readonly string[]
  /** Additional environment variables for the cluster's processes. */
  readonly env?: Readonly<Record<string, string>>
  /** Limits to change in every process, so that slow work takes seconds. The cluster then runs from the sources. */
  readonly limits?: Partial<Readonly<Record<LimitName, number>>>
  /** Returns the text of a topology file that replaces the playground's own. `portBase` is the first Kafka port. */
  readonly topology?: (portBase: number) => string
  /** The URL of a database server. The default is a SQLite file in the playground's directory. */
  readonly metadata?: string
  /** The file for the playground's output, by default in its directory. Set it if the test fills that disk. */
  readonly logFile?: string
}

/** The part of a cluster that clients need. */
export type ClientCluster = Pick<Cluster, "bootstrap" | "bootstrapOfAll" | "createTopic">

export interface Cluster {
  readonly dir: string
  /** A comma-separated list of addresses for each region, in region order. */
  readonly bootstrap: readonly string[]
  /** The addresses of all regions, as one comma-separated list. */
  readonly bootstrapOfAll: string
  readonly httpPort: number
  /** The list is empty for Apache Kafka. */
  readonly agents: readonly Agent[]
  /** The time from the start until the cluster prints "ready". */
  readonly readyMs: number
  readonly pidsOf: (region: number) => readonly number[]
  /** Kills all agents of a region at once, as a power failure would. */
  readonly killRegion: (region: number) => Promise<void>
  /** Kills or freezes the agents of a region and takes its bucket offline. Returns a function that restores the region. */
  readonly takeRegionDown: (region: number, how?: OutageRequest["how"]) => Promise<() => Promise<void>>
  /** Kills every process of the cluster at once. */
  readonly killEverything: () => Promise<void>
  /** Restarts the cluster after `killEverything`, with the same data and ports, and optionally another bundle. */
  readonly startAgain: (changes?: Pick<ClusterOptions, "program">) => Promise<void>
  readonly createTopic: (topic: string, partitions: number) => Promise<void>
  readonly stop: () => Promise<void>
}

const regions = PLAYGROUND_REGIONS.length
const buildDeadlineMs = 120_000
const readyDeadlineMs = 60_000
const deathDeadlineMs = 10_000
/** The Kafka ports of region r start at base + 100 * r, for example 9092, 9192 and 9292. */
const portStride = 100
/** An agent's peer port is its Kafka port plus this offset. */
const peerPortOffset = 50
const agentsPerRegionMax = 8

export async function startCluster(against: Against, dir: string, options: ClusterOptions = {}): Promise<Cluster> {
  return against === "meridian" ? await startPlayground(dir, options) : await startStandIn(dir, options)
}

/** The folder of a region's bucket. */
export function bucketDirectory(dir: string, region: number): string {
  return join(dir, "buckets", PLAYGROUND_REGIONS[region] ?? "")
}

/** Returns the flags of a playground's first agent, with which a test can start an agent while that one is down. */
export function firstAgentFlagsOf({ bootstrap, httpPort }: Cluster): string[] {
  const port = Number(bootstrap[0]!.split(":")[1])
  const flags = { region: PLAYGROUND_REGIONS[0], host: "127.0.0.1", port, "peer-port": port + peerPortOffset }
  return Object.entries({ ...flags, "http-port": httpPort, setting: "guest.listeners.auto.enable=false" }).map(
    ([name, value]) => `--${name}=${value}`
  )
}

interface Playground {
  readonly dir: string
  readonly port: number
  readonly httpPort: number
  readonly options: ClusterOptions
  running: Running
  readyMs: number
}

export async function startPlayground(dir: string, options: ClusterOptions = {}): Promise<Cluster> {
  mkdirSync(dir, { recursive: true })
  if (options.settings !== undefined) writeTopology(dir, options)
  const port = await freePorts()
  if (options.topology !== undefined) writeFileSync(join(dir, "topology.yaml"), options.topology(port))
  const httpPort = await freePorts()
  const playground: Playground = { dir, port, httpPort, options, ...(await launch({ dir, port, httpPort, options })) }
  const agents = options.agentsPerRegion ?? 1
  const bootstrap = Array.from({ length: regions }, (_, region) => {
    const first = port + portStride * region
    return Array.from({ length: agents }, (_, index) => `127.0.0.1:${first + index}`).join(",")
  })
  return {
    dir,
    bootstrap,
    bootstrapOfAll: bootstrap.join(","),
    httpPort,
    agents: PLAYGROUND_REGIONS.flatMap((place, region) =>
      Array.from({ length: agents }, (_, index) => {
        const name = `${place}-${index + 1}`
        return agentAt({
          name,
          region,
          httpPort: httpPort + portStride * region + index,
          pid: () => agentPid(dir, name)
        })
      })
    ),
    get readyMs() {
      return playground.readyMs
    },
    pidsOf: (region) => agentPids(dir, region),
    killRegion: async (region) => {
      const pids = agentPids(dir, region)
      if (pids.length === 0) throw new Error(`no agent of region ${region + 1} is alive to be killed`)
      await killPids(pids)
    },
    takeRegionDown: async (region, how = "kill") => await takeRegionDown(dir, region, how),
    killEverything: async () => {
      // The playground is killed first, or it would restart its agents.
      playground.running.kill("SIGKILL")
      await killPids(allAgentPids(dir))
      await playground.running.exited
    },
    startAgain: async (changes) => {
      Object.assign(playground, await launch({ ...playground, options: { ...options, ...changes } }))
    },
    createTopic: async (topic, partitions) => await createTopic(bootstrap.join(","), topic, partitions, 1),
    stop: async () => {
      await stop(playground.running)
      await killPids(allAgentPids(dir))
    }
  }
}

/** Uses the playground's own outages, as `meridian drill` does. */
async function takeRegionDown(dir: string, region: number, how: OutageRequest["how"]): Promise<() => Promise<void>> {
  const [id, name] = [randomUUID(), PLAYGROUND_REGIONS[region]!]
  const untilState = async (state: OutageResponse["state"]): Promise<void> => {
    await until(`the outage of ${name} has the state "${state}"`, readyDeadlineMs, () => {
      const response = readOutageResponse(dir)
      if (response?.id === id && response.state === "failed") throw new Error(response.text)
      return response?.id === id && response.state === state
    })
  }
  requestOutage(dir, { id, region: name, how, pid: process.pid, untilMs: Number.MAX_SAFE_INTEGER })
  await untilState("away")
  return async () => {
    endOutage(dir, id)
    await untilState("back")
  }
}

/** Writes the topology file before the playground starts. The playground creates all other files. */
function writeTopology(dir: string, { settings = {}, metadata, program }: Playground["options"]): void {
  // An older version rejects the settings that it does not know.
  const omitted = [...Object.keys(settings), ...(program === undefined ? [] : ["clock.warmup.enable"])]
  const isReplaced = (line: string): boolean => omitted.some((name) => line.startsWith(`  ${name}:`))
  const own = topologyText(metadata)
    .split("\n")
    .filter((line) => !isReplaced(line))
  const lines = Object.entries(settings).map(([name, value]) => `  ${name}: ${value}\n`)
  writeFileSync(join(dir, "topology.yaml"), own.join("\n") + lines.join(""))
}

async function launch(
  place: Pick<Playground, "dir" | "port" | "httpPort" | "options">
): Promise<Pick<Playground, "running" | "readyMs">> {
  const { options } = place
  const flags = ["--dir", place.dir, "--port-base", String(place.port), "--http-port-base", String(place.httpPort)]
  if (options.agentsPerRegion !== undefined) flags.push("--agents-per-region", String(options.agentsPerRegion))
  if (options.metadata !== undefined) flags.push("--metadata", options.metadata)
  if (options.restart === "never") flags.push("--no-restart")
  flags.push(...(options.flags ?? []))
  let heard = ""
  const settings = {
    env: {
      ...process.env,
      ...options.env,
      ...(options.limits && limitsEnv(options.limits, options.env?.["NODE_OPTIONS"]))
    },
    logFile: options.logFile ?? join(place.dir, "playground-output.log"),
    onStdout: (text: string) => {
      heard = (heard + text).slice(-10_000)
    }
  }
  const program = options.program ?? (options.limits === undefined ? bundle : sources)
  if (program === bundle) await build()
  const startedAtMs = performance.now()
  const cwd = options.cwd ?? process.cwd()
  const running = start(process.execPath, [program, "playground", ...flags], { ...settings, cwd })
  await until("the playground says that it is ready", readyDeadlineMs, () => {
    if (!running.isRunning()) throw new Error(`the playground ended:\n${tailOf(settings.logFile)}`)
    return /ready in [\d.]+ s/.test(heard)
  }).catch(async (error: unknown) => {
    await stop(running)
    throw new Error(`${String(error)}\n${tailOf(settings.logFile)}`, { cause: error })
  })
  return { running, readyMs: performance.now() - startedAtMs }
}

/** The entry point that runs from the sources. `limitsEnv` has no effect on the bundle. */
export const sources = join(repository, "bin", "meridian.ts")

export function limitsEnv(limits: NonNullable<ClusterOptions["limits"]>, nodeOptions = ""): Record<string, string> {
  const preload = new URL("changed-limits.ts", import.meta.url).href
  return {
    NODE_OPTIONS: `--import=${preload} ${nodeOptions}`.trim(),
    MERIDIAN_TEST_LIMITS: JSON.stringify(limits)
  }
}

/** The bundle, which runs without the launcher. */
export const bundle = join(repository, "dist", "meridian.mjs")

/** Any call of the launcher rebuilds a stale bundle. After one such call, tests can start the bundle directly. */
let built: Promise<unknown> | undefined
export async function build(): Promise<void> {
  built ??= run(process.execPath, [join(repository, "bin", "meridian.mjs"), "--version"], {
    deadlineMs: buildDeadlineMs
  })
  await built
}

/** Throws while the agent is not running. */
export function agentPid(dir: string, name: string): number {
  return Number.parseInt(readFileSync(join(dir, "agents", `${name}.pid`), "utf8"), 10)
}

/** Returns the pids of a region's live agents, from `agents/REGION-N.pid`. */
function agentPids(dir: string, region: number): number[] {
  const folder = join(dir, "agents")
  const own = `${PLAYGROUND_REGIONS[region]}-`
  return readdirSync(folder)
    .filter((name) => name.startsWith(own) && name.endsWith(".pid"))
    .map((name) => Number.parseInt(readFileSync(join(folder, name), "utf8"), 10))
    .filter(isAgent)
}

function allAgentPids(dir: string): number[] {
  return Array.from({ length: regions }, (_, region) => agentPids(dir, region)).flat()
}

/** Checks that the pid belongs to an agent. A pid file can outlive its process, and the pid can be reused. */
export function isAgent(pid: number): boolean {
  if (!Number.isSafeInteger(pid) || pid <= 1) return false
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "latin1").includes("\0agent\0")
  } catch {
    return false
  }
}

export async function killPids(pids: readonly number[]): Promise<void> {
  for (const pid of pids) {
    try {
      process.kill(pid, "SIGKILL")
    } catch {
      // The process has already exited.
    }
  }
  await until("killed agents are gone", deathDeadlineMs, () => pids.every((pid) => !isAgent(pid)))
}

async function startStandIn(dir: string, { settings = {} }: ClusterOptions): Promise<Cluster> {
  const port = await freePorts()
  const startedAtMs = performance.now()
  // Meridian's transaction settings have Kafka's names.
  const properties = Object.fromEntries(Object.entries(settings).filter(([name]) => name.startsWith("transaction.")))
  const options = { dir, port, nodes: regions, properties }
  let kafka: KafkaCluster = await startKafka(options)
  const readyMs = performance.now() - startedAtMs
  const gone = async (pids: readonly number[]): Promise<void> => {
    await until("killed nodes are gone", deathDeadlineMs, () => pids.every((pid) => !existsSync(`/proc/${pid}`)))
  }
  return {
    dir,
    bootstrap: kafka.bootstrap,
    bootstrapOfAll: kafka.bootstrap.join(","),
    httpPort: 0,
    agents: [],
    readyMs,
    pidsOf: (region) => kafka.pids.slice(region, region + 1),
    killRegion: async (region) => {
      kafka.kill(region, "SIGKILL")
      await gone(kafka.pids.slice(region, region + 1))
    },
    takeRegionDown: async (region, how) => {
      if (how === "freeze") throw new Error("only a region of the playground can be frozen")
      kafka.kill(region, "SIGKILL")
      return async () => await kafka.startAgain(region)
    },
    killEverything: async () => {
      for (let region = 0; region < regions; region++) kafka.kill(region, "SIGKILL")
      await gone(kafka.pids)
    },
    startAgain: async () => {
      kafka = await startKafka(options)
    },
    createTopic: async (topic, partitions) => await createTopic(kafka.bootstrap.join(","), topic, partitions, regions),
    stop: async () => await kafka.stop()
  }
}

export async function createTopic(
  bootstrap: string,
  topic: string,
  partitions: number,
  replicas: number,
  configs: Readonly<Record<string, string>> = {}
): Promise<void> {
  const admin = new Admin({ clientId: "system-test", bootstrapBrokers: bootstrap.split(","), timeout: 30_000 })
  try {
    const entries = Object.entries(configs).map(([name, value]) => ({ name, value }))
    await admin.createTopics({ topics: [topic], partitions, replicas, configs: entries })
  } finally {
    await admin.close()
  }
}

/** Returns a base port for which all ports of a playground are free now. They are below the ephemeral ports. */
export async function freePorts(): Promise<number> {
  for (let attempt = 0; attempt < 100; attempt++) {
    const base = await nextBase()
    const wanted = Array.from({ length: regions * agentsPerRegionMax }, (_, index) => {
      return base + portStride * Math.floor(index / agentsPerRegionMax) + (index % agentsPerRegionMax)
    })
    wanted.push(...wanted.map((port) => port + peerPortOffset))
    if ((await Promise.all(wanted.map(isFree))).every(Boolean)) return base
  }
  throw new Error("no free ports for a playground: is a test of an earlier run still there?")
}

/** No test needs this many port ranges. Beyond it the oldest is released, or the whole run would exhaust them. */
const rangesHeldMax = 8
const rangesHeld: PortRange[] = []

async function nextBase(): Promise<number> {
  const range = await claimRange()
  if (rangesHeld.push(range) > rangesHeldMax) rangesHeld.shift()!.release()
  return range.first
}

function tailOf(file: string): string {
  return existsSync(file) ? readFileSync(file, "utf8").split("\n").slice(-30).join("\n") : "(no output)"
}
