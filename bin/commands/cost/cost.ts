/**
 * `meridian cost`: estimates what a cluster costs, at the measured load of running agents or at a planned load. It
 * reports the buckets in detail, then the whole bill, and on request the bill of the same load on Kafka.
 *
 * The cluster does not know the HTTP addresses of its agents, so `--from` lists them. The playground's addresses are
 * the default.
 */
import { Effect } from "effect"
import { problemText } from "#core/config/problem.ts"
import { PLAYGROUND_CLUSTER, type Topology } from "#regions/topology/topology.ts"
import { parseYaml } from "#regions/topology/yaml-text.ts"
import { agentSizeOf, type BillOptions, type Deployment, deploymentOf } from "#reports/cost/bill/deployment.ts"
import { kafkaBillOf } from "#reports/cost/bill/kafka-bill.ts"
import { parseServicePrices, SERVICE_PRICES } from "#reports/cost/bill/service-prices.ts"
import { wholeBillOf } from "#reports/cost/bill/whole-bill.ts"
import { measureByPlacement, planByPlacement } from "#reports/cost/by-placement.ts"
import { type CostOptions } from "#reports/cost/estimate.ts"
import { LIST_PRICES, parsePrices, type PriceTable } from "#reports/cost/prices.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { invalid } from "../../process/command-failed.ts"
import { readTextFile } from "../../process/files.ts"
import { readTopologyOfBuckets } from "../../process/topology-file.ts"
import { type TopologySource } from "../../process/topology-source.ts"
import { report } from "../shared/output.ts"
import { measureAgents } from "./agent-metrics.ts"
import { type Bills, billsJson, billsText, jsonReport, textReport } from "./report.ts"

export interface CostFlags extends CostOptions, BillOptions {
  readonly config: TopologySource
  readonly from: string | undefined
  readonly prices: string | undefined
  readonly compareKafka?: boolean
}

const PLAYGROUND_ADDRESSES = "http://127.0.0.1:8080,http://127.0.0.1:8180,http://127.0.0.1:8280"

export const run = Effect.fnUntraced(function* (flags: CostFlags) {
  const problem = flagProblem(flags)
  if (problem !== undefined) return yield* invalid(problem)
  const topology = yield* readTopologyOfBuckets(flags.config)
  const { prices, services } = yield* readPrices(flags.prices)
  const estimate =
    flags.produceMibPerSecond === undefined
      ? yield* measuredReport(flags, topology, prices)
      : planByPlacement({ options: flags, topology, prices })
  if (typeof estimate === "string") return yield* invalid(estimate)
  const bills = billsOf(deploymentOf(estimate, { options: flags, topology, prices, services }), flags)
  if (typeof bills === "string") return yield* invalid(bills)
  const document = { ...jsonReport(estimate), ...billsJson(bills) }
  return yield* report(document, () => `${textReport(estimate)}\n${billsText(bills)}`)
})

export const billsOf = (deployment: Deployment, { compareKafka }: Partial<CostFlags>): OrProblem<Bills> => {
  const whole = wholeBillOf(deployment)
  if (compareKafka !== true) return { deployment, whole, kafka: undefined }
  if (whole === undefined) return "--compare-kafka needs buckets in a cloud, but these have no price: add --price-as s3"
  return { deployment, whole, kafka: kafkaBillOf(deployment) }
}

const PLANNING_FLAGS = [
  ["--agents", "agents"],
  ["--partitions", "partitions"],
  ["--consumers-fanout", "consumersFanout"],
  ["--flush-interval", "flushIntervalMs"],
  ["--placement", "placement"],
  ["--inline", "inline"],
  ["--compare-kafka", "compareKafka"]
] as const

