/**
 * A step is one command of an existing runner. This file defines the steps, and judges their output [pure].
 *
 * Exit code 0 is not enough for a pass: the runner must also report that it has done the requested work.
 */
import { findHint } from "../simulation/mutations/outcome.ts"
import { mutantArgsOf } from "../simulation/mutations/run-mutations.ts"
import { parseUncovered } from "../simulation/swarm/coverage.ts"
import { findSkips, findUnexpectedSkips } from "../skips.mjs"
import { releaseLimits } from "./limits.ts"

export const SWARM = "swarm"
export const LAUNCHER = "bin/run.mjs"

export type Kind = "check" | "quick" | "system" | "mutation" | "seeds"

export interface SeedRange {
  readonly from: number
  readonly count: number
}

export interface Step {
  readonly kind: Kind
  /** All batches of one series of seeds have the same name. */
  readonly name: string
  readonly seeds?: SeedRange | undefined
  /** The arguments of Node. */
  readonly args: readonly string[]
  readonly deadlineMs: number
  /** The line with which the runner reports success. */
  readonly success: RegExp
  /** If true, the runner must also report what its seeds have not exercised. */
  readonly reportsCoverage?: boolean
}

export interface Execution {
  /** The exit code, or the reason why there is none. */
  readonly exit: number | string
  readonly output: string
}

export interface Verdict {
  readonly outcome: "passed" | "failed" | "skipped"
  /** The reasons for a failure. For the other outcomes, the allowed skips. */
  readonly notes: readonly string[]
  readonly uncovered?: readonly string[] | undefined
  /** The advice for a mutation whose `firstSeed` is out of date. */
  readonly hint?: string | undefined
}

export const checkStep: Step = {
  kind: "check",
  name: "check",
  args: [LAUNCHER, "check"],
  deadlineMs: releaseLimits.checkDeadlineMs,
  success: /^all checks passed$/m
}

export const quickStep: Step = {
  kind: "quick",
  name: "quick tests",
  args: [LAUNCHER, "test"],
  deadlineMs: releaseLimits.quickTestsDeadlineMs,
  success: /^ *Tests +[1-9]\d* passed/m
}

export const systemStep = (name: string, deadlineMs: number): Step => ({
  kind: "system",
  name: `system: ${name}`,
  args: [LAUNCHER, "test:system", "--exact", name],
  deadlineMs: deadlineMs + releaseLimits.systemRunnerMs,
  success: /^1 passed, 0 failed, 0 skipped$/m
})

export const mutationStep = (name: string): Step => ({
  kind: "mutation",
  name: `mutation: ${name}`,
  args: mutantArgsOf(name),
  deadlineMs: releaseLimits.simulationDeadlineMs,
  success: /^caught \S+: /m
})

export const seedStep = (name: string, scenario: string, seeds: SeedRange): Step => ({
  kind: "seeds",
  name,
  seeds,
  args: [
    LAUNCHER,
    "simulate",
    `--scenario=${scenario}`,
    `--from=${seeds.from}`,
    `--seeds=${seeds.count}`,
    "--failures=1"
  ],
  deadlineMs: releaseLimits.simulationDeadlineMs,
  success: new RegExp(`^${seeds.count} of ${seeds.count} seeds in `, "m"),
  reportsCoverage: scenario === SWARM
})

/** Returns how many steps run at once. A mutation uses one core. Other steps use all cores, or depend on real time. */
export const concurrencyOf = (kind: Kind, cores: number): number => (kind === "mutation" ? cores : 1)

export const titleOf = ({ name, seeds }: Pick<Step, "name" | "seeds">): string =>
  seeds === undefined ? name : `${name}, ${seeds.count} from ${seeds.from}`

export function judge(step: Step, { exit, output }: Execution): Verdict {
  if (exit !== 0) {
    const failures = output.match(/^( ?FAIL(ED)?| +again:) .*/gm)?.slice(0, releaseLimits.failureLinesShown) ?? []
    return { outcome: "failed", notes: [typeof exit === "number" ? `exit code ${exit}` : exit, ...failures] }
  }
  const unexpected: string[] = findUnexpectedSkips(output)
  if (unexpected.length > 0) return { outcome: "failed", notes: unexpected.map((skip) => `unexpected skip: ${skip}`) }
  const notes: string[] = findSkips(output)
  const uncovered = parseUncovered(output)
  if (step.reportsCoverage && uncovered === undefined)
    return { outcome: "failed", notes: ["the runner did not report its coverage"] }
  if (step.success.test(output)) return { outcome: "passed", notes, uncovered, hint: findHint(output) }
  if (notes.length > 0 && /^0 passed, 0 failed, 1 skipped$/m.test(output)) return { outcome: "skipped", notes }
  return { outcome: "failed", notes: ["the runner exited with 0, but did not report a pass"] }
}
