/**
 * Measures the CPU time that three agents and three Kafka brokers need for the same job.
 *
 * The sides run at the same time, and take turns. Kafka runs through all cases, because its JIT compiler needs long to
 * warm up. test/bench/README.md describes the method, the flags and the columns.
 */
import { sumOf } from "#core/model/collections/sum-of.ts"
import { kafkaMissing } from "../../peers/apache-kafka/installation.ts"
import { micromambaMissing } from "../../peers/conda-programs.ts"
import { franzGoMissing } from "../../peers/franz-go/franz-go.ts"
import { installLoad } from "../../peers/load/load.ts"
import { postgresMissing } from "../../peers/postgres/postgres.ts"
import { type Benchmark } from "../benchmark.ts"
import { type Case, CASES, makePlan, type Plan } from "./cases.ts"
import { type Sample, takeTurn } from "./measure.ts"
import { figuresOf, printSamples } from "./report.ts"
import { type Side, startKafkaSide, startMeridianSide } from "./sides.ts"
import { printTargets } from "./targets.ts"

/** A side is warm when a turn needs at least this share of the previous turn's CPU time, including the compilers. */
const WARM_SHARE = 0.9
const WARM_UP_TURNS_MAX = 6
/** New processes compile for a while, and V8 shrinks the heap of each new thread after half a minute. */
const FIRST_WARM_UP_MS = 45_000

export const produceConsume: Benchmark = {
  name: "produce-consume",
  // Without Kafka, the benchmark still measures Meridian.
  needsKafka: false,
  missing: async () => micromambaMissing() ?? postgresMissing() ?? (await franzGoMissing()),
  run: async (options) => {
    if (options.cases?.includes("list")) {
      for (const { name } of CASES) console.log(`  ${name}`)
      return {}
    }
    const plan = await makePlan(options)
    await installLoad()
    for (const { name, flags } of plan.builds) console.log(`  ${name}: ${flags.join(" ")}`)
    const missing = plan.hasKafka ? await kafkaMissing() : "--no-kafka was given"
    if (missing !== undefined) console.log(`  Kafka is left out: ${missing}`)
    await using kafka = missing === undefined ? await startKafkaSide(plan) : undefined
    const samples: Sample[] = []
    for (const [storage, cases] of Map.groupBy(plan.cases, (each) => each.storage)) {
      await using started = new AsyncDisposableStack()
      const sides = kafka === undefined ? [] : [kafka]
      for (const build of plan.builds) sides.push(started.use(await startMeridianSide(plan, build, storage)))
      const warmAtMs = performance.now() + (plan.quick ? 0 : FIRST_WARM_UP_MS)
      while (performance.now() < warmAtMs) for (const side of sides) await takeTurn(plan, cases[0]!, side, 0)
      for (const each of cases) samples.push(...(await measureCase(plan, each, sides)))
    }
    return { rows: figuresOf(samples), targets: printTargets(samples, plan) }
  }
}

async function measureCase(plan: Plan, each: Case, sides: readonly Side[]): Promise<Sample[]> {
  for (const side of sides) await warmUp(plan, each, side)
  const samples: Sample[] = []
  for (let round = 1; round <= plan.rounds; round++)
    for (const side of sides) samples.push(...(await takeTurn(plan, each, side, round)))
  printSamples(samples, plan.rounds)
  return samples
}

async function warmUp(plan: Plan, each: Case, side: Side): Promise<void> {
  let previousMs = Infinity
  for (let turn = 0; turn < (plan.quick ? 0 : WARM_UP_TURNS_MAX); turn++) {
    const usedMs = sumOf(await takeTurn(plan, each, side, 0), ({ cpuMs }) => cpuMs)
    if (usedMs >= WARM_SHARE * previousMs) return
    previousMs = usedMs
  }
}
