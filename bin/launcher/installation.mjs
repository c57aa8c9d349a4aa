/**
 * Runs `npm install` if the last installation is older than package-lock.json. npm decides which packages to replace,
 * and leaves the others in place.
 *
 * npm does not lock node_modules. If several processes start at once, one takes a lock and installs, and the others
 * wait. A process that is asked to stop ends its npm child before it releases the lock.
 */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { existsSync, mkdirSync, rmSync, statSync, utimesSync, writeFileSync } from "node:fs"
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
/** npm writes this file at the end of every complete installation. */
const INSTALLED = "node_modules/.package-lock.json"
const NPM_INSTALL = [
  "install",
  "--no-save",
  // The user's npm configuration could otherwise turn the lock file off.
  "--package-lock=true",
  "--include=dev",
  "--include=optional",
  // No dependency needs its scripts, and the launcher builds the bundle itself.
  "--ignore-scripts",
  // `npm pack --dry-run` passes its flag on through the environment.
  "--dry-run=false",
  "--no-audit",
  "--no-fund",
  "--loglevel=error"
]

export const ensureInstalled = async (root) => {
  if (isInstalled(root)) return
  const release = await lock(join(root, ".meridian"))
  try {
    if (!isInstalled(root)) await install(root)
  } finally {
    release()
  }
}

const isInstalled = (root) =>
  hasTools(root) && (modifiedAtMs(join(root, INSTALLED)) ?? -1) >= (modifiedAtMs(join(root, "package-lock.json")) ?? 0)

/** Returns false after an installation without devDependencies. */
export const hasTools = (root) => existsSync(join(root, "node_modules/esbuild"))

const modifiedAtMs = (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs

const install = async (root) => {
  process.stderr.write("meridian: installing dependencies (npm install), once; this takes a few seconds …\n")
  // Without this file, npm inspects node_modules itself, and the next start repeats an installation that failed.
  rmSync(join(root, INSTALLED), { force: true })
  // Use the npm that started this process, if there is one, and otherwise the one on the PATH.
  const own = process.env.npm_execpath
  const [program, ...prefix] = own?.endsWith("npm-cli.js") ? [process.execPath, own] : ["npm"]
  const child = spawn(program, [...prefix, ...NPM_INSTALL], { cwd: root, stdio: ["ignore", "ignore", "inherit"] })
  let stoppedBy
  const endRequests = onStopRequest((signal) => {
    stoppedBy = signal
    child.kill(signal)
    // npm may not exit while it is rolling back an installation.
    setTimeout(() => child.kill("SIGKILL"), STOP_GRACE_MS).unref()
  })
  const [code, signal] = await once(child, "exit")
    .catch((error) => Promise.reject(new SetupFailed(`cannot start ${program}: ${error.message}`)))
    .finally(endRequests)
  if (stoppedBy !== undefined) {
    throw new SetupFailed("stopped while installing; the next start installs again", 128 + constants.signals[stoppedBy])
  }
  if (code !== 0) throw new SetupFailed(`npm install failed (exit code ${code ?? signal})`)
}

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
    if (modifiedAtMs(path) !== undefined) utimesSync(path, new Date(), new Date())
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
