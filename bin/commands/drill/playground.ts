/**
 * Runs a drill against a playground: either one that is already running, or a temporary one that the drill starts.
 *
 * The playground takes the region down itself, and restores it when the drill ends for any reason.
 */
import { randomUUID } from "node:crypto"
import { existsSync, mkdtempSync, rmSync } from "node:fs"
import { join, resolve } from "node:path"
import { Effect, type Scope } from "effect"
import { isProduction } from "#core/model/agent-profile.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { type SecurityProtocol } from "#core/model/security-protocol.ts"
import { agentRegions } from "#regions/topology/agent-regions.ts"
import { openToRead } from "../metadata/metadata.ts"
import {
  requestOutage,
  endOutage,
  readOutageResponse,
  type OutageResponse,
  readActiveOutage
} from "../playground/outage-files.ts"
import { PORTS_PER_REGION, LOOPBACK } from "../playground/plan.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { readTopology } from "../../process/topology-file.ts"
import { drillLimits } from "./limits.ts"
import { type DrillPlan, type Target, type PlaygroundPorts } from "./plan.ts"
import { type ChildProcess } from "node:child_process"
import { tmpdir } from "node:os"
import { createInterface } from "node:readline"
import { spawnProgram } from "../playground/agent-process.ts"
import { type EventName } from "#core/telemetry/log-events.ts"
import { parseJson } from "#core/model/json.ts"
import { checkPort } from "../../process/port-check.ts"

/** The parts of a playground that do not fail with a region. */
const NOT_CUT = [
  "the metadata database, because all regions of a playground share one",
  "the network, because all agents run on one machine"
]

export const openPlayground = Effect.fnUntraced(function* (
  dir: string,
  plan: DrillPlan,
  how: "kill" | "freeze",
  protocol: SecurityProtocol = "PLAINTEXT"
): Effect.fn.Return<Target, CommandFailed, Scope.Scope> {
  const file = join(dir, "topology.yaml")
  if (!existsSync(file)) {
    return yield* invalid(`--dir ${dir} does not contain a playground: start one there, or omit --dir`)
  }
  const topology = yield* readTopology(file)
  const store = yield* openToRead(topology)
  const members = yield* Effect.mapError(store.agents, ({ cause }) => failed(causeText(cause)))
  const agents = members.filter(isProduction)
  if (agents.length === 0) return yield* invalid(`no playground is running in ${dir}: start it, or omit --dir`)
  const listener = topology.listeners.find((each) => each.protocol === protocol && each.guests === undefined)
  if (listener === undefined && (protocol !== "PLAINTEXT" || agents.some(({ port }) => port === 0))) {
    return yield* invalid(
      `the playground has no ${protocol} listener: pass --command-config with the security.protocol of one of its listeners`
    )
  }
  const regions = agentRegions(topology.regions).flatMap((name, index) => {
    const own = agents.filter((agent) => agent.region === name)
    // The database lists only plaintext ports, so the ports of other listeners are computed.
    const bootstrap = own.map(({ host, port }, number) => ({
      host,
      port: protocol === "PLAINTEXT" ? port : listener!.port + index * PORTS_PER_REGION + number
    }))
    return own.length === 0 ? [] : [{ name, bootstrap }]
  })
  const own = agents.filter(({ region }) => region === plan.region)
  if (own.length > 0 && !own.some(({ name }) => existsSync(join(dir, "agents", `${name}.pid`)))) {
    return yield* invalid(
      `--kill-region ${plan.region}: the region's agents were started by hand, and a playground can stop only the agents that it started`
    )
  }
  yield* requireNoOutage(dir)
  const id = randomUUID()
  const request = { id, region: plan.region, how, pid: process.pid }
  let hasAsked = false
  const restore = Effect.gen(function* () {
    if (!hasAsked) return
    yield* inDirectory(() => endOutage(dir, id))
    yield* awaitOutageState(dir, id, "back")
  })
  return {
    description: "playground",
    regions,
    watched: { store, topology },
    cut: Effect.gen(function* () {
      // The deadline makes the playground restore the region even if this process hangs.
      const untilMs = Date.now() + plan.forMs + drillLimits.drillCutMs * 2
      yield* requireNoOutage(dir)
      hasAsked = true
      yield* inDirectory(() => requestOutage(dir, { ...request, untilMs }))
      return [yield* awaitOutageState(dir, id, "away")]
    }),
    restore,
    restoreAfterAbort: restore,
    notCut: NOT_CUT
  }
})

/** Fails if another drill has a region down. Concurrent outages would cancel each other and prove nothing. */
const requireNoOutage = Effect.fnUntraced(function* (dir: string) {
  const other = readActiveOutage(dir)
  if (other === undefined) return
  return yield* failed(
    `another drill (pid ${other.pid}) has taken region ${other.region} down: wait until it has finished`
  )
})

const inDirectory = (write: () => void): Effect.Effect<void, CommandFailed> =>
  Effect.try({
    try: write,
    catch: (error) => failed(`could not write to the playground's directory: ${causeText(error)}`)
  })

