/**
 * Measures throughput and the servers' CPU time for each MB, with a client that leaves most of the CPU to the servers.
 *
 * comparison.ts compares a playground with one and with three Kafka nodes. production.ts measures one agent with TLS,
 * compressed batches and HTTPS buckets. test/bench/README.md describes the method, the flags and the columns.
 */
import { kafkaMissing } from "../../peers/apache-kafka/installation.ts"
import { franzGoMissing } from "../../peers/franz-go/franz-go.ts"
import { installLoad } from "../../peers/load/load.ts"
import { type Benchmark } from "../benchmark.ts"
import { CASE_NAMES, makePlan, type Plan } from "./cases.ts"
import { measureComparisons, measureThreeNodes } from "./comparison.ts"
import { measureProduction } from "./production.ts"
import { figuresOf, ratiosOf } from "./report.ts"
import { printTargets } from "./targets.ts"

/** Cases have fewer rounds if the run would otherwise take longer than this. */
const RUN_MS = 275_000
/** These parts of the time are reserved for the later phases. */
const PRODUCTION_MS = 65_000
const THREE_NODES_MS = 55_000

export const produceConsume: Benchmark = {
  name: "produce-consume",
  // Without Kafka, the benchmark still measures Meridian.
  needsKafka: false,
  missing: franzGoMissing,
  run: async (options) => {
    if (options.cases?.includes("list")) {
      console.log(`  ${CASE_NAMES.join("\n  ")}`)
      return {}
    }
    const plan = await withoutMissingKafka(await makePlan(options))
    await installLoad()
    console.log(`  Each turn has ${plan.records} records of 1 KiB. With merge.delay.ms=0, agents do not merge.`)
    for (const { name, flags } of plan.builds) console.log(`  ${name}: ${flags.join(" ")}`)
    const endMs = performance.now() + RUN_MS
    const productionEndMs = endMs - (plan.comparisons.length > 0 && plan.kafkaNodes.includes(3) ? THREE_NODES_MS : 0)
    const samples = await measureComparisons(plan, productionEndMs - (plan.productions.length > 0 ? PRODUCTION_MS : 0))
    samples.push(...(await measureProduction(plan, productionEndMs)))
    samples.push(...(await measureThreeNodes(plan, samples, endMs)))
    return { ...ratiosOf(samples, plan), rows: figuresOf(samples), targets: printTargets(samples, plan) }
  }
}

async function withoutMissingKafka(plan: Plan): Promise<Plan> {
  const missing = plan.comparisons.length > 0 && plan.kafkaNodes.length > 0 ? await kafkaMissing() : undefined
  if (missing === undefined) return plan
  console.log(`  Kafka is left out: ${missing}`)
  return { ...plan, kafkaNodes: [] }
}
