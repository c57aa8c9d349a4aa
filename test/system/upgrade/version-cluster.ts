/**
 * A cluster of three regions in which each agent runs either the last release or the current one, and can be
 * restarted as the other. The database is PostgreSQL if a server is installed, and otherwise a SQLite file.
 *
 * Invariant: agents exit when they are asked to, and never by themselves. `requireRunning` checks that.
 */
import { strict as assert } from "node:assert"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { delay, type Running, stop } from "../../peers/child-process.ts"
import { postgresMissing } from "../../peers/postgres/postgres.ts"
import { FORMAT_7_COMMIT, releasedMeridian } from "../../peers/released-meridian.ts"
import { type Agent, agentAt, allReady, describeAgent } from "../cluster-agent.ts"
import { startDatabase } from "../database/database-cluster.ts"
import { build, bundle, type ClientCluster, createTopic, freePorts } from "../harness.ts"
import { type Context } from "../system-test.ts"
import { NO_AUTOMATIC_GUESTS, startAgentProcess } from "../../support/agent-process.ts"

export type Version = "released" | "present"

export interface VersionedAgent extends Agent {
  readonly version: () => Version
  readonly port: number
  readonly peerPort: number
  readonly httpPort: number
  /** The path of this agent's own topology file. */
  readonly config: string
  /** Rewrites that file with a different `security` section, while the agent runs. */
  readonly edit: (security: object) => void
  /** Stops the agent with SIGTERM or SIGKILL, restarts it, and waits until it is ready. */
  readonly restart: (how: Restart) => Promise<void>
}

export interface Restart {
  readonly version: Version
  readonly end: "stopped" | "killed"
  /** Settings that apply only to this start. */
  readonly settings?: Settings
  readonly security?: object
  /** Omits the operator's statement that the database needs no standby. */
  readonly requiresStandby?: boolean
}

export interface VersionClusterOptions {
  /** The settings of every start of an agent. */
  readonly settings?: Settings
}

export interface VersionCluster extends ClientCluster {
  /** The agent of each region. */
  readonly agents: readonly VersionedAgent[]
  /** Starts one more agent, which is expected to exit by itself. Returns its exit code and its log. */
  readonly tryAgent: (
    name: string,
    version: Version,
    parts?: Partial<Restart>
  ) => Promise<{ readonly code: unknown; readonly log: string }>
  readonly isOnPostgres: boolean
  readonly requireRunning: () => void
  /** Returns the logs of all agents. Each line starts with its agent's name. */
  readonly log: () => string
}

type Settings = Readonly<Record<string, number>>

const host = "127.0.0.1"
const regions = ["us-east-1", "us-west-2", "eu-west-1"] as const
const portStride = 100
const peerPortOffset = 50
const stopDeadlineMs = 15_000
const refusedDeadlineMs = 30_000

/** An agent's region, and its index among the agents of that region. */
interface Place {
  readonly region: number
  readonly index: number
}

export async function startVersionCluster(
  context: Context,
  version: Version,
  options: VersionClusterOptions = {}
): Promise<VersionCluster> {
  const launcher = await makeLauncher(context, options)
  const agents = regions.map((_, region) => startAgent(launcher, { region, index: 0 }, version))
  context.onFailure(async () => await Promise.all(agents.map(describeAgent)))
  await allReady(agents)
  const bootstrap = agents.map(({ port }) => `${host}:${port}`)
  const readLog = (name: string): string => readFileSync(launcher.logOf(name), "utf8")
  return {
    agents,
    bootstrap,
    bootstrapOfAll: bootstrap.join(","),
    createTopic: async (topic, partitions) => await createTopic(bootstrap.join(","), topic, partitions, 1),
    tryAgent: async (name, as, parts) => {
      const running = launcher.launch(name, { region: 0, index: 1 }, as, parts)
      const code = await Promise.race([running.exited, delay(refusedDeadlineMs)])
      return { code, log: readLog(name) }
    },
    isOnPostgres: postgresMissing() === undefined,
    requireRunning: () => agents.forEach((agent) => void agent.pid()),
    log: () =>
      agents
        .flatMap(({ name }) =>
          readLog(name)
            .split("\n")
            .map((line) => `${name} | ${line}`)
        )
        .join("\n")
  }
}

