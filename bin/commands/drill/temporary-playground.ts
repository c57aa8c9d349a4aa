/** Starts a playground for one drill, as a child process with a temporary directory. */
import { type ChildProcess } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join, resolve } from "node:path"
import { createInterface } from "node:readline"
import { Effect, type Scope } from "effect"
import { spawnProgram } from "../playground/agent-process.ts"
import { LOOPBACK } from "../playground/plan.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { type EventName } from "#core/telemetry/log-events.ts"
import { parseJson } from "#core/model/json.ts"
import { type CommandFailed, failed } from "../../process/command-failed.ts"
import { checkPort } from "../../process/port-check.ts"
import { drillLimits } from "./limits.ts"
import { type PlaygroundPorts } from "./plan.ts"

/**
 * The first port to try. All tried ports are below the ephemeral ports that operating systems use for outgoing
 * connections.
 */
const PORTS_FIRST = 20_000
const PORT_RANGES = 40
const HTTP_OFFSET = 25

/**
 * Starts a temporary playground that stops when the scope closes, and returns its directory. `report` is called when
 * one of its agents stops or resumes writing to a bucket.
 */
export const startPlayground = Effect.fnUntraced(function* (
  chosen: PlaygroundPorts,
  report: (agent: string, what: string) => void
): Effect.fn.Return<{ readonly dir: string; readonly keep: () => void }, CommandFailed, Scope.Scope> {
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
  const child = yield* Effect.acquireRelease(
    Effect.sync(() => spawnProgram(["playground", "--dir", dir, "--log-format", "json", ...ports])),
    stopPlayground
  )
  const lastErrors: Array<string> = []
  createInterface(child.stderr!).on("line", (line) => {
    const event = eventOf(line)
    if (event.level === "error") lastErrors.splice(0, lastErrors.length, event.text)
    if (event.timelineText !== undefined) report(event.agent, event.timelineText)
  })
  const ready = Effect.callback<void, CommandFailed>((resume) => {
    createInterface(child.stdout!).on("line", (line) => {
      if (line.startsWith("ready in")) resume(Effect.void)
    })
    child.once("error", (error) => resume(failed(`could not start the temporary playground: ${error.message}`)))
    child.once("close", (code) =>
      resume(failed(`the temporary playground exited with code ${code}: ${lastErrors.at(-1) ?? "it logged no error"}`))
    )
  })
  yield* Effect.timeoutOrElse(ready, {
    duration: drillLimits.drillPlaygroundMs,
    orElse: () => failed(`the temporary playground was not ready within ${drillLimits.drillPlaygroundMs / 1_000} s`)
  })
  return { dir: resolve(dir), keep: () => (isKept = true) }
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

interface LogLine {
  readonly level: string
  readonly agent: string
  readonly text: string
  /** The text for the timeline, or undefined if the event does not belong there. */
  readonly timelineText: string | undefined
}

/** Parses a line of the playground's log, and describes it if an agent stops or resumes writing to a bucket. */
export const eventOf = (line: string): LogLine => {
  // Node itself may have printed the line, which is then not JSON.
  const fields = Object(parseJson(line)) as Readonly<Record<string, unknown>>
  const textOf = (name: string): string => (typeof fields[name] === "string" ? fields[name] : "")
  const timelineText: Readonly<Partial<Record<EventName, string>>> = {
    "bucket.suspended": `stops waiting for bucket ${textOf("bucket")}`,
    "bucket.resumed": `writes to bucket ${textOf("bucket")} again`
  }
  const text = textOf("error") || textOf("event") || line
  return {
    level: textOf("level"),
    agent: textOf("agent"),
    text,
    timelineText: timelineText[textOf("eventName") as EventName]
  }
}
