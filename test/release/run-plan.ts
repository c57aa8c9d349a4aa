/** Runs the steps of a plan one at a time, within the plan's time, and prints their results. */
import { type Execution } from "./execute.ts"
import { type Plan } from "./plan.ts"
import { judge, type Step, type Verdict } from "./step.ts"

export interface Checkout {
  /** Throws if the tree has uncommitted changes. */
  readonly readCleanCommit: () => string
  readonly execute: (step: Step, deadlineMs: number) => Promise<Execution & { readonly logFile: string }>
  readonly nowMs: () => number
  readonly print: (line: string) => void
}

const MINUTE_MS = 60_000
const LABELS = { passed: "PASS", failed: "FAIL", skipped: "SKIP" } as const

/** Returns whether the commit has passed. Later steps still run after a failure, so that one run shows all failures. */
export async function runPlan(
  { scope, steps, minutesMax }: Plan,
  commit: string,
  checkout: Checkout
): Promise<boolean> {
  const { nowMs, print } = checkout
  const startedMs = nowMs()
  const minutesSince = (ms: number): string => `${((nowMs() - ms) / MINUTE_MS).toFixed(1)} min`

  const runStep = async (step: Step): Promise<Verdict> => {
    const leftMs = startedMs + minutesMax * MINUTE_MS - nowMs()
    if (leftMs <= 0) return { outcome: "failed", notes: [`not run, because the ${minutesMax} minutes were over`] }
    const { logFile, ...execution } = await checkout.execute(step, leftMs)
    if (checkout.readCleanCommit() !== commit) throw new Error("the commit changed during a step")
    const { outcome, notes } = judge(step, execution)
    return { outcome, notes: outcome === "failed" ? [...notes, `log: ${logFile}`] : notes }
  }

  const count = { passed: 0, failed: 0, skipped: 0 }
  for (const [index, step] of steps.entries()) {
    print(`RUN  ${step.name} [step ${index + 1} of ${steps.length}]`)
    const stepStartedMs = nowMs()
    const { outcome, notes } = await runStep(step)
    count[outcome]++
    print(`${LABELS[outcome]} ${step.name} (${minutesSince(stepStartedMs)})`)
    for (const note of notes) print(`     ${note}`)
  }
  const hasPassed = count.failed === 0 && count.passed > 0
  print(`commit ${commit} ${hasPassed ? "passed" : "did not pass"} ${scope} (${minutesSince(startedMs)})`)
  print(`${count.passed} passed, ${count.failed} failed, ${count.skipped} skipped`)
  return hasPassed
}