const awaitOutageState = Effect.fnUntraced(function* (dir: string, id: string, state: OutageResponse["state"]) {
  const deadlineMs = performance.now() + drillLimits.drillCutMs
  while (performance.now() < deadlineMs) {
    const response = readOutageResponse(dir)
    if (response?.id === id && response.state === state) return response.text
    if (response?.id === id && response.state === "failed") return yield* failed(response.text)
    yield* Effect.sleep(drillLimits.drillWatchMs / 5)
  }
  return yield* failed(
    `the playground in ${dir} did not respond within ${drillLimits.drillCutMs / 1_000} s: ` +
      "check that it runs this version of Meridian on this machine"
  )
})

/**
 * The first port to try. All tried ports are below the ephemeral ports that operating systems use for outgoing
 * connections.
 */
const PORTS_FIRST = 20_000
const PORT_RANGES = 40
const HTTP_OFFSET = 25

/**
 * Starts a playground as a child process, and returns its temporary directory. The playground stops when the scope
 * closes. `report` is called when one of its agents stops or resumes writing to a bucket.
 */
export const startPlayground = Effect.fnUntraced(function* (
  chosen: PlaygroundPorts,
  report: (agent: string, what: string) => void
): Effect.fn.Return<{ readonly dir: string; readonly keep: () => string }, CommandFailed, Scope.Scope> {
  const portBase = chosen.portBase ?? (yield* findFreePorts)
  const httpPortBase = chosen.httpPortBase ?? portBase + HTTP_OFFSET
  let isKept = false
  const dir = yield* Effect.acquireRelease(
    Effect.try({
      try: () => mkdtempSync(join(tmpdir(), "meridian-drill-")),
      catch: (error) => failed(`could not create a temporary directory: ${causeText(error)}`)
    }),
    (made) => Effect.sync(() => isKept || rmSync(made, { recursive: true, force: true }))
  )
  const ports = ["--port-base", String(portBase), "--http-port-base", String(httpPortBase)]
  const spawning = Effect.sync(() => spawnProgram(["playground", "--dir", dir, "--log-format", "json", ...ports]))
  const child = yield* Effect.acquireRelease(spawning, stopPlayground)
  let lastError = "it logged no error"
  createInterface(child.stderr!).on("line", (line) => {
    const event = eventOf(line)
    if (event.level === "error") lastError = event.text
    if (event.timelineText !== undefined) report(event.agent, event.timelineText)
  })
  const ready = Effect.callback<void, CommandFailed>((resume) => {
    createInterface(child.stdout!).on("line", (line) => {
      if (line.startsWith("ready in")) resume(Effect.void)
    })
    child.once("error", (error) => resume(failed(`could not start the temporary playground: ${error.message}`)))
    child.once("close", (code) => resume(failed(`the temporary playground exited with code ${code}: ${lastError}`)))
  })
  yield* Effect.timeoutOrElse(ready, {
    duration: drillLimits.drillPlaygroundMs,
    orElse: () => failed(`the temporary playground was not ready within ${drillLimits.drillPlaygroundMs / 1_000} s`)
  })
  const keep = (): string => {
    isKept = true
    return resolve(dir)
  }
  return { dir: resolve(dir), keep }
})

const stopPlayground = (child: ChildProcess): Effect.Effect<void> => {
  if (child.exitCode !== null || child.signalCode !== null || child.pid === undefined) return Effect.void
  const ended = Effect.callback<void>((resume) => {
    child.once("close", () => resume(Effect.void))
    child.kill("SIGTERM")
  })
  return Effect.timeoutOrElse(ended, {
    duration: drillLimits.drillPlaygroundStopMs,
    orElse: () => Effect.sync(() => void child.kill("SIGKILL"))
  })
}

const findFreePorts: Effect.Effect<number, CommandFailed> = Effect.gen(function* () {
  for (let attempt = 0; attempt < PORT_RANGES; attempt++) {
    // The pid makes concurrent drills start their search at different ports.
    const portBase = PORTS_FIRST + ((process.pid + attempt) % PORT_RANGES) * drillLimits.drillPlaygroundPorts
    const ports = Array.from({ length: drillLimits.drillPlaygroundPorts }, (_, index) => portBase + index)
    const states = yield* Effect.forEach(ports, (port) => checkPort(LOOPBACK, port), { concurrency: 32 })
    if (states.every((state) => state === "free")) return portBase
  }
  return yield* failed("found no free ports for a temporary playground: choose them with --port-base")
})

/** `timelineText` is undefined if the event does not belong in the timeline. */
type LogLine = Readonly<Record<"level" | "agent" | "text", string> & { timelineText: string | undefined }>

/** Parses a line of the playground's log, and describes it if an agent stops or resumes writing to a bucket. */
export const eventOf = (line: string): LogLine => {
  // Node itself may have printed the line, which is then not JSON.
  const fields = Object(parseJson(line)) as Readonly<Record<string, unknown>>
  const textOf = (name: string): string => (typeof fields[name] === "string" ? fields[name] : "")
  const timelineTexts: Readonly<Partial<Record<EventName, string>>> = {
    "bucket.suspended": `stops waiting for bucket ${textOf("bucket")}`,
    "bucket.resumed": `writes to bucket ${textOf("bucket")} again`
  }
  const text = textOf("error") || textOf("event") || line
  const timelineText = timelineTexts[textOf("eventName") as EventName]
  return { level: textOf("level"), agent: textOf("agent"), text, timelineText }
}
