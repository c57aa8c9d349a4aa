/**
 * Runs external programs as child processes. Each child gets its own process group, and is signalled only by pid.
 *
 * Invariant: when the importing process exits, for any reason that it can observe, every process that it started is
 * killed. This module must not find processes by name, and must never signal a pid that it did not start.
 */
import { spawn, spawnSync, type ChildProcess, type StdioOptions } from "node:child_process"
import { closeSync, openSync, writeFileSync } from "node:fs"
import { getPriority } from "node:os"
import { Readable } from "node:stream"

export interface User {
  readonly uid: number
  readonly gid: number
}

/** The location of a server that does not run on this process's loopback. */
export interface Host {
  readonly address: string
  /** The name of the server's network namespace. */
  readonly network: string
}

/** The environment in which a child runs. */
interface Surroundings {
  readonly cwd?: string
  readonly env?: Readonly<Record<string, string>>
  /** The user that runs the child. Requires root. */
  readonly user?: User
  /** The name of the network namespace in which the child runs. Requires root. */
  readonly network?: string
}

export interface RunOptions extends Surroundings {
  /** After this time, the child is killed and the call fails. */
  readonly deadlineMs: number
  readonly input?: Buffer | string | Readable
  /** The exit codes that count as success. The default is only 0. */
  readonly exitCodes?: readonly number[]
}

export interface Finished {
  readonly code: number | null
  readonly stdout: Buffer
  readonly stderr: string
  readonly durationMs: number
}

export interface Running {
  readonly pid: number
  readonly child: ChildProcess
  /** Resolves with the exit code or the signal's name, after the child's output has been read and logged. */
  readonly exited: Promise<number | string>
  /** True until `exited` settles. */
  readonly isRunning: () => boolean
  /** Signals the child's whole process group. */
  readonly kill: (signal: NodeJS.Signals) => void
}

export interface StartOptions extends Surroundings {
  readonly logFile: string
  /** Receives each chunk of standard output as text. */
  readonly onStdout?: (text: string) => void
  /** With "pipe", the caller can write to `child.stdin`. By default, standard input is empty. */
  readonly stdin?: "pipe" | "ignore"
}

/** Larger than any consumer's expected output. A runaway child hits this limit before it exhausts memory. */
const outputBytesMax = 512 * 1024 * 1024
const stopGraceMs = 15_000
const killGraceMs = 500
/** The time between SIGTERM and SIGKILL after a deadline. It lets the child give its own children `killGraceMs`. */
const deadlineGraceMs = 2_000

const groups = new Set<number>()

/**
 * Runs a program until it exits. Fails with its last output if it misses the deadline or has an unexpected exit code.
 */
export function run(command: string, args: readonly string[], options: RunOptions): Promise<Finished> {
  const startedAtMs = performance.now()
  const shown = `${command} ${args.join(" ")}`.slice(0, 400)
  return new Promise((resolve, reject) => {
    const child = spawnIn(options, command, args, ["pipe", "pipe", "pipe"])
    const out: Buffer[] = []
    const err: Buffer[] = []
    let outBytes = 0
    let endReason = ""
    const pid = child.pid
    if (pid !== undefined) groups.add(pid)
    let insisting: NodeJS.Timeout | undefined
    const end = (reason: string): void => {
      if (endReason !== "" || pid === undefined) return
      endReason = reason
      // Send SIGTERM first, as killAll does. The child may have started process groups that only it can stop.
      signalGroup(pid, "SIGTERM")
      insisting = setTimeout(() => signalGroup(pid, "SIGKILL"), deadlineGraceMs)
    }
    const timer = setTimeout(() => end(`still running after ${options.deadlineMs} ms`), options.deadlineMs)
    child.stdout.on("data", (piece: Buffer) => {
      outBytes += piece.length
      if (outBytes > outputBytesMax) end(`wrote more than ${outputBytesMax} bytes`)
      else out.push(piece)
    })
    child.stderr.on("data", (piece: Buffer) => {
      err.push(piece)
      if (err.length > 2_000) err.splice(0, 1_000)
    })
    // A child that exits early closes its stdin. Its exit code is more informative than the resulting EPIPE.
    child.stdin.on("error", () => undefined)
    if (options.input instanceof Readable) options.input.pipe(child.stdin)
    else child.stdin.end(options.input)
    child.on("error", (error) => {
      clearTimeout(timer)
      reject(new Error(`cannot run ${shown}: ${error.message}`))
    })
    child.on("close", (code) => {
      clearTimeout(timer)
      clearTimeout(insisting)
      if (pid !== undefined) {
        // Other processes in the group may have ignored the SIGTERM.
        if (endReason !== "") signalGroup(pid, "SIGKILL")
        forgetOnceEmpty(pid)
      }
      const finished = {
        code,
        stdout: Buffer.concat(out),
        stderr: Buffer.concat(err).toString(),
        durationMs: performance.now() - startedAtMs
      }
      if (endReason === "" && code !== null && (options.exitCodes ?? [0]).includes(code)) resolve(finished)
      else reject(new Error(`${shown}\n${endReason || `ended with ${code}`}\n${lastLines(finished)}`))
    })
  })
}

