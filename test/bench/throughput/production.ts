/**
 * Measures the production cases. One agent of each build serves all of them, and the cases and builds take turns.
 *
 * All topics are produced first. The agent then restarts, and warms up its code by consuming the topics of the warm-up.
 * After that it serves each measured topic twice: first from the buckets, and then from its cache.
 */
import { join } from "node:path"
import { runLoad } from "../../peers/load/load.ts"
import { type Plan, type ProductionCase } from "./cases.ts"
import { measureStep, runRounds, type Sample, type Step } from "./measure.ts"
import { type ProductionAgent, startProductionAgent } from "./production-agent.ts"
import { profiledEnvironment } from "./profile.ts"
import { printProduction } from "./report.ts"

interface Pair {
  readonly each: ProductionCase
  readonly agent: ProductionAgent
}

const WARM_UP_MS = 5_000
/** Consuming a topic twice takes about as long as producing it. */
const PRODUCING_SHARE = 0.5

export async function measureProduction(plan: Plan, endMs: number): Promise<Sample[]> {
  if (plan.productions.length === 0) return []
  await using started = new AsyncDisposableStack()
  const agents: ProductionAgent[] = []
  for (const build of plan.builds) {
    const dir = join(plan.dir, `production-${build.name}`)
    agents.push(started.use(await startProductionAgent(dir, build, profiledEnvironment(plan, build.name))))
  }
  const pairs = plan.productions.flatMap((each) => agents.map((agent) => ({ each, agent })))
  const warmUps = await warmUp(plan, pairs)

  const samples: Sample[] = []
  const producingEndMs = performance.now() + (endMs - performance.now()) * PRODUCING_SHARE
  const rounds = await runRounds(plan, producingEndMs, async (round) => {
    for (const pair of pairs) samples.push(await measure(plan, pair, "produce", round))
  })
  printProduction(samples, ["produce"])

  await Promise.all(agents.map((agent) => agent.restart()))
  for (let round = 1 - warmUps; round <= rounds; round++) {
    for (const pair of pairs) {
      const reads = [await measure(plan, pair, "consume-cold", round), await measure(plan, pair, "consume-warm", round)]
      if (round > 0) samples.push(...reads)
    }
  }
  printProduction(samples, ["consume-cold", "consume-warm"])
  return samples
}

/** Produces in the rounds 0, -1 and so on, and returns the number of these rounds. */
async function warmUp(plan: Plan, pairs: readonly Pair[]): Promise<number> {
  const endMs = performance.now() + (plan.quick ? 0 : WARM_UP_MS)
  let warmUps = 0
  do {
    for (const pair of pairs) await measure(plan, pair, "produce", -warmUps)
    warmUps++
  } while (performance.now() < endMs)
  return warmUps
}

async function measure(plan: Plan, { each, agent }: Pair, step: Step, round: number): Promise<Sample> {
  const target = agent.target(`${each.name}.${round}`, each.hasTls)
  const records = round > 0 ? plan.records : Math.min(plan.records, 150_000)
  if (step === "produce") await runLoad("create", { ...target, partitions: each.partitions })
  const before = await agent.sink.readCounters()
  const sample = await measureStep(
    plan,
    { case: each, side: agent.name, target, pids: [agent.pid()], records, round },
    step
  )
  const after = await agent.sink.readCounters()
  const counter = step === "produce" ? "putBytes" : "getBytes"
  return { ...sample, bucketBytes: after[counter] - before[counter] }
}
