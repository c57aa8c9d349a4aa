/**
 * Supervises one agent as a child process: starts it, restarts it when it dies, and stops it.
 *
 * The agent has an IPC channel to this process. It uses the channel to report that it is ready or why it failed, and it
 * stops when the channel closes. The agent runs in its own process group, so that Ctrl-C reaches only the supervisor,
 * which then stops the agent.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { rmSync, writeFileSync } from "node:fs"
import { type Readable } from "node:stream"
import { Deferred, Effect, Fiber, type Scope } from "effect"
import { pauseAfter } from "#core/model/backoff.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type AgentMessage, isAgentMessage } from "../../agent/supervisor-message.ts"
import { ENVIRONMENT, NODE_FLAGS } from "../../launcher/process-settings.mjs"
import { programLimits } from "../../limits.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { explainFileError } from "../../process/files.ts"

interface AgentProcessOptions {
  readonly name: string
  readonly args: ReadonlyArray<string>
  readonly pidFile: string
  readonly restart: boolean
  /** Receives each line that the agent writes to standard output or standard error. */
  readonly onLine: (line: string) => void
  /** Receives a message for the user when the agent dies, restarts or has another problem. */
  readonly onEvent: (text: string) => void
  /**
   * While this function returns true, a dead agent is not restarted. Once it returns false, the agent is restarted,
   * even if `restart` is false.
   */
  readonly isKeptDown?: () => boolean
}

export interface AgentProcess {
  /** Completes when the agent is ready for the first time. Fails with the reason if the agent exits before that. */
  readonly ready: Effect.Effect<void, CommandFailed>
  /** Completes when the agent has died and will not be restarted. */
  readonly gone: Effect.Effect<void>
  /** Returns undefined while the agent is not running. */
  readonly pid: () => number | undefined
  /** Kills the agent immediately, without a graceful shutdown. */
  readonly kill: () => void
}

/** Runs the agent until the scope closes. Closing the scope waits for the process to exit. */
export const supervise = Effect.fnUntraced(function* (
  options: AgentProcessOptions
): Effect.fn.Return<AgentProcess, never, Scope.Scope> {
  const { name, onEvent, isKeptDown = () => false } = options
  const ready = yield* Deferred.make<void, CommandFailed>()
  let child: ChildProcess | undefined

  /** Completes when the process has exited. If it is interrupted, it stops the process first. */
  const runOnce = Effect.gen(function* () {
    const startedAtMs = yield* monotonicMs
    let failure = undefined as Extract<AgentMessage, { readonly type: "failed" }> | undefined
    const started = start(options, (message) => {
      if (message.type === "failed") failure = message
      else if (!Deferred.doneUnsafe(ready, Effect.void)) onEvent(`agent ${name} is back (pid ${started.pid})`)
    })
    child = started
    // The listeners are added before anything can interrupt this fiber. Otherwise the exit could be missed.
    const { promise, resolve } = Promise.withResolvers<string>()
    started.once("error", (error) => resolve(`could not be started: ${error.message}`))
    started.once("close", (code, signal) => resolve(signal ? `was killed (${signal})` : `exited with code ${code}`))
    const exited = Effect.promise(() => promise)
    const why = yield* Effect.onInterrupt(exited, () => stop(started, exited, options))
    removePidFile(options)
    return { why, failure, ranMs: (yield* monotonicMs) - startedAtMs }
  })

  const keepRunning = Effect.gen(function* () {
    let deaths = 0
    while (true) {
      while (isKeptDown()) yield* Effect.sleep(programLimits.outageCheckMs)
      const { why, failure, ranMs } = yield* runOnce
      if (!(yield* Deferred.isDone(ready))) {
        const text = failure?.message ?? `${why} before it was ready`
        return yield* Deferred.fail(ready, failure?.exitCode === 2 ? invalid(text) : failed(`agent ${name}: ${text}`))
      }
      const death = `agent ${name} ${why}${failure === undefined ? "" : `: ${failure.message}`}`
      if (isKeptDown()) {
        onEvent(`${death}; it stays down with its region`)
        deaths = 0
        continue
      }
      if (!options.restart) return onEvent(`${death}; it stays down (--no-restart)`)
      deaths = ranMs >= programLimits.agentStableMs ? 1 : deaths + 1
      const pauseMs = pauseAfter(deaths, RESTARTS)
      onEvent(`${death}; starting it again in ${pauseMs} ms`)
      yield* Effect.sleep(pauseMs)
    }
  })

  const fiber = yield* Effect.forkScoped(keepRunning)
  return {
    ready: Deferred.await(ready),
    gone: Effect.asVoid(Fiber.await(fiber)),
    pid: () => (child?.exitCode === null && child.signalCode === null ? child.pid : undefined),
    kill: () => void child?.kill("SIGKILL")
  }
})

