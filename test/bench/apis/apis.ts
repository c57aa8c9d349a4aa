/**
 * Measures each Kafka API, HTTP route and command on real agents, at a usual size and at ten times that size, and the APIs on
 * Apache Kafka too. test/bench/README.md has the method.
 */
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { postgresMissing } from "../../peers/postgres/postgres.ts"
import { SUBJECTS } from "../../simulation/workload/list-cases.ts"
import { type Benchmark, type Figures, printTable, rounded, selectByName } from "../benchmark.ts"
import { startBroker } from "./broker.ts"
import { measureConsumers, measureProducers } from "./clients.ts"
import { measureCommands, measureMirror } from "./commands.ts"
import { RealCluster } from "./real-cluster.ts"
import { type Cost, startMeridian } from "./servers.ts"

interface Case {
  readonly name: string
  readonly run: (cluster: RealCluster) => Promise<void>
}

const CASES: ReadonlyArray<Case> = [
  ...Object.entries(SUBJECTS).map(([subject, run]) => ({ name: `requests-${subject}`, run })),
  { name: "clients-producers", run: measureProducers },
  { name: "clients-consumers", run: measureConsumers },
  { name: "commands-cluster", run: measureCommands },
  { name: "commands-mirror", run: measureMirror }
]

const SIDES = [
  { name: "meridian", start: startMeridian },
  { name: "kafka", start: startBroker }
] as const

/** The costs by operation, for each size. */
type Costs = ReadonlyArray<Map<string, Cost>>

export const apis: Benchmark = {
  name: "apis",
  needsKafka: true,
  missing: async () => postgresMissing(),
  run: async ({ dir, quick, cases: chosenCases, sides }) => {
    const sizes = quick ? [5, 10] : [100, 1_000]
    const costs: Record<"meridian" | "kafka", Costs> = {
      meridian: sizes.map(() => new Map()),
      kafka: sizes.map(() => new Map())
    }
    const failures: Array<string> = []
    try {
      for (const side of selectByName("side", SIDES, sides)) {
        const isKafka = side.name === "kafka"
        const cases = selectByName("case", CASES, chosenCases).filter(
          ({ name }) => !isKafka || !name.startsWith("commands")
        )
        if (cases.length === 0) continue
        await using stack = new AsyncDisposableStack()
        mkdirSync(join(dir, side.name))
        const needsPages = cases.some(({ name }) => /records|shares/.test(name))
        const servers = await side.start(join(dir, side.name), stack, needsPages)
        const runCases = async (size: number, into: Map<string, Cost>): Promise<void> => {
          for (const { name, run } of cases) {
            using cluster = new RealCluster(servers, name, size, into)
            const startedMs = performance.now()
            // The cases are independent, so the others still run.
            await run(cluster).catch((error: unknown) => {
              failures.push(`${name} on ${side.name}`)
              console.log(`  ${String(error)}`)
            })
            console.log(
              `  ${side.name}, ${name}, ${size} items: ${Math.round((performance.now() - startedMs) / 1_000)} s`
            )
          }
        }
        // Kafka creates its internal topics and loads its classes on first use.
        if (isKafka) await runCases(sizes[0]! - 1, new Map())
        for (const [index, size] of sizes.entries()) await runCases(size, costs[side.name][index]!)
      }
    } finally {
      printCosts(sizes, costs.meridian, costs.kafka)
    }
    if (failures.length > 0) throw new Error(failures.join(", "))
    return { meridian: figuresOf(sizes, costs.meridian), kafka: figuresOf(sizes, costs.kafka) }
  }
}

const printCosts = (sizes: ReadonlyArray<number>, meridian: Costs, kafka: Costs): void => {
  const columns = [
    ["ms", meridian, "wallMs"],
    ["CPU ms", meridian, "cpuMs"],
    ["statements", meridian, "statements"],
    ["Kafka ms", kafka, "wallMs"],
    ["Kafka CPU ms", kafka, "cpuMs"]
  ] as const
  const names = new Set([...meridian[0]!.keys(), ...kafka[0]!.keys()])
  const cellsOf = (name: string): Array<string> =>
    columns.map(([, costs, field]) => costs.map((each) => each.get(name)?.[field].toFixed(0) ?? "-").join(" / "))
  printTable([
    [`for ${sizes.join(" / ")} items`, ...columns.map(([head]) => head)],
    ...Array.from(names, (name) => [name, ...cellsOf(name)])
  ])
}

const figuresOf = (sizes: ReadonlyArray<number>, costs: Costs): Figures => {
  const figuresAt = (index: number): Figures =>
    Object.fromEntries(
      Array.from(costs[index]!, ([name, { wallMs, cpuMs, statements }]) => [
        name,
        { wallMs: rounded(wallMs, 0), cpuMs: rounded(cpuMs, 0), statements }
      ])
    )
  return Object.fromEntries(sizes.map((size, index) => [size, figuresAt(index)]))
}
