/**
 * Goal: the release test reports a pass only for work that has passed on this commit, however often it is interrupted.
 * Method: the real plan, loop and report run on a checkout in memory, whose runners print scripted output.
 */
import { rejects } from "node:assert/strict"
import { mkdtempSync, rmSync, statSync, truncateSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setImmediate } from "node:timers/promises"
import { assert, describe, it, onTestFinished } from "vitest"
import { estimateMs } from "../../release/estimate.ts"
import { appendResult, readResults, type Result } from "../../release/journal.ts"
import { parseOptions } from "../../release/options.ts"
import { consecutiveSeeds, createPlan, remainingSteps } from "../../release/plan.ts"
import { runSteps } from "../../release/run-steps.ts"
import { type Execution, judge, mutationStep, quickStep, seedStep, type Step } from "../../release/step.ts"
import { summarize } from "../../release/summary.ts"
import { judgeFailure } from "../../simulation/mutations/outcome.ts"

const CATALOG = {
  systemTests: ["one", "two"].map((name) => ({ name, deadlineMs: 1_000 })),
  mutations: ["bug"],
  scenarioCount: 300
}
const ALLOWED_SKIP = "SKIP database-store: CockroachDB in a container: no engine"
const FAILURE = { exit: 1, output: "FAILED order: wrong\n  again: npm run simulate" }

const planOf = (args: string[] = [], commit = "a") => createPlan(CATALOG, parseOptions(args, {}), commit)

const coverageText = (uncovered?: string): string =>
  uncovered === undefined
    ? "swarm: 3 of 3 pairs of features were exercised\n"
    : `swarm: 2 of 3 pairs of features were exercised\nuncovered pairs:\n  ${uncovered}\n`

const passOf = ({ kind, seeds }: Step, uncovered?: string): Execution => ({
  exit: 0,
  output: {
    check: "all checks passed",
    quick: "      Tests  5 passed (5)",
    system: "1 passed, 0 failed, 0 skipped",
    mutation: "caught bug: order",
    seeds: `${seeds?.count} of ${seeds?.count} seeds in 1.0 s\n${coverageText(uncovered)}`
  }[kind]
})

const mutantExecutionOf = (check: "order" | "doubled", attempt: number, message = "wrong"): Execution => {
  const mutation = { name: "bug", doc: "", edits: [], scenario: "calm", caughtBy: ["order"] } as const
  const { isCaught, text } = judgeFailure(mutation, { check, message }, { seed: 7, attempt })
  return { exit: isCaught ? 0 : 1, output: text }
}

class FakeCheckout {
  commit = "a"
  readonly results: Result[] = []

  /** A step passes unless `script` returns something else for it. */
  async run(args: string[] = [], script?: (step: Step, index: number) => Execution | undefined) {
    const plan = planOf(args, this.commit)
    const ran: Step[] = []
    const lines: string[] = []
    const checkout = {
      cores: 2,
      readCleanCommit: () => this.commit,
      execute: async (step: Step) => ({
        ...(script?.(step, ran.length) ?? passOf(step)),
        logFile: `${ran.push(step)}.log`
      }),
      readResults: () => this.results,
      appendResult: (result: Result) => void this.results.push(result)
    }
    await runSteps(plan, checkout, (line) => lines.push(line))
    return { ran, lines, ...summarize(plan, this.results) }
  }
}

const ALL_STEPS = remainingSteps(planOf(), [])

