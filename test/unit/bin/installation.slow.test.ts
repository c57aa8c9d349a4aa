/**
 * Goal: a first start that is interrupted leaves nothing that holds up or disturbs the next one.
 * Method: a clone of run.mjs and its steps without dependencies, and an npm of the test's own, which says what becomes of it.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, utimesSync, writeFileSync } from "node:fs"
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
say(process.env.npm_config_dry_run === undefined ? "began" : "changes nothing")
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
    // As below `npm pack --dry-run`, which needs an installation all the same.
    env: { ...process.env, npm_execpath: join(root, "npm-cli.js"), npm_config_dry_run: "true" },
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

  describe("of the packages that a newer lock file names", () => {
    const NAMED = {
      "": {},
      "node_modules/a": { version: "1.0.0", integrity: "sha512-a" },
      "node_modules/for-another-system": { version: "1.0.0", optional: true }
    }
    const { "node_modules/a": a } = NAMED

    /** Whether the next start installs. */
    const installs = async (installed: Record<string, object>, tools = "esbuild"): Promise<boolean> => {
      const root = clone()
      mkdirSync(join(root, "node_modules", tools), { recursive: true })
      writeFileSync(join(root, "node_modules/.package-lock.json"), JSON.stringify({ packages: installed }))
      const installedAtSeconds = Date.now() / 1_000 - 20
      utimesSync(join(root, "node_modules/.package-lock.json"), installedAtSeconds, installedAtSeconds)
      writeFileSync(join(root, "package-lock.json"), JSON.stringify({ packages: NAMED }))
      const { child, exitCode, stderr } = start(root)
      // Without sources the start ends after this step.
      await Promise.race([exitCode, until("npm starts", () => npmLog(root) !== "")])
      child.kill("SIGTERM")
      await exitCode
      return stderr().includes("installing dependencies")
    }

    it("is not made again", async () => {
      assert.isFalse(await installs({ "node_modules/a": a }))
    })

    it("is made anew where one is missing, another version, or too many", async () => {
      assert.isTrue(await installs({}))
      assert.isTrue(await installs({ "node_modules/a": { ...a, version: "1.0.1" } }))
      assert.isTrue(await installs({ "node_modules/a": a, "node_modules/b": a }))
    })

    it("is made anew after one without the tools that build", async () => {
      assert.isTrue(await installs({ "node_modules/a": a }, "none"))
    })
  })

  it("where nothing can be written is refused in one line", async () => {
    const root = clone()
    writeFileSync(join(root, ".meridian"), "")
    const { exitCode, stderr } = start(root)
    assert.strictEqual(await exitCode, 2)
    assert.match(stderr(), /^meridian: cannot install the dependencies: .*\.meridian.*\n$/)
  })
})
