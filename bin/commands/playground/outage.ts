/**
 * Takes a region of the playground down for as long as `meridian drill` requests. The region's agents are killed or
 * frozen, and its bucket directories are renamed.
 *
 * The region is restored when the request is removed, the drill exits, the end time passes, or the playground stops. If
 * the playground is killed with `kill -9`, its next start restores the names of the directories.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { existsSync, renameSync } from "node:fs"
import { Effect, type Scope } from "effect"
import { plural } from "#core/model/text/formatting.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { programLimits } from "../../limits.ts"
import { explainFileError } from "../../process/files.ts"
import { type AgentProcess } from "./agent-process.ts"
import { forgetOutages, type OutageRequest, readActiveOutage, respondToOutage } from "./outage-files.ts"

type Agents = ReadonlyArray<AgentProcess & { readonly region: string }>

export interface Outages {
  /** Returns whether the region's agents must stay down. */
  readonly isDown: (region: string) => boolean
  /** Polls for requests until the scope closes. */
  readonly watch: (agents: Agents) => Effect.Effect<void, never, Scope.Scope>
}

interface Options {
  readonly dir: string
  readonly topology: Topology
  /** Receives a message for the user when an outage starts or ends. */
  readonly onEvent: (text: string) => void
}

const OFFLINE_SUFFIX = ".taken-away"

/**
 * Creates the handler for outage requests. If the playground was killed during an outage, this function first restores
 * the bucket directories.
 */
export const makeOutages = (options: Options): Outages => {
  const { dir, topology, onEvent } = options
  const restoreBuckets = (region: string): ReadonlyArray<string> =>
    directoriesOf(topology, region).flatMap((directory) => restoreDirectory(directory) ?? [])
  for (const problem of topology.regions.flatMap(({ name }) => restoreBuckets(name))) onEvent(problem)
  forgetOutages(dir)
  let current: OutageRequest | undefined
  let thaw = (): void => {}

  const begin = (request: OutageRequest, agents: Agents): void => {
    const { id, region, how } = request
    current = request
    const own = agents.filter((agent) => agent.region === region)
    const directories = directoriesOf(topology, region)
    if (!topology.regions.some(({ name }) => name === region)) {
      return respondToOutage(dir, { id, state: "failed", text: `the playground has no region ${region}` })
    }
    onEvent(`region ${region} is taken down (${how})`)
    if (how === "freeze") thaw = freeze(own.flatMap(({ pid }) => pid() ?? []))
    else for (const agent of own) agent.kill()
    try {
      for (const directory of directories) renameSync(directory, directory + OFFLINE_SUFFIX)
    } catch (error) {
      const text = `cannot take a bucket offline: ${explainFileError(error)}`
      return respondToOutage(dir, { id, state: "failed", text })
    }
    const done = `${plural(own.length, "agent")} ${how === "kill" ? "killed" : "frozen"}`
    respondToOutage(dir, { id, state: "away", text: `${done}, ${plural(directories.length, "bucket")} offline` })
  }

  /** Restores the buckets first, so that the agents find them when they return. */
  const end = (): void => {
    if (current === undefined) return
    const { id, region } = current
    const problems = restoreBuckets(region)
    current = undefined
    thaw()
    thaw = () => {}
    onEvent(`region ${region} is restored`)
    for (const problem of problems) onEvent(problem)
    respondToOutage(dir, { id, state: problems.length === 0 ? "back" : "failed", text: problems.join("; ") })
  }

  const look = (agents: Agents): void => {
    const wanted = readActiveOutage(dir)
    if (wanted?.id === current?.id) return
    end()
    if (wanted !== undefined) begin(wanted, agents)
  }
  const watch = Effect.fnUntraced(function* (agents: Agents) {
    yield* Effect.addFinalizer(() => Effect.map(Effect.sync(end), () => forgetOutages(dir)))
    // A failure to write the response file must not stop the playground.
    const looking = Effect.ignore(Effect.try(() => look(agents)))
    yield* startBackgroundTask({ work: looking, pauseMs: programLimits.outageCheckMs })
  })
  return { isDown: (region) => current?.region === region && current.how === "kill", watch }
}

const directoriesOf = ({ buckets }: Topology, region: string): ReadonlyArray<string> =>
  buckets.flatMap((bucket) =>
    bucket.region === region && bucket.location.kind === "file" ? [bucket.location.directory] : []
  )

/** Gives the directory its original name back. Returns an error message if that fails. */
const restoreDirectory = (directory: string): string | undefined => {
  if (!existsSync(directory + OFFLINE_SUFFIX)) return undefined
  try {
    renameSync(directory + OFFLINE_SUFFIX, directory)
    return undefined
  } catch (error) {
    return `cannot restore the bucket ${directory} from ${directory + OFFLINE_SUFFIX}: ${explainFileError(error)}; move it back by hand`
  }
}

/**
 * Suspends the processes, and returns a function that resumes them. If this process is killed in the meantime, a helper
 * shell sees its standard input close and resumes them. The agents then see that their supervisor has died, and exit.
 */
const freeze = (pids: ReadonlyArray<number>): (() => void) => {
  if (pids.length === 0) return () => {}
  const guard: ChildProcess = spawn("/bin/sh", ["-c", 'read line; kill -CONT "$@"', "sh", ...pids.map(String)], {
    stdio: ["pipe", "ignore", "ignore"],
    detached: true
  })
  guard.on("error", () => {})
  guard.stdin!.on("error", () => {})
  signal(pids, "SIGSTOP")
  return () => {
    signal(pids, "SIGCONT")
    guard.stdin!.end()
  }
}

const signal = (pids: ReadonlyArray<number>, name: NodeJS.Signals): void => {
  for (const pid of pids) {
    try {
      process.kill(pid, name)
    } catch {
      // The process has just exited, and its supervisor will restart it.
    }
  }
}
