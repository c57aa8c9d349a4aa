/** The final report, which covers all runs of the commit [pure]. */
import { type Result } from "./journal.ts"
import { releaseLimits } from "./limits.ts"
import { attemptsOf, consecutiveSeeds, findUncovered, type Plan } from "./plan.ts"
import { SWARM, titleOf } from "./step.ts"

export interface Summary {
  readonly hasPassed: boolean
  readonly text: string
}

export function summarize(plan: Plan, results: readonly Result[]): Summary {
  const { steps } = plan
  const outcomes = steps.map(({ name }) => attemptsOf(plan, results, name).at(-1)?.outcome ?? "failed")
  const hints = steps.flatMap(({ name }) => attemptsOf(plan, results, name).at(-1)?.hint ?? [])
  const lines = [...hints, ...steps.flatMap(({ name }) => describeAttempts(attemptsOf(plan, results, name)))]
  for (const series of plan.series) {
    const attempts = attemptsOf(plan, results, series.name)
    const { from, count } = consecutiveSeeds(plan, results, series)
    outcomes.push(count >= series.required ? "passed" : "failed")
    lines.push(
      ...describeAttempts(attempts),
      `${count} of ${series.required} consecutive seeds passed, from ${from} (${series.scenario})`
    )
    if (series.scenario !== SWARM || count < releaseLimits.seeds) continue
    const uncovered = findUncovered(plan, results, series)
    outcomes.push(uncovered.length === 0 ? "passed" : "failed")
    lines.push(
      uncovered.length === 0
        ? "the seeds exercised every pair of features, and every simulated command and log effect"
        : `FAIL no seed exercised ${uncovered.join(", ")}: raise --seeds to continue, or make them more likely`
    )
  }
  const countOf = (outcome: Result["outcome"]): number => outcomes.filter((each) => each === outcome).length
  const hasPassed = countOf("failed") === 0 && countOf("passed") > 0
  const scope = plan.isComplete ? "the release test" : "the selected part of the release test"
  lines.push(
    `commit ${plan.commit} ${hasPassed ? "passed" : "did not pass"} ${scope}`,
    `${countOf("passed")} passed, ${countOf("failed")} failed, ${countOf("skipped")} skipped`
  )
  return { hasPassed, text: lines.join("\n") }
}

/** A failure stays in the report after a later attempt has passed, because it may be a rare bug. */
function describeAttempts(attempts: readonly Result[]): string[] {
  return attempts.flatMap((result) => {
    const isLast = result === attempts.at(-1)
    if (result.outcome !== "failed") return isLast ? result.notes.map((skip) => `SKIP ${skip}`) : []
    const details = [...result.notes, `log: ${result.logFile}`].map((line) => `  ${line}`)
    return [`${isLast ? "FAIL" : "FAILED EARLIER"} ${titleOf(result)}`, ...details]
  })
}
