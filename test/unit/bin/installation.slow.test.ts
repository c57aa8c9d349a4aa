/**
 * Goal: a start installs what the lock file names, and one that is interrupted does not disturb the next one.
 * Method: a clone of the launcher. The real npm installs local archives, and a fake npm records its interruptions.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process"
import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, rmSync, utimesSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it, onTestFinished } from "vitest"
import { until } from "../../support/until.ts"
import { repository } from "../../support/repository.ts"
import { temporaryDirectory } from "./temporary-directory.ts"

/** Takes its time to end. */
const NPM = `
import { appendFileSync } from "node:fs"
const say = (what) => appendFileSync("npm.log", what + "\\n")
process.on("SIGTERM", () => setTimeout(() => { say("ended"); process.exit(1) }, 300))
setTimeout(() => {}, 300_000)
say("began")
`

const clone = (): string => {
  const root = temporaryDirectory()
  for (const name of ["bin/run.mjs", "bin/launcher"]) {
    cpSync(join(repository, name), join(root, name), { recursive: true })
  }
  writeFileSync(join(root, "package.json"), '{"type":"module"}')
  writeFileSync(join(root, "npm-cli.js"), NPM)
  return root
}

interface Start {
  readonly child: ChildProcess
  readonly stderr: () => string
  readonly exitCode: Promise<number | null>
}

const start = (root: string): Start => {
  const child = spawn(process.execPath, [join(root, "bin/run.mjs"), "meridian"], {
    env: { ...process.env, npm_execpath: join(root, "npm-cli.js") },
    stdio: ["ignore", "ignore", "pipe"]
  })
  onTestFinished(() => void child.kill())
  let stderr = ""
  child.stderr.setEncoding("utf8").on("data", (text: string) => (stderr += text))
  const exitCode = new Promise<number | null>((resolve) => child.once("close", resolve))
  return { child, stderr: () => stderr, exitCode }
}

const npmLog = (root: string): string => {
  const file = join(root, "npm.log")
  return existsSync(file) ? readFileSync(file, "utf8") : ""
}

describe("an installation", () => {
  it("that is told to stop ends its npm before the next start, which waits for it, begins", async () => {
    const root = clone()
    const first = start(root)
    await until("npm starts", () => npmLog(root) === "began\n")
    const second = start(root)
    await until("the second start waits", () =>
      second.stderr().includes("another process is installing; waiting for it")
    )
    first.child.kill("SIGTERM")
    assert.strictEqual(await first.exitCode, 143)
    await until("npm starts again", () => npmLog(root) === "began\nended\nbegan\n")
    second.child.kill("SIGTERM")
    assert.strictEqual(await second.exitCode, 143)
    assert.deepStrictEqual(readdirSync(join(root, ".meridian")), [])
  })

  it("is not held up by the lock of a start that was killed", async () => {
    const root = clone()
    mkdirSync(join(root, ".meridian"))
    const lock = join(root, ".meridian/install.lock")
    writeFileSync(lock, "")
    const killedAtSeconds = Date.now() / 1_000 - 20
    utimesSync(lock, killedAtSeconds, killedAtSeconds)
    const { child, exitCode } = start(root)
    await until("npm starts", () => npmLog(root) === "began\n")
    child.kill("SIGTERM")
    await exitCode
  })

  it("follows the lock file, and runs npm only if the lock file is newer or the tools are missing", () => {
    const root = clone()
    // `npm pack --dry-run` sets the last variable, and needs an installation all the same.
    const env = { ...process.env, npm_config_offline: "true", npm_config_dry_run: "true" }
    const lock = (version: string): void => {
      mkdirSync(join(root, "package"), { recursive: true })
      writeFileSync(join(root, "package/package.json"), JSON.stringify({ name: "esbuild", version }))
      execFileSync("tar", ["-czf", `${version}.tgz`, "package"], { cwd: root })
      const devDependencies = { esbuild: `file:${version}.tgz` }
      const packages = {
        "": { devDependencies },
        "node_modules/esbuild": { version, resolved: devDependencies.esbuild, dev: true }
      }
      writeFileSync(join(root, "package.json"), JSON.stringify({ devDependencies }))
      writeFileSync(join(root, "package-lock.json"), JSON.stringify({ lockfileVersion: 3, packages }))
    }
    // The clone has no sources, so each start ends after the installation.
    const startOnce = (): string => {
      const { stderr } = spawnSync(process.execPath, [join(root, "bin/run.mjs"), "bundle"], { env, encoding: "utf8" })
      const { version } = JSON.parse(readFileSync(join(root, "node_modules/esbuild/package.json"), "utf8"))
      return `${stderr.includes("installing dependencies") ? "installed" : "kept"} ${version}`
    }
    lock("1.0.0")
    assert.deepStrictEqual([startOnce(), startOnce()], ["installed 1.0.0", "kept 1.0.0"])
    lock("2.0.0")
    const written = readFileSync(join(root, "package-lock.json"), "utf8")
    assert.deepStrictEqual([startOnce(), startOnce()], ["installed 2.0.0", "kept 2.0.0"])
    assert.strictEqual(readFileSync(join(root, "package-lock.json"), "utf8"), written)
    // A checkout can touch the lock file without changing it.
    writeFileSync(join(root, "package-lock.json"), written)
    assert.deepStrictEqual([startOnce(), startOnce()], ["installed 2.0.0", "kept 2.0.0"])
    rmSync(join(root, "node_modules/esbuild"), { recursive: true })
    assert.strictEqual(startOnce(), "installed 2.0.0")
  }, 240_000)

  it("where nothing can be written is refused in one line", async () => {
    const root = clone()
    writeFileSync(join(root, ".meridian"), "")
    const { exitCode, stderr } = start(root)
    assert.strictEqual(await exitCode, 2)
    assert.match(stderr(), /^meridian: cannot install the dependencies: .*\.meridian.*\n$/)
  })
})