const RESTARTS = { firstMs: programLimits.agentRestartMs, maxMs: programLimits.agentRestartMsMax }

/**
 * The running agents. They are killed when this process exits, even after a defect. If this process gets `kill -9`, the
 * agents stop when their IPC channel closes.
 */
const running = new Set<ChildProcess>()
process.once("exit", () => {
  for (const child of running) child.kill("SIGKILL")
})

/**
 * Starts another command of this program. The IPC channel makes the child exit with this process, even after `kill -9`.
 * Ctrl-C does not reach the child, so the caller must stop it.
 */
export const spawnProgram = (args: ReadonlyArray<string>): ChildProcess =>
  spawn(process.execPath, [...NODE_FLAGS, process.argv[1]!, ...args], {
    stdio: ["ignore", "pipe", "pipe", "ipc"],
    detached: true,
    env: { ...ENVIRONMENT, ...process.env }
  })

const start = (options: AgentProcessOptions, onMessage: (message: AgentMessage) => void): ChildProcess => {
  const child = spawnProgram(["agent", "--supervised", ...options.args])
  running.add(child)
  child.once("close", () => running.delete(child))
  child.on("message", (message) => {
    if (isAgentMessage(message)) onMessage(message)
  })
  eachLine(child.stdout!, options.onLine)
  eachLine(child.stderr!, options.onLine)
  if (child.pid !== undefined) writePidFile(options, child.pid)
  return child
}

/** Writes the pid file for users and their scripts. If the disk is full or missing, the agent runs without the file. */
const writePidFile = ({ name, pidFile, onEvent }: AgentProcessOptions, pid: number): void => {
  try {
    writeFileSync(pidFile, `${pid}\n`)
  } catch (error) {
    onEvent(`cannot write pid ${pid} of agent ${name} to ${pidFile}: ${explainFileError(error)}`)
  }
}

const removePidFile = ({ name, pidFile, onEvent }: AgentProcessOptions): void => {
  try {
    rmSync(pidFile, { force: true })
  } catch (error) {
    onEvent(`cannot remove ${pidFile}, the old pid file of agent ${name}: ${explainFileError(error)}`)
  }
}

const LINE_LENGTH_MAX = 64 * 1024

/** Splits overlong lines, so that a program that never writes a newline cannot fill this process's memory. */
const eachLine = (stream: Readable, onLine: (line: string) => void): void => {
  let rest = ""
  stream.setEncoding("utf8")
  stream.on("data", (chunk: string) => {
    const lines = (rest + chunk).split("\n")
    rest = lines.pop()!
    for (const line of lines) onLine(line)
    if (rest.length > LINE_LENGTH_MAX) {
      onLine(rest)
      rest = ""
    }
  })
  stream.once("end", () => {
    if (rest.length > 0) onLine(rest)
  })
}

/** Sends SIGTERM, and kills the agent if it does not exit in time. */
const stop = Effect.fnUntraced(function* (
  child: ChildProcess,
  exited: Effect.Effect<string>,
  options: AgentProcessOptions
) {
  child.kill("SIGTERM")
  if (!(yield* Effect.isSuccess(Effect.timeout(exited, programLimits.agentStopMs)))) {
    options.onEvent(`agent ${options.name} did not stop within ${programLimits.agentStopMs / 1000} s and is killed`)
    child.kill("SIGKILL")
    yield* exited
  }
  removePidFile(options)
})