describe("a step of the release test", () => {
  it("fails if its runner is silent, exits with an error, or skips a part", () => {
    for (const step of ALL_STEPS) {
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
    ["3 of 13 seeds in 1.0 s", seedStep("seeds", "all", { from: 1, count: 13 })],
    ["13 of 13 seeds in 1.0 s", seedStep("seeds", "swarm", { from: 1, count: 13 })],
    [mutantExecutionOf("doubled", 1).output, mutationStep("bug")],
    [mutantExecutionOf("order", 1, "ReferenceError: old is not defined").output, mutationStep("bug")],
    ["FAILED bug survives 400 seeds of calm", mutationStep("bug")],
    ["      Tests  no tests", quickStep]
  ])("fails if its runner reports %s", (output, step) => {
    assert.equal(judge(step, { exit: 0, output }).outcome, "failed")
  })
})

describe("the release test", () => {
  it("resumes at the step that was interrupted", async () => {
    for (const killedAt of ALL_STEPS.keys()) {
      const checkout = new FakeCheckout()
      await rejects(
        checkout.run([], (_, index) => (index === killedAt ? assert.fail("killed") : undefined)),
        /killed/
      )
      assert.isFalse(summarize(planOf(), checkout.results).hasPassed)
      const { ran, lines, text } = await checkout.run()
      assert.deepEqual(ran, ALL_STEPS.slice(killedAt))
      assert.include(lines[0], `step ${killedAt + 1} of 20, about`)
      assert.match(
        text,
        /^2000 of 2000 .*\n.*every pair.*\n2000 of 2000 .*\ncommit a passed the release test\n8 passed, 0 failed, 0 skipped$/
      )
    }
  })

  it("runs one mutation on each core, and every other step alone", async () => {
    const plan = createPlan({ ...CATALOG, mutations: ["a", "b", "c"] }, parseOptions([], {}), "a")
    const running = new Set<Step>()
    const overlaps: string[] = []
    const execute = async (step: Step) => {
      if (running.add(step).size > 1) overlaps.push(Array.from(running, ({ name }) => name).join(", "))
      await setImmediate()
      running.delete(step)
      return { ...passOf(step), logFile: "" }
    }
    const checkout = { cores: 2, execute, readCleanCommit: () => "a", readResults: () => [], appendResult: () => {} }
    await runSteps(plan, checkout, () => {})
    assert.deepEqual(overlaps, ["mutation: a, mutation: b", "mutation: b, mutation: c"])
  })

  it.each([
    ["order", 1, /^commit a passed/],
    ["order", 3, /^HINT bug needed 3 seeds: set its firstSeed to 7\ncommit a passed/],
    ["doubled", 3, /FAILED bug fails an unlisted check, doubled.*did not pass/s]
  ] as const)("reports a mutation that fails %s in attempt %i", async (check, attempt, report) => {
    assert.match((await new FakeCheckout().run(["mutation"], () => mutantExecutionOf(check, attempt))).text, report)
  })

  it("runs everything again for another commit, with other seeds", async () => {
    const checkout = new FakeCheckout()
    await checkout.run()
    checkout.commit = "b"
    const { ran } = await checkout.run()
    assert.lengthOf(ran, ALL_STEPS.length)
    assert.notEqual(ran.at(-1)!.seeds!.from, ALL_STEPS.at(-1)!.seeds!.from)
  })

  it("discards the result of a step during which the commit changed", async () => {
    const checkout = new FakeCheckout()
    await rejects(
      checkout.run([], () => void (checkout.commit = "b")),
      /the commit changed/
    )
    assert.isEmpty(checkout.results)
  })

  it("continues after a failure, and still reports it after a retry has passed", async () => {
    const checkout = new FakeCheckout()
    const first = await checkout.run([], (step) => (step === quickStep ? FAILURE : undefined))
    assert.isFalse(first.hasPassed)
    const { ran, text } = await checkout.run()
    assert.deepEqual(ran, [quickStep])
    assert.include(text, "FAILED EARLIER quick tests")
  })

  it("does not count an allowed skip as a pass", async () => {
    const checkout = new FakeCheckout()
    const skip = { exit: 0, output: `${ALLOWED_SKIP}\n0 passed, 0 failed, 1 skipped` }
    assert.isFalse((await checkout.run(["system: one"], () => skip)).hasPassed)
    const { hasPassed, text } = await checkout.run([], ({ name }) => (name === "system: one" ? skip : undefined))
    assert.isTrue(hasPassed)
    assert.includeMembers(text.split("\n"), [ALLOWED_SKIP, "7 passed, 0 failed, 1 skipped"])
  })

  it("restarts the count of seeds at the batch that failed", async () => {
    const checkout = new FakeCheckout()
    const first = await checkout.run(["seeds: all"], (_, index) => (index === 2 ? FAILURE : undefined))
    assert.lengthOf(first.ran, 3)
    assert.match(first.text, /again: npm run simulate\n.*\n0 of 2000 .*\ncommit a did not pass/)
    const { ran } = await checkout.run(["seeds: all"])
    assert.deepEqual(ran[0], first.ran[2])
    assert.deepEqual(
      ran.map(({ seeds }) => seeds!.count),
      [300, 300, 300, 300, 300, 300, 200]
    )
  })

  it("requires every pair of features from the seeds of swarm since the last failure", async () => {
    const checkout = new FakeCheckout()
    const first = await checkout.run(["seeds"], (_, index) => (index === 1 ? FAILURE : undefined))
    assert.match(first.text, /^0 of 2000 .*\(swarm\)\n2000 of 2000 .*\(all\)$/m)
    const second = await checkout.run(["seeds"], (step) => passOf(step, "a + b"))
    assert.isFalse(second.hasPassed)
    assert.include(second.text, "FAIL no seed exercised a + b:")
    const third = await checkout.run(["seeds: swarm", "--seeds=2050"], (step) => passOf(step, "a + c"))
    assert.lengthOf(third.ran, 1)
    assert.isTrue(third.hasPassed)
  })

  it("counts neither repeated seeds nor the seeds of other scenarios", async () => {
    const checkout = new FakeCheckout()
    await checkout.run(["seeds", "--seeds=10"])
    await checkout.run(["seeds", "--scenario=cuts"])
    assert.equal(consecutiveSeeds(planOf(), [...checkout.results, ...checkout.results], planOf().series[1]!).count, 10)
  })

  it.each(["check", "--shard=1/2", "--seeds=1999", "--scenario=cuts"])(
    "reports that %s is only a part",
    async (arg) => {
      assert.include((await new FakeCheckout().run([arg])).text, "passed the selected part")
    }
  )

  it("gives each step to one shard, and different seeds to each shard", () => {
    const plans = [1, 2, 3].map((index) => planOf([`--shard=${index}/3`]))
    assert.sameDeepMembers(
      plans.flatMap(({ steps }) => steps),
      [...planOf().steps]
    )
    const series = plans.flatMap((plan) => plan.series)
    assert.deepEqual(
      series.map(({ scenario, required }) => `${scenario} ${required}`),
      ["all 667", "all 667", "swarm 2000", "all 667"]
    )
    const seeds = series.flatMap(({ first, required }) => Array.from({ length: required }, (_, i) => first + i))
    assert.equal(new Set(seeds).size, 4_001)
  })

  it("refuses input that would test less than it seems to", () => {
    for (const shard of ["0/2", "3/2", "2"]) assert.throws(() => planOf(["--shard", shard]), /--shard must be/)
    for (const seeds of ["0", "1.5", "many"]) assert.throws(() => planOf(["--seeds", seeds]), /--seeds must be/)
    assert.throws(() => planOf(["check", "sytem"]), /starts with "sytem"/)
    assert.throws(() => planOf(["check", "--shard=2/2"]), /no steps/)
    assert.throws(() => parseOptions([], { MERIDIAN_TEST_CLIENTS: "Java" }), /MERIDIAN_TEST_CLIENTS.*unset/)
    assert.throws(() => createPlan({ ...CATALOG, mutations: ["x", "x"] }, parseOptions([], {}), "a"), /two steps/)
  })
})

describe("the results of the release test", () => {
  const result: Result = {
    commit: "old",
    kind: "mutation",
    name: "mutation: a",
    outcome: "passed",
    notes: [],
    durationMs: 20_000,
    logFile: "a.log"
  }

  it("survive a line that a crash has cut short", () => {
    const directory = mkdtempSync(join(tmpdir(), "meridian-journal-"))
    onTestFinished(() => rmSync(directory, { recursive: true }))
    const file = join(directory, "results.jsonl")
    for (const name of ["a", "b"]) appendResult(file, { ...result, name })
    truncateSync(file, statSync(file).size - 5)
    appendResult(file, { ...result, name: "c" })
    assert.deepEqual(
      readResults(file).map(({ name }) => name),
      ["a", "c"]
    )
  })

  it("give an estimate from a step's last pass, or else from its kind", () => {
    const results: Result[] = [
      result,
      { ...result, outcome: "failed", durationMs: 1 },
      { ...result, kind: "seeds", name: "seeds", seeds: { from: 1, count: 10 } }
    ]
    assert.equal(estimateMs([mutationStep("a")], results), 20_000)
    assert.equal(estimateMs([mutationStep("b")], results), 25_000)
    assert.equal(estimateMs([mutationStep("a"), mutationStep("b")], results, 2), 22_500)
    assert.equal(estimateMs([seedStep("seeds", "all", { from: 11, count: 3 })], results), 6_000)
  })
})
