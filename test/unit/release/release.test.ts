/**
 * Goal: the release test reports a pass only if all of its steps have passed on one commit, within its time.
 * Method: the real plan, loop and report run on a checkout in memory, whose runners print scripted output.
 */
import { rejects } from "node:assert/strict"
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "vitest"
import { type Execution } from "../../release/execute.ts"
import { parseOptions } from "../../release/options.ts"
import { createPlan } from "../../release/plan.ts"
import { runPlan } from "../../release/run-plan.ts"
import { judge, type Step } from "../../release/step.ts"
import { MUTATIONS } from "../../simulation/mutations/mutations.ts"
import { parseArguments, type RunArguments } from "../../simulation/runner/arguments.ts"
import { repository } from "../../support/repository.ts"
import { ALL_TESTS, CI_TESTS } from "../../system/catalog.ts"

const MINUTE_MS = 60_000
const ALLOWED_SKIP = "SKIP database-store: CockroachDB in a container: no engine"
const FAILURE = { exit: 1, output: "FAILED order: wrong\n  again: npm run simulate" }
const COVERED = "swarm: 3 of 3 pairs of features were exercised\n"
const UNCOVERED = "swarm: 2 of 3 pairs of features were exercised\nuncovered pairs:\n  a + b\n"

const planOf = (args: string[] = [], commit = "a", day = "Monday") => createPlan(parseOptions(args, {}), commit, day)
const RELEASE = planOf().steps
const SCHEDULED = planOf(["--scheduled=1/1"]).steps

const isSimulation = ({ command }: Step) => command.includes("simulate")
const simulationOf = ({ command }: Step) =>
  parseArguments(command.slice(command.indexOf("simulate") + 1)) as RunArguments
const systemTestsOf = (steps: readonly Step[]) =>
  steps.filter(({ command }) => command.includes("test:system")).map(({ command }) => command.at(-1))

function passOf(step: Step): Execution {
  if (!isSimulation(step)) return { exit: 0, output: "1 passed, 0 failed, 0 skipped" }
  const { seeds, mutations } = simulationOf(step)
  if (mutations === undefined) return { exit: 0, output: `${seeds} of ${seeds} seeds in 1.0 s\n${COVERED}` }
  return { exit: 0, output: `${mutations.length} of ${mutations.length} mutations were caught` }
}

class FakeCheckout {
  commit = "a"
  nowMs = 0
  readonly deadlinesMs: number[] = []

  /** A step passes unless `script` returns something else for it. */
  async run(args: string[] = [], script?: (step: Step) => Execution | undefined) {
    const lines: string[] = []
    const hasPassed = await runPlan(planOf(args), this.commit, {
      readCleanCommit: () => this.commit,
      execute: async (step, deadlineMs) => ({
        ...(script?.(step) ?? passOf(step)),
        logFile: `${this.deadlinesMs.push(deadlineMs)}.log`
      }),
      nowMs: () => this.nowMs,
      print: (line) => lines.push(line)
    })
    return { hasPassed, text: lines.join("\n") }
  }
}

describe("the plan of the release test", () => {
  const readme = readFileSync(join(repository, "test/release/README.md"), "utf8")
  const section = readme.slice(readme.indexOf("## The steps"), readme.indexOf("## What counts"))

  it("has the steps of its README, whose minutes fit into its time", () => {
    const rows = [...section.matchAll(/^\|.*\| `(.+)` \| (\d+) \|$/gm)]
    assert.lengthOf(rows, RELEASE.length)
    for (const [index, [, start]] of rows.entries()) assert(RELEASE[index]!.name.startsWith(start!), start)
    const minutes = rows.reduce((sum, row) => sum + Number(row[2]), 0)
    assert.include(section, `| **Total** | | ${minutes} |`)
    assert.isAtMost(minutes, 105)
  })

  it("leaves to CI only tests that exist", () => {
    const tests = Array.from(section.matchAll(/^\|.*\| `(.+)` \|$/gm), ([, test]) => test!)
    assert.isNotEmpty(tests)
    for (const test of tests)
      assert(existsSync(join(repository, test)) || CI_TESTS.some(({ name }) => name.startsWith(test)), test)
  })

  it("names system tests that exist, and that CI does not run already", () => {
    assert.includeMembers(systemTestsOf(SCHEDULED), systemTestsOf(RELEASE))
  })

  it("leaves no system test and no mutation out of both CI and the scheduled workflow", () => {
    const namesOf = (items: ReadonlyArray<{ name: string }>) => items.map(({ name }) => name)
    assert.sameMembers([...systemTestsOf(SCHEDULED), ...namesOf(CI_TESTS)], [...new Set(namesOf(ALL_TESTS))])
    const mutations = SCHEDULED.filter(isSimulation).flatMap((step) => simulationOf(step).mutations ?? [])
    assert.sameMembers(mutations, [...new Set(namesOf(MUTATIONS))])
  })

  it("gives each scheduled step to one part", () => {
    assert.sameDeepMembers(
      [1, 2, 3].flatMap((index) => planOf([`--scheduled=${index}/3`]).steps),
      [...SCHEDULED]
    )
  })

  it.each(["seeds", "mutations"])("starts %s elsewhere for each commit, and when scheduled, for each day", (name) => {
    const from = (args: string[], commit: string, day: string) =>
      simulationOf(planOf([name, ...args], commit, day).steps[0]!).from
    assert.notEqual(from([], "a", "Monday"), from([], "b", "Monday"))
    assert.equal(from([], "a", "Monday"), from([], "a", "Tuesday"))
    assert.notEqual(from(["--scheduled=1/1"], "a", "Monday"), from(["--scheduled=1/1"], "a", "Tuesday"))
  })

  it("refuses input that would test less than it seems to", () => {
    for (const part of ["0/2", "3/2", "2"]) assert.throws(() => planOf(["--scheduled", part]), /--scheduled must be/)
    assert.throws(() => planOf(["ci", "sytem"]), /starts with "sytem"/)
    assert.throws(() => planOf(["seeds", "--scheduled=3/3"]), /no steps/)
    assert.throws(() => parseOptions([], { MERIDIAN_TEST_CLIENTS: "Java" }), /MERIDIAN_TEST_CLIENTS.*unset/)
  })
})

