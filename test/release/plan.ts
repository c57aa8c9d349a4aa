/**
 * Decides which steps a run needs, and which of them remain after earlier runs of the same commit [pure].
 *
 * The first seed is a hash of the commit, so every commit gets fresh seeds. After a failure, the count of consecutive
 * seeds restarts at the failed batch. Running the test again therefore cannot avoid a seed that fails.
 *
 * The seeds of `swarm` must also exercise every pair of features, and every simulated command and log effect. No shard
 * knows the results of another, so the last shard runs all of those seeds.
 */
import { createHash } from "node:crypto"
import { type Result } from "./journal.ts"
import { releaseLimits } from "./limits.ts"
import { type Options, selectsEverything } from "./options.ts"
import { checkStep, mutationStep, quickStep, type SeedRange, seedStep, type Step, SWARM, systemStep } from "./step.ts"

export interface Catalog {
  readonly systemTests: ReadonlyArray<{ readonly name: string; readonly deadlineMs: number }>
  readonly mutations: readonly string[]
  readonly scenarioCount: number
}

export interface Plan {
  readonly commit: string
  readonly isComplete: boolean
  /** All selected steps except the batches of seeds, which depend on earlier results. */
  readonly steps: readonly Step[]
  readonly series: readonly Series[]
}

export interface Series {
  readonly name: string
  readonly scenario: string
  readonly first: number
  readonly required: number
  readonly batchSize: number
}

export function createPlan(catalog: Catalog, options: Options, commit: string): Plan {
  const { names, shard } = options
  const steps = [
    checkStep,
    quickStep,
    ...catalog.systemTests.map(({ name, deadlineMs }) => systemStep(name, deadlineMs)),
    ...catalog.mutations.map(mutationStep)
  ]
  const series = listSeries(catalog, options, commit)
  checkNames(
    [...steps, ...series].map(({ name }) => name),
    names
  )
  const isSelected = ({ name }: Step | Series): boolean =>
    names.length === 0 || names.some((prefix) => name.startsWith(prefix))
  const own = {
    steps: steps.filter(isSelected).filter((_, index) => index % shard.count === shard.index - 1),
    series: series.filter(isSelected).filter(({ required }) => required > 0)
  }
  if (own.steps.length + own.series.length === 0) throw new Error("this shard has no steps: use fewer shards")
  return { commit, isComplete: selectsEverything(options), ...own }
}

function listSeries({ scenarioCount }: Catalog, { shard, scenario, seeds }: Options, commit: string): Series[] {
  const swarm = {
    name: `seeds: ${SWARM}`,
    scenario: SWARM,
    required: shard.index === shard.count ? seeds : 0,
    batchSize: releaseLimits.batchSeeds
  }
  const rotation = {
    name: `seeds: ${scenario}${shard.count === 1 ? "" : `, shard ${shard.index}/${shard.count}`}`,
    scenario,
    required: Math.ceil(seeds / shard.count),
    // Each batch starts with the first scenario, so any other size would favor some scenarios.
    batchSize: Math.ceil(releaseLimits.batchSeeds / scenarioCount) * scenarioCount
  }
  return (scenario === "all" ? [swarm, rotation] : [scenario === SWARM ? swarm : rotation]).map((series) => ({
    ...series,
    first: createHash("sha256").update(`${commit} ${series.name}`).digest().readUInt32BE() >>> 2
  }))
}

function checkNames(names: readonly string[], prefixes: readonly string[]): void {
  const repeated = names.find((name, index) => names.indexOf(name) !== index)
  if (repeated !== undefined) throw new Error(`two steps are named "${repeated}": rename one of them`)
  const unknown = prefixes.find((prefix) => !names.some((name) => name.startsWith(prefix)))
  if (unknown !== undefined) throw new Error(`no step's name starts with "${unknown}": --list shows the names`)
}

/** Returns a step's results for the planned commit, oldest first. */
export const attemptsOf = (plan: Plan, results: readonly Result[], name: string): Result[] =>
  results.filter((result) => result.commit === plan.commit && result.name === name)

/** Returns the seeds that have passed since the last failure. A seed that has run twice counts once. */
export function consecutiveSeeds(plan: Plan, results: readonly Result[], series: Series): SeedRange {
  let from = series.first
  let count = 0
  for (const { outcome, seeds } of attemptsOf(plan, results, series.name)) {
    if (outcome !== "passed") [from, count] = [seeds!.from, 0]
    else if (seeds!.from === from + count) count += seeds!.count
  }
  return { from, count }
}

/** Returns the pairs, commands and effects that no batch since the last failure has exercised. Needs one pass. */
export function findUncovered(plan: Plan, results: readonly Result[], series: Series): string[] {
  const attempts = attemptsOf(plan, results, series.name)
  const passes = attempts.slice(attempts.findLastIndex(({ outcome }) => outcome !== "passed") + 1)
  return [...passes.map((pass) => new Set(pass.uncovered)).reduce((left, right) => left.intersection(right))]
}

/** Failed and skipped steps run again, because the machine may now have what they need. */
export function remainingSteps(plan: Plan, results: readonly Result[]): Step[] {
  const steps = plan.steps.filter(({ name }) => attemptsOf(plan, results, name).at(-1)?.outcome !== "passed")
  for (const series of plan.series) {
    const { name, scenario, required, batchSize } = series
    const { from, count } = consecutiveSeeds(plan, results, series)
    for (let done = count; done < required; done += batchSize) {
      steps.push(seedStep(name, scenario, { from: from + done, count: Math.min(batchSize, required - done) }))
    }
  }
  return steps
}
