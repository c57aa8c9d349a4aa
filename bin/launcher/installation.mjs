/**
 * Installs the dependencies if they are missing or older than package-lock.json.
 *
 * The installation prints one line, and shows npm's output only on failure. If several processes start at once, one
 * takes a lock and installs, and the others wait. `npm ci` starts by removing node_modules, so it must never run twice
 * concurrently, or while a program is using node_modules. For the same reason, a process that is asked to stop ends its
 * npm child before it releases the lock.
 */
import { spawn } from "node:child_process"
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from "node:fs"
import { constants } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { SetupFailed } from "./setup-failed.mjs"
import { onStopRequest } from "./stop-request.mjs"

/** The longest time to wait for another process that is installing. */
const WAIT_MS = 600_000
const POLL_MS = 200
/** A process that has not touched its lock for this long is considered dead. */
const SILENT_MS = 15_000
const STOP_GRACE_MS = 5_000
/** The amount of npm's output that is kept. Older output is dropped. */
const OUTPUT_LENGTH_MAX = 1_000_000

export const ensureInstalled = async (root) => {
  if (isInstalled(root)) return
  const release = await lock(join(root, ".meridian"))
  try {
    if (!isInstalled(root)) await install(root)
  } finally {
    release()
  }
}

/** npm writes node_modules/.package-lock.json last, so that file exists only after a complete installation. */
const isInstalled = (root) => {
  const installed = join(root, "node_modules/.package-lock.json")
  const wanted = join(root, "package-lock.json")
  const installedAtMs = modifiedAtMs(installed)
  if (installedAtMs === undefined || !hasTools(root)) return false
  return installedAtMs >= (modifiedAtMs(wanted) ?? 0) || hasSamePackages(wanted, installed)
}

/** Returns false after an installation without devDependencies. */
export const hasTools = (root) => existsSync(join(root, "node_modules/esbuild"))

/** Compares the contents, because a Git checkout can touch package-lock.json without changing its packages. */
const hasSamePackages = (wantedFile, installedFile) => {
  const [wanted, installed] = [wantedFile, installedFile].map(readPackages)
  if (wanted === undefined || installed === undefined) return false
  const isSame = ([path, { version, integrity, optional, devOptional }]) => {
    const found = installed[path]
    // npm skips optional packages for other platforms.
    if (found === undefined) return path === "" || optional === true || devOptional === true
    return found.version === version && found.integrity === integrity
  }
  return Object.entries(wanted).every(isSame) && Object.keys(installed).every((path) => path in wanted)
}

/** Returns undefined if the file is damaged. npm will then report the details. */
const readPackages = (lockFile) => {
  try {
    return JSON.parse(readFileSync(lockFile, "utf8")).packages
  } catch {
    return undefined
  }
}

const modifiedAtMs = (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs

const install = async (root) => {
  process.stderr.write("meridian: installing dependencies (npm ci), once; this takes a few seconds …\n")
  const args = ["ci", "--include=dev", "--include=optional", "--no-audit", "--no-fund", "--loglevel=error"]
  // Use the npm that started this process, if there is one, and otherwise the one on the PATH.
  const own = process.env.npm_execpath
  const [program, ...prefix] = own?.endsWith("npm-cli.js") ? [process.execPath, own] : ["npm"]
  const { code, output, stoppedBy } = await runQuietly(program, [...prefix, ...args], root)
  if (stoppedBy !== undefined) {
    throw new SetupFailed("stopped while installing; the next start installs again", 128 + constants.signals[stoppedBy])
  }
  if (code !== 0) throw new SetupFailed(`npm ci failed (exit code ${code}):\n${output}`)
  touch(join(root, "node_modules/.package-lock.json"))
}

const runQuietly = (program, args, cwd) =>
  new Promise((resolve, reject) => {
    const child = spawn(program, args, { cwd, env: cleanEnvironment(), stdio: ["ignore", "pipe", "pipe"] })
    let output = ""
    let stoppedBy
    const endRequests = onStopRequest((signal) => {
      stoppedBy = signal
      child.kill(signal)
      // npm may not exit while it is rolling back an installation.
      setTimeout(() => child.kill("SIGKILL"), STOP_GRACE_MS).unref()
    })
    const settle = (end) => {
      endRequests()
      end()
    }
    const collect = (chunk) => {
      output = (output + chunk).slice(-OUTPUT_LENGTH_MAX)
    }
    child.stdout.on("data", collect)
    child.stderr.on("data", collect)
    child.once("error", (error) => settle(() => reject(new SetupFailed(`cannot start ${program}: ${error.message}`))))
    child.once("close", (code, signal) => settle(() => resolve({ code: code ?? signal, output, stoppedBy })))
  })

/** Returns the environment without the variables that an outer npm or npx set for itself. Registry settings stay. */
const cleanEnvironment = () =>
  Object.fromEntries(
    Object.entries(process.env).filter(
      ([name]) =>
        !/^npm_(lifecycle|package|command|node_execpath|config_(dry_run|local_prefix|package|call|yes|prefix))/.test(
          name
        )
    )
  )

/**
 * Takes a lock file, and touches it regularly while this process runs. Another process takes the lock over if it has
 * not been touched for `SILENT_MS`. The lock cannot rely on pids, because pids are reused, and processes in several
 * containers may share a clone.
 */
const lock = async (directory) => {
  const path = join(directory, "install.lock")
  for (let waitedMs = 0; !takeLock(directory, path); waitedMs += POLL_MS) {
    // The time is undefined if the lock has just been released.
    const touchedAtMs = modifiedAtMs(path)
    if (touchedAtMs !== undefined && Date.now() - touchedAtMs > SILENT_MS) rmSync(path, { force: true })
    else if (waitedMs >= WAIT_MS) throw new SetupFailed(`another process has been installing for too long: see ${path}`)
    else {
      if (waitedMs === 0) process.stderr.write("meridian: another process is installing; waiting for it …\n")
      await sleep(POLL_MS)
    }
  }
  const touching = setInterval(() => {
    // The lock may be gone if this process was paused for a long time, for example on a suspended machine.
    if (modifiedAtMs(path) !== undefined) touch(path)
  }, SILENT_MS / 5)
  return () => {
    clearInterval(touching)
    rmSync(path, { force: true })
  }
}

const takeLock = (directory, path) => {
  try {
    mkdirSync(directory, { recursive: true })
    writeFileSync(path, "", { flag: "wx" })
    return true
  } catch (error) {
    if (error.code === "EEXIST" && error.path === path) return false
    throw new SetupFailed(
      `cannot install the dependencies: ${error.message}; run this once as a user who may write there`,
      2
    )
  }
}

const touch = (path) => {
  const now = new Date()
  utimesSync(path, now, now)
}