/** Starts a long-running program, such as a server or a producer that runs until it is stopped. */
export function start(command: string, args: readonly string[], options: StartOptions): Running {
  const log = openLog(options.logFile)
  const child = spawnIn(options, command, args, [options.stdin ?? "ignore", "pipe", "pipe"])
  const pid = child.pid
  if (pid === undefined) throw new Error(`cannot start ${command}: is it installed?`)
  groups.add(pid)
  let running = true
  child.stdout?.on("data", (piece: Buffer) => {
    log.write(piece)
    options.onStdout?.(piece.toString())
  })
  child.stderr?.on("data", (piece: Buffer) => log.write(piece))
  child.stdin?.on("error", () => undefined)
  const exited = new Promise<number | string>((resolve) => {
    const ended = (how: number | string): void => {
      running = false
      forgetOnceEmpty(pid)
      resolve(how)
    }
    child.on("error", (error) => {
      log.end()
      ended(error.message)
    })
    // Wait for "exit" instead of "close", because grandchildren may keep the pipes open long after the child exits.
    child.on("exit", (code, signal) => afterNextPoll(() => ended(code ?? signal ?? "unknown")))
    // The log stays open until "close", to capture what the grandchildren still print.
    child.on("close", () => log.end())
  })
  return { pid, child, exited, isRunning: () => running, kill: (signal) => signalGroup(pid, signal) }
}

/** Sends SIGTERM to a program's process group, and SIGKILL once the program has exited or the grace period is over. */
export async function stop(running: Running): Promise<void> {
  running.kill("SIGTERM")
  await Promise.race([running.exited, delay(stopGraceMs)])
  running.kill("SIGKILL")
  await Promise.race([running.exited, delay(2_000)])
  groups.delete(running.pid)
}

/**
 * Kills every process group that this module started, on process exit or when a whole test times out. It sends SIGTERM
 * first and waits briefly, so that a child such as a benchmark runner can stop its own process groups. The wait is
 * synchronous, as an exit handler requires.
 */
export function killAll(): void {
  if (groups.size === 0) return
  for (const pid of groups) signalGroup(pid, "SIGTERM")
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, killGraceMs)
  for (const pid of groups) signalGroup(pid, "SIGKILL")
  groups.clear()
}

/** Whether the program can be started and exits with 0. */
export function isInstalled(command: string, versionArgs: readonly string[] = ["--version"]): boolean {
  const result = spawnSync(command, versionArgs, { stdio: "ignore", timeout: 30_000 })
  return result.error === undefined && result.status === 0
}

/** Returns an `onStdout` handler that calls `onLine` for each complete line, however the output is chunked. */
export function eachLine(onLine: (line: string) => void): (text: string) => void {
  let rest = ""
  return (text) => {
    const lines = (rest + text).split("\n")
    rest = lines.pop() ?? ""
    for (const line of lines) onLine(line)
  }
}

