/**
 * Goal: every skip is reported, and a step of the release test outlives neither its deadline nor its runner.
 * Method: real processes run small programs from a temporary directory.
 */
import { spawn } from "node:child_process"
import { existsSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, assert, it, onTestFinished } from "vitest"
import { execute } from "../../release/execute.ts"
import { findUnexpectedSkips } from "../../skips.mjs"
import { until } from "../../support/until.ts"

const root = join(import.meta.dirname, "../../..")
const directory = realpathSync(mkdtempSync(join(tmpdir(), "meridian-release-")))
const DEADLINE_MS = 240_000

afterAll(() => rmSync(directory, { recursive: true }))

it("the reporter prints every kind of skip, but not the tests that were not selected", async () => {
  writeFileSync(
    join(directory, "a.test.js"),
    `describe("selected", () => {
      it("passes", () => {})
      it.skipIf(true)("condition", () => {})
      it("context", (context) => context.skip())
      it.todo("todo")
      describe.skip("suite", () => it("inner", () => {}))
    })
    it("other", () => {})`
  )
  const vitest = [process.execPath, join(root, "node_modules/vitest/vitest.mjs"), "run", "--globals"]
  const flags = [
    `--root=${directory}`,
    `--reporter=${root}/test/runner/quiet-reporter.ts`,
    "--testNamePattern=selected"
  ]
  const { exit, output } = await execute([...vitest, ...flags], join(directory, "vitest.log"), DEADLINE_MS)
  assert.equal(exit, 0, output)
  assert.deepEqual(
    findUnexpectedSkips(output),
    ["condition", "context", "todo", "suite > inner"].map((name) => `a.test.js > selected > ${name}`)
  )
})

it("a step stops at its deadline", async () => {
  const { exit } = await execute(["sleep", "600"], join(directory, "deadline.log"), 1)
  assert.match(String(exit), /^timed out/)
})

it("a step stops when its runner is killed", async () => {
  const log = join(directory, "killed.log")
  const step = ["sh", "-c", "trap 'echo stopped; kill -KILL 0' TERM; sleep 600 & echo started; wait"]
  const program = `import { execute } from "./test/release/execute.ts"
    await execute(...${JSON.stringify([step, log, DEADLINE_MS])})`
  const runner = spawn(process.execPath, ["--input-type=module", "-e", program], { cwd: root, stdio: "ignore" })
  onTestFinished(() => void runner.kill("SIGKILL"))
  const hasLogged = (word: string) => existsSync(log) && readFileSync(log, "utf8").includes(word)
  await until("the step has started", () => hasLogged("started"))
  runner.kill("SIGKILL")
  await until("the step has stopped", () => hasLogged("stopped"))
})
