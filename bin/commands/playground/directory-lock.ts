/**
 * Allows only one playground in each directory, by means of a lock file that contains the owner's pid.
 *
 * Two playgrounds in one directory would give two sets of agents the same names. A lock whose owner has died (kill -9,
 * power failure) is taken over. Pids are reused, so the lock also contains the owner's start time.
 */
import { execFileSync } from "node:child_process"
import { linkSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { Effect, Schema, type Scope } from "effect"
import { programLimits } from "../../limits.ts"
import { CommandFailed, invalid } from "../../process/command-failed.ts"
import { explainFileError, readJsonFile } from "../../process/files.ts"
import { isAlive } from "#backends/is-alive.ts"

export const LOCK_FILE = "playground.lock"

const Owner = Schema.Struct({
  pid: Schema.Finite,
  /** When the process started, in a form that depends on the system. Empty if that is unknown. */
  startedAt: Schema.String
})
type Owner = typeof Owner.Type

/** `wasStale` is true if the previous owner died without releasing the lock. */
type DirectoryLock = { readonly wasStale: boolean }

/** Holds the lock until the scope closes. */
export const acquire = (path: string): Effect.Effect<DirectoryLock, CommandFailed, Scope.Scope> => {
  const explain = (error: unknown): CommandFailed =>
    error instanceof CommandFailed
      ? error
      : invalid(`cannot write ${path}: ${explainFileError(error)}; choose another directory with --dir`)
  return Effect.acquireRelease(Effect.try({ try: () => take(path), catch: explain }), () =>
    Effect.sync(() => release(path))
  )
}

const take = (path: string): DirectoryLock => {
  const own = `${path}.${process.pid}`
  writeFileSync(own, JSON.stringify({ pid: process.pid, startedAt: startedAt(process.pid) }))
  try {
    let wasStale = false
    // The second attempt follows the removal of a stale lock. Another process may take the lock in between.
    for (let attempt = 0; attempt < 2; attempt++) {
      if (linked(own, path)) return { wasStale }
      const owner = readJsonFile(path, Owner)
      if (owner !== undefined && isRunning(owner)) {
        throw invalid(
          `a playground (pid ${owner.pid}) is already running in this directory; stop it or choose another with --dir`
        )
      }
      wasStale = true
      removeStale(path)
    }
    throw invalid(`another playground has just started in this directory; choose another with --dir`)
  } finally {
    rmSync(own, { force: true })
  }
}

/** A hard link creates the lock file and its content atomically. */
const linked = (own: string, path: string): boolean => {
  try {
    linkSync(own, path)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return false
    throw error
  }
}

/** Renaming is atomic, so if several processes find the same stale lock, only one removes it. */
const removeStale = (path: string): void => {
  const aside = `${path}.stale-${process.pid}`
  try {
    renameSync(path, aside)
    const moved = readJsonFile(aside, Owner)
    // Another process has already replaced the stale lock. The renamed file is that process's valid lock, so it is put
    // back.
    if (moved !== undefined && isRunning(moved)) linked(aside, path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error
  } finally {
    rmSync(aside, { force: true })
  }
}

const release = (path: string): void => {
  if (readJsonFile(path, Owner)?.pid === process.pid) rmSync(path, { force: true })
}

const isRunning = ({ pid, startedAt: recorded }: Owner): boolean =>
  isAlive(pid) && (recorded === "" || startedAt(pid) === recorded)

const startedAt = (pid: number): string => {
  try {
    return process.platform === "linux" ? readStartFromProc(pid) : readStartFromPs(pid)
  } catch {
    return ""
  }
}

/**
 * Returns the boot id and field 22 of /proc/PID/stat. Fields are counted after the program's name, which may contain any
 * character.
 */
const readStartFromProc = (pid: number): string => {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8")
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ")
  return `${readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim()} ${fields[19]}`
}

/** The text must not depend on the user's language or time zone. */
const readStartFromPs = (pid: number): string =>
  execFileSync("/bin/ps", ["-o", "lstart=", "-p", String(pid)], {
    env: { LC_ALL: "C", TZ: "UTC" },
    encoding: "utf8",
    timeout: programLimits.processQueryMs
  }).trim()
