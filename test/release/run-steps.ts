/**
 * Runs the remaining steps, and prints the progress. Steps of different kinds never run at the same time.
 *
 * A result is recorded only if the checkout still has the planned commit and a clean tree when the step ends.
 */
import { runConcurrently } from "../simulation/runner/concurrently.ts"
import { estimateMs, formatDuration } from "./estimate.ts"
import { type Result } from "./journal.ts"
import { releaseLimits } from "./limits.ts"
import { type Plan, remainingSteps } from "./plan.ts"
import { type Execution, judge, concurrencyOf, type Step, titleOf } from "./step.ts"

export interface Checkout {
  readonly cores: number
  /** Throws if the tree has uncommitted changes. */
  readonly readCleanCommit: () => string
  readonly execute: (step: Step) => Promise<Execution & { readonly logFile: string }>
  readonly readResults: () => readonly Result[]
  readonly appendResult: (result: Result) => void
}

const LABELS = { passed: "PASS", failed: "FAIL", skipped: "SKIP" } as const

export async function runSteps(plan: Plan, checkout: Checkout, print: (line: string) => void): Promise<void> {
  const steps = remainingSteps(plan, checkout.readResults())
  const total = remainingSteps(plan, []).length
  const failedNames = new Set<string>()
  const runStep = async (step: Step): Promise<void> => {
    // After a batch has failed, skip the rest of its series, because those seeds would not be consecutive.
    if (failedNames.has(step.name)) return
    const index = steps.indexOf(step)
    const results = checkout.readResults()
    const stepMs = estimateMs([step], results)
    const laterMs = estimateMs(steps.slice(index + 1), results, checkout.cores)
    const startedMs = performance.now()
    const elapsedMs = (): number => Math.round(performance.now() - startedMs)
    const timeLeft = (): string => `about ${formatDuration(laterMs + Math.max(0, stepMs - elapsedMs()))} left`
    print(`RUN  ${titleOf(step)} [step ${total - steps.length + index + 1} of ${total}, ${timeLeft()}]`)
    const progress = setInterval(
      () => print(`     running for ${formatDuration(elapsedMs())} [${timeLeft()}]`),
      releaseLimits.progressIntervalMs
    )
    const { logFile, ...execution } = await checkout.execute(step).finally(() => clearInterval(progress))

    const commit = checkout.readCleanCommit()
    if (commit !== plan.commit) throw new Error(`the commit changed during a step: check out ${plan.commit} to resume`)
    const { kind, name, seeds } = step
    const result = { commit, kind, name, seeds, ...judge(step, execution), durationMs: elapsedMs(), logFile }
    checkout.appendResult(result)
    print(`${LABELS[result.outcome]} ${titleOf(step)} (${formatDuration(result.durationMs)})`)
    if (result.outcome !== "failed") return
    const lastLines = execution.output.trimEnd().split("\n").slice(-releaseLimits.failureLinesShown)
    for (const line of [...lastLines, ...result.notes]) print(`     ${line}`)
    failedNames.add(name)
  }
  for (const [kind, ofKind] of Map.groupBy(steps, (step) => step.kind)) {
    await runConcurrently(ofKind, concurrencyOf(kind, checkout.cores), runStep)
  }
}