describe("a step of the release test", () => {
  it("fails if its runner is silent, exits with an error, or skips a part", () => {
    for (const step of [...RELEASE, ...SCHEDULED]) {
      const { output } = passOf(step)
      assert.equal(judge(step, { exit: 0, output }).outcome, "passed")
      for (const execution of [
        { exit: 0, output: "" },
        { exit: 0, output: ALLOWED_SKIP },
        { exit: 0, output: "0 passed, 0 failed, 1 skipped" },
        { exit: 1, output },
        { exit: "timed out", output },
        { exit: 0, output: `     SKIP kcat: kcat is missing\n${output}` },
        { exit: 0, output: `SKIP database-store: CockroachDB in a container with TLS\n${output}` }
      ]) {
        assert.equal(judge(step, execution).outcome, "failed", `${step.name}: ${JSON.stringify(execution)}`)
      }
    }
  })

  it.each([
    ["ci", "10 passed, 1 failed, 0 skipped"],
    ["seeds", "499 of 500 seeds in 1.0 s"],
    ["mutations", "1 of 1 mutations were caught"]
  ])("%s fails if its runner reports %s", (name, output) => {
    assert.equal(judge(planOf([name]).steps[0]!, { exit: 0, output }).outcome, "failed")
  })

  it("requires every pair of features only from the scheduled seeds of swarm", () => {
    const judgeCoverage = (args: string[], coverage: string) => {
      const step = planOf(["seeds: swarm", ...args]).steps[0]!
      return judge(step, { exit: 0, output: passOf(step).output.replace(COVERED, coverage) })
    }
    assert.equal(judgeCoverage([], UNCOVERED).outcome, "passed")
    assert.match(judgeCoverage(["--scheduled=1/1"], UNCOVERED).notes.join(), /no seed exercised a \+ b/)
    assert.match(judgeCoverage(["--scheduled=1/1"], "").notes.join(), /did not report its coverage/)
  })
})

describe("the release test", () => {
  it("passes if all steps pass", async () => {
    const { hasPassed, text } = await new FakeCheckout().run()
    assert.isTrue(hasPassed)
    assert.include(text, `commit a passed the release test (0.0 min)\n${RELEASE.length} passed, 0 failed, 0 skipped`)
  })

  it("reports that named steps are only a part", async () => {
    assert.include((await new FakeCheckout().run(["ci"])).text, "passed the selected steps of the release test")
  })

  it("continues after a failure, and prints its reason and log", async () => {
    const { hasPassed, text } = await new FakeCheckout().run([], ({ name }) => (name === "ci" ? FAILURE : undefined))
    assert.isFalse(hasPassed)
    assert.match(text, /^FAIL ci .*\n +exit code 1\n +FAILED order: wrong\n +again: npm run simulate\n +log: 1.log$/m)
    assert.include(text, `${RELEASE.length - 1} passed, 1 failed, 0 skipped`)
  })

  it("gives each step the rest of two hours, and fails the steps after them", async () => {
    const checkout = new FakeCheckout()
    const { hasPassed, text } = await checkout.run([], () => void (checkout.nowMs += 40 * MINUTE_MS))
    assert.deepEqual(
      checkout.deadlinesMs.map((ms) => ms / MINUTE_MS),
      [120, 80, 40]
    )
    assert.isFalse(hasPassed)
    assert.include(text, "not run, because the 120 minutes were over")
  })

  it("stops if the commit changes during a step", async () => {
    const checkout = new FakeCheckout()
    await rejects(
      checkout.run([], () => void (checkout.commit = "b")),
      /the commit changed/
    )
  })

  it("does not count an allowed skip as a pass", async () => {
    const name = "system: database-store: CockroachDB in a container"
    const skip = { exit: 0, output: `${ALLOWED_SKIP}\n0 passed, 0 failed, 1 skipped` }
    assert.isFalse((await new FakeCheckout().run(["--scheduled=1/1", name], () => skip)).hasPassed)
    const all = await new FakeCheckout().run(["--scheduled=1/1"], (step) => (step.name === name ? skip : undefined))
    assert.isTrue(all.hasPassed)
    assert.include(all.text, `${SCHEDULED.length - 1} passed, 0 failed, 1 skipped`)
  })
})