/**
 * Returns the command line that runs a command in a network namespace. `nsenter` execs it, so the pid stays the same.
 */
export function entering(
  network: string,
  command: string,
  args: readonly string[],
  flags: readonly string[] = []
): string[] {
  return ["nsenter", `--net=/run/netns/${network}`, ...flags, "--", command, ...args]
}

export function delay(ms: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms).unref()
  })
}

/** "exit" can come while the child's last output is still in the pipe. The event loop's next poll reads that. */
function afterNextPoll(callback: () => void): void {
  setImmediate(() => setImmediate(callback))
}

/**
 * Writes synchronously, so the file has all output received so far. A full disk loses output, but does not fail the
 * run.
 */
function openLog(file: string): { readonly write: (piece: Buffer) => void; readonly end: () => void } {
  let descriptor: number | undefined
  const end = (): void => {
    if (descriptor !== undefined) closeSync(descriptor)
    descriptor = undefined
  }
  const attempt = (step: () => void): void => {
    try {
      step()
    } catch (error) {
      process.stderr.write(`${file} ends here: ${String(error)}\n`)
      end()
    }
  }
  attempt(() => (descriptor = openSync(file, "a")))
  return { write: (piece) => attempt(() => descriptor === undefined || writeFileSync(descriptor, piece)), end }
}

function spawnIn<Stdio extends StdioOptions>(
  { cwd, env, user, network }: Surroundings,
  command: string,
  args: readonly string[],
  stdio: Stdio
) {
  const options = { detached: true, cwd, env: { ...process.env, ...env }, stdio }
  if (network === undefined) return inheritPriority(spawn(command, args, { ...options, ...user }))
  // Only root may enter a namespace, so nsenter changes the user afterwards.
  const identity = user === undefined ? [] : [`--setgid=${user.gid}`, `--setuid=${user.uid}`]
  const [program = "", ...rest] = entering(network, command, args, identity)
  return inheritPriority(spawn(program, rest, options))
}

function inheritPriority<Child extends ChildProcess>(child: Child): Child {
  if (getPriority() > 0) setNiceness(child, getPriority())
  return child
}

/** Linux gives each detached child its own scheduling group, whose share of the CPU ignores the child's nice value. */
export function setNiceness({ pid }: Pick<ChildProcess, "pid">, niceness: number): void {
  try {
    writeFileSync(`/proc/${pid}/autogroup`, String(niceness))
  } catch {
    // The system may lack such groups, or limit how often a user changes them. The child then keeps its share.
  }
}

function lastLines(finished: { readonly stdout: Buffer; readonly stderr: string }): string {
  const text = finished.stderr.trim() === "" ? finished.stdout.subarray(-4_000).toString() : finished.stderr
  return text.trim().split("\n").slice(-15).join("\n").slice(-4_000)
}

/** Forgets a process group once it is empty. Its id may be reused by other processes, which must not be signalled. */
function forgetOnceEmpty(pid: number): void {
  if (!groups.has(pid)) return
  try {
    process.kill(-pid, 0)
    setTimeout(() => forgetOnceEmpty(pid), 100).unref()
  } catch {
    groups.delete(pid)
  }
}

function signalGroup(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-pid, signal)
  } catch {
    // The group has already exited.
  }
}

process.on("exit", killAll)
for (const [signal, code] of [
  ["SIGINT", 130],
  ["SIGTERM", 143],
  ["SIGHUP", 129]
] as const) {
  process.on(signal, () => process.exit(code))
}

/** Runs the main function of a test runner, stops all programs that it has started, and exits with its result. */
export async function runAndExit(main: () => Promise<number>): Promise<never> {
  try {
    process.exitCode = await main()
  } catch (error) {
    console.error(error instanceof Error ? error.message : error)
    process.exitCode = 2
  } finally {
    killAll()
  }
  // A client that left a socket open must not keep the run alive.
  return process.exit()
}
