/**
 * Runs a command in its own process group, which stops when this process exits for any reason, including kill -9.
 * Otherwise the next run would compete with the step of the killed run.
 */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { closeSync, openSync, readFileSync } from "node:fs"
import { stripVTControlCharacters } from "node:util"

export interface Execution {
  /** The exit code, or the reason why there is none. */
  readonly exit: number | string
  readonly output: string
}

/** The time between SIGTERM and SIGKILL. */
const STOP_GRACE_SECONDS = 15

/** A watcher in the group waits until our end of its standard input closes, and then stops the group. */
const WITH_WATCHER = `
  exec 3<&0
  (trap "" TERM; read -r _ <&3; kill -TERM 0; sleep ${STOP_GRACE_SECONDS}; kill -KILL 0) &
  exec "$@" </dev/null 3<&-`

export async function execute(command: readonly string[], logFile: string, deadlineMs: number): Promise<Execution> {
  const log = openSync(logFile, "w")
  const child = spawn("sh", ["-c", WITH_WATCHER, "sh", ...command], { detached: true, stdio: ["pipe", log, log] })
  closeSync(log)
  let timeout: string | undefined
  const timer = setTimeout(() => {
    timeout = `timed out after ${Math.round(deadlineMs / 1_000)} s`
    child.stdin!.destroy()
  }, deadlineMs)
  const [code, signal] = await once(child, "exit").finally(() => clearTimeout(timer))
  try {
    process.kill(-child.pid!, "SIGKILL")
  } catch {
    // The watcher has already killed the group.
  }
  const output = stripVTControlCharacters(readFileSync(logFile, "utf8"))
  return { exit: timeout ?? code ?? `killed by ${signal}`, output }
}
