/**
 * A step is one command of an existing runner. This file defines the steps, and judges their output [pure].
 *
 * Exit code 0 is not enough for a pass: the runner must also report that it has done the requested work.
 */
import { type Mutation } from "../simulation/mutations/mutation.ts"
import { parseUncovered } from "../simulation/swarm/coverage.ts"
import { findSkips, findUnexpectedSkips } from "../skips.mjs"
import { type Execution } from "./execute.ts"

const LAUNCHER = [process.execPath, "bin/run.mjs"]
const FAILURE_LINES_MAX = 30

export interface Step {
  readonly name: string
  /** It runs in the root of the repository. */
  readonly command: readonly string[]
  /** The line with which the runner reports success. */
  readonly success: RegExp
  /** The seeds must exercise every pair of features, and every simulated command and log effect. */
  readonly requiresCoverage?: true
}

export interface Verdict {
  readonly outcome: "passed" | "failed" | "skipped"
  /** The reasons for a failure. For the other outcomes, the allowed skips. */
  readonly notes: readonly string[]
}

export const ciStep: Step = { name: "ci", command: [".ci/run"], success: /^[1-9]\d* passed, 0 failed, \d+ skipped$/m }

export const systemStep = (name: string): Step => ({
  name: `system: ${name}`,
  command: [...LAUNCHER, "test:system", "--exact", name],
  success: /^1 passed, 0 failed, 0 skipped$/m
})

export const seedsStep = (scenario: string, from: number, count: number): Step => ({
  name: `seeds: ${scenario}`,
  command: [...LAUNCHER, "simulate", `--scenario=${scenario}`, `--from=${from}`, `--seeds=${count}`],
  success: new RegExp(`^${count} of ${count} seeds in `, "m")
})

export const mutationsStep = (scenario: string, from: number, mutations: readonly Mutation[]): Step => ({
  name: `mutations: ${scenario}`,
  command: [...LAUNCHER, "simulate", `--from=${from}`, "--mutations", ...mutations.map(({ name }) => name)],
  success: new RegExp(`^${mutations.length} of ${mutations.length} mutations were caught$`, "m")
})

const failed = (...notes: readonly string[]): Verdict => ({ outcome: "failed", notes })

export function judge(step: Step, { exit, output }: Execution): Verdict {
  if (exit !== 0) {
    const failures = output.match(/^( ?FAIL(ED)?| +again:) .*/gm)?.slice(0, FAILURE_LINES_MAX) ?? []
    return failed(typeof exit === "number" ? `exit code ${exit}` : exit, ...failures)
  }
  const unexpected: string[] = findUnexpectedSkips(output)
  if (unexpected.length > 0) return failed(...unexpected.map((skip) => `unexpected skip: ${skip}`))
  const uncovered = step.requiresCoverage ? parseUncovered(output) : []
  if (uncovered === undefined) return failed("the runner did not report its coverage")
  if (uncovered.length > 0) return failed(`no seed exercised ${uncovered.join(", ")}: make them more likely`)
  const notes: string[] = findSkips(output).map((skip: string) => `skipped ${skip}`)
  if (step.success.test(output)) return { outcome: "passed", notes }
  if (notes.length > 0 && /^0 passed, 0 failed, 1 skipped$/m.test(output)) return { outcome: "skipped", notes }
  return failed("the runner exited with 0, but did not report a pass")
}
