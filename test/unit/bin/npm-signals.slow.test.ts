/**
 * Goal: whoever stops npm stops what npm started: by SIGTERM or SIGHUP, to npm alone or to its group, whether its shell
 * stays in between or not. What a script puts into the background on purpose outlives npm.
 * Method: npm runs scripts of a package of the test's own, which start a child as `npm start` does. The child counts in a file.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it, onTestFinished } from "vitest"
import { until } from "../../support/until.ts"
import { repository } from "../../support/repository.ts"
import { isAlive } from "#backends/is-alive.ts"
import { temporaryDirectory } from "./temporary-directory.ts"

const COUNTER = `
const { renameSync, writeFileSync } = require("node:fs")
let count = 0
setInterval(() => {
  writeFileSync("count.new", process.pid + " " + count++)
  renameSync("count.new", "count")
}, 20)
`

const START = `
import { runChild } from ${JSON.stringify(join(repository, "bin/launcher/child.mjs"))}
const child = { node: process.execPath, args: ["counter.cjs"], cwd: process.cwd(), env: process.env, leash: "preload" }
process.exitCode = await runChild(child)
`

const SCRIPTS = {
  "below-a-shell": "node start.mjs; true",
  "without-a-shell": "exec node start.mjs",
  "in-the-background": "node start.mjs & while ! test -e count; do sleep 0.05; done"
}

interface Npm {
  readonly npm: ChildProcess
  readonly ended: Promise<unknown>
  readonly child: () => { readonly pid: number; readonly count: number }
}

const run = async (script: keyof typeof SCRIPTS): Promise<Npm> => {
  const dir = temporaryDirectory()
  writeFileSync(join(dir, "package.json"), JSON.stringify({ scripts: SCRIPTS }))
  writeFileSync(join(dir, "counter.cjs"), COUNTER)
  writeFileSync(join(dir, "start.mjs"), START)
  const npm = spawn("npm", ["run", script], { cwd: dir, detached: true, stdio: "ignore" })
  const ended = new Promise((resolve) => npm.once("exit", resolve))
  const file = join(dir, "count")
  const child = (): { pid: number; count: number } => {
    const [pid = 0, count = 0] = readFileSync(file, "latin1").split(" ").map(Number)
    return { pid, count }
  }
  onTestFinished(() => {
    if (existsSync(file) && isAlive(child().pid)) process.kill(child().pid, "SIGKILL")
  })
  await until("the child starts", () => existsSync(file))
  return { npm, ended, child }
}

describe("npm", () => {
  for (const [signal, script] of [
    ["SIGTERM", "below-a-shell"],
    ["SIGHUP", "below-a-shell"],
    ["SIGHUP", "without-a-shell"]
  ] as const) {
    it(`that gets ${signal} alone leaves nothing running ${script.replaceAll("-", " ")}`, async () => {
      const { npm, child } = await run(script)
      const { pid } = child()
      npm.kill(signal)
      await until("the child exits", () => !isAlive(pid))
    })
  }

  it("that gets SIGHUP with its group leaves nothing running", async () => {
    const { npm, child } = await run("below-a-shell")
    const { pid } = child()
    process.kill(-npm.pid!, "SIGHUP")
    await until("the child exits", () => !isAlive(pid))
  })

  it("that gets SIGTERM waits for what it started without a shell", async () => {
    const { npm, ended, child } = await run("without-a-shell")
    const { pid } = child()
    npm.kill("SIGTERM")
    await ended
    assert.isFalse(isAlive(pid))
  })

  it("ends, and what its script put into the background goes on", async () => {
    const { ended, child } = await run("in-the-background")
    await ended
    const { count } = child()
    // Several times as long as the end of npm takes to be noticed.
    await until("the child keeps counting", () => child().count > count + 40)
  })
})