export const flagProblem = (flags: CostFlags): string | undefined => {
  const { from, produceMibPerSecond: produced } = flags
  const inRange: ReadonlyArray<readonly [flag: string, value: number | undefined, min: number, max: number]> = [
    ["--produce-mib-per-second", produced, 0, 1e9],
    ["--agents", flags.agents, 1, 100_000],
    ["--partitions", flags.partitions, 1, 10_000_000],
    ["--consumers-fanout", flags.consumersFanout, 0, 1e6],
    ["--database-disk-gib", flags.databaseDiskGib, 20, 65_536],
    ["--cross-zone-share", flags.crossZoneShare, 0, 1]
  ]
  const wrong = inRange.find(([, value, min, max]) => value !== undefined && !(value >= min && value <= max))
  if (wrong !== undefined) return `${wrong[0]} ${wrong[1]} is out of range: give ${wrong[2]} to ${wrong[3]}`
  const sizeProblem = agentSizeProblem(flags) ?? databaseSizeProblem(flags)
  if (sizeProblem !== undefined) return sizeProblem
  if (from !== undefined && produced !== undefined) {
    return "--from measures a load and --produce-mib-per-second plans one: give only one of them"
  }
  if (produced !== undefined) return undefined
  const [planned] = PLANNING_FLAGS.find(([, field]) => flags[field] !== undefined && flags[field] !== false) ?? []
  if (planned === undefined) return undefined
  return `${planned} applies only to a planned load: add --produce-mib-per-second, or remove the flag to measure the load`
}

const databaseSizeProblem = ({ database, databaseMachine, databaseDiskGib }: BillOptions): string | undefined => {
  if (database === "postgres" || (databaseMachine ?? databaseDiskGib) === undefined) return undefined
  const flag = databaseMachine === undefined ? "--database-disk-gib" : "--database-machine"
  return `${flag} applies only to PostgreSQL: add --database postgres, or remove the flag`
}

/** The task sizes that Fargate offers. */
const FARGATE_SIZES = [
  { vcpus: 0.25, gibMin: 0.5, gibMax: 2 },
  { vcpus: 0.5, gibMin: 1, gibMax: 4 },
  { vcpus: 1, gibMin: 2, gibMax: 8 },
  { vcpus: 2, gibMin: 4, gibMax: 16 },
  { vcpus: 4, gibMin: 8, gibMax: 30 },
  { vcpus: 8, gibMin: 16, gibMax: 60 },
  { vcpus: 16, gibMin: 32, gibMax: 120 }
] as const

const agentSizeProblem = (flags: BillOptions): string | undefined => {
  if ((flags.agentVcpus ?? flags.agentMemoryGib) === undefined) return undefined
  const { isOnEc2, vcpus, memoryGib } = agentSizeOf(flags)
  if (isOnEc2) {
    const flag = flags.agentVcpus === undefined ? "--agent-memory-gib" : "--agent-vcpus"
    return `${flag} applies only to --capacity fargate: remove it, and give your instance type's price as services.agentMachineHour in --prices`
  }
  const size = FARGATE_SIZES.find((each) => each.vcpus === vcpus)
  if (size === undefined) {
    return `--agent-vcpus ${vcpus} is not a size of Fargate: give one of ${FARGATE_SIZES.map((each) => each.vcpus).join(", ")}`
  }
  if (memoryGib >= size.gibMin && memoryGib <= size.gibMax) return undefined
  return `--agent-memory-gib ${memoryGib} is out of Fargate's range for ${vcpus} vCPU: give ${size.gibMin} to ${size.gibMax}, or change --agent-vcpus`
}

const measuredReport = Effect.fnUntraced(function* (flags: CostFlags, topology: Topology, prices: PriceTable) {
  const written = flags.from ?? (topology.cluster === PLAYGROUND_CLUSTER ? PLAYGROUND_ADDRESSES : undefined)
  if (written === undefined) {
    return yield* invalid(
      "the load is not specified: give --from http://host:8080,… (the agents' HTTP addresses) to measure it, or " +
        "--produce-mib-per-second to plan it"
    )
  }
  return measureByPlacement(yield* measureAgents(written, flags.seconds, topology), {
    options: flags,
    topology,
    prices
  })
})

const readPrices = Effect.fnUntraced(function* (file: string | undefined) {
  if (file === undefined) return { prices: LIST_PRICES, services: SERVICE_PRICES }
  const text = yield* readTextFile(file, "--prices")
  const written = parseYaml(text)
  if ("problem" in written) return yield* invalid(`--prices ${file}: ${written.problem}`)
  const table = parsePrices(written.value)
  const { services, problems: serviceProblems } = parseServicePrices(written.value)
  const problems = [...(Array.isArray(table) ? table : []), ...serviceProblems]
  if (problems.length === 0) return { prices: table as PriceTable, services }
  return yield* invalid(`--prices ${file}: ${problems.map(problemText).join("; ")}`)
})