interface Launcher {
  readonly logOf: (name: string) => string
  readonly configOf: (name: string) => string
  readonly portsOf: (place: Place) => Pick<VersionedAgent, "port" | "peerPort" | "httpPort">
  readonly writeConfig: (name: string, parts: Partial<Restart>) => void
  readonly launch: (name: string, place: Place, version: Version, parts?: Partial<Restart>) => Running
}

async function makeLauncher(context: Context, { settings }: VersionClusterOptions): Promise<Launcher> {
  const dir = join(context.dir, "agents")
  for (const region of regions) mkdirSync(join(dir, region), { recursive: true })
  const metadata = postgresMissing() === undefined ? (await startDatabase(context)).url() : "sqlite:metadata.db"
  context.say(`metadata on ${metadata.startsWith("sqlite") ? "SQLite" : "PostgreSQL"}`)
  await build()
  const programs = { released: await releasedMeridian({}, FORMAT_7_COMMIT), present: bundle }
  const [firstPort, firstHttpPort] = [await freePorts(), await freePorts()]
  const logOf = (name: string): string => join(dir, `${name}.log`)
  const configOf = (name: string): string => join(dir, `${name}.json`)
  const portsOf: Launcher["portsOf"] = ({ region, index }) => {
    const offset = portStride * region + index
    return { port: firstPort + offset, peerPort: firstPort + offset + peerPortOffset, httpPort: firstHttpPort + offset }
  }
  const writeConfig: Launcher["writeConfig"] = (name, parts) => {
    const topology = topologyOf(metadata, { ...parts, settings: { ...settings, ...parts.settings } })
    writeFileSync(configOf(name), JSON.stringify(topology))
  }
  const launch: Launcher["launch"] = (name, place, version, parts = {}) => {
    writeConfig(name, parts)
    const { port, peerPort, httpPort } = portsOf(place)
    const own = { config: configOf(name), region: regions[place.region]!, name, host }
    // The database has no standby.
    const more = ["--setting", `metadata.standby.required=${parts.requiresStandby === true}`, ...NO_AUTOMATIC_GUESTS]
    const flags = { ...own, port, peerPort, httpPort, logFormat: "pretty", more } as const
    const running = startAgentProcess(programs[version], flags, { logFile: logOf(name) })
    context.onEnd(async () => await stop(running))
    return running
  }
  return { logOf, configOf, portsOf, writeConfig, launch }
}

function startAgent(launcher: Launcher, place: Place, version: Version): VersionedAgent {
  const name = `${regions[place.region]}-${place.index + 1}`
  const ports = launcher.portsOf(place)
  let now = { running: launcher.launch(name, place, version), version }
  const pid = (): number => {
    if (!now.running.isRunning()) throw new Error(`${name} has ended by itself, see ${launcher.logOf(name)}`)
    return now.running.pid
  }
  const agent = agentAt({ name, region: place.region, httpPort: ports.httpPort, pid })
  return {
    ...agent,
    ...ports,
    version: () => now.version,
    config: launcher.configOf(name),
    edit: (security) => launcher.writeConfig(name, { security }),
    restart: async ({ version: next, end, ...parts }) => {
      pid()
      now.running.kill(end === "stopped" ? "SIGTERM" : "SIGKILL")
      const code = await Promise.race([now.running.exited, delay(stopDeadlineMs)])
      assert.equal(code, end === "stopped" ? 0 : "SIGKILL", `${name} (${now.version}) ends when it is asked to`)
      now = { running: launcher.launch(name, place, next, parts), version: next }
      await allReady([agent])
    }
  }
}

/** Uses only fields and settings that the released version knows, because it rejects all others. */
const topologyOf = (metadata: string, { settings, security }: Partial<Restart>): object => ({
  cluster: "versions",
  regions: regions.map((name) => ({ name })),
  buckets: regions.map((name) => ({ name, region: name, url: `file:${name}?fsync=false` })),
  metadata: { url: metadata },
  security,
  settings: { "flush.interval.ms": 0, ...settings }
})
