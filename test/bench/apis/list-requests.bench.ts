/**
 * Measures every Kafka request that takes a list, from a remote region in simulated time: npm run bench -- list-requests
 *
 * The simulated times do not depend on the machine, and contain no CPU time. The CPU times are real.
 */
import { SUBJECTS } from "../../simulation/workload/list-cases.ts"
import { measureListRequests } from "../../simulation/workload/list-requests.ts"
import { type BenchmarkOptions, type Figures, isMet, printTable, selectByName } from "../benchmark.ts"

const TARGET_MS = 5_000

export const run = async ({ quick, cases }: BenchmarkOptions): Promise<Figures> => {
  const [small, large] = quick ? [5, 10] : [100, 1_000]
  const subjects = (Object.keys(SUBJECTS) as Array<keyof typeof SUBJECTS>).map((name) => ({ name }))
  const figures: Record<string, Figures> = {}
  for (const { name: subject } of selectByName("case", subjects, cases)) {
    const rows = [
      [subject, `ms for ${small}`, `ms for ${large}`, `CPU ms for ${small}`, `CPU ms for ${large}`, "within 5 s"]
    ]
    const [few, many] = [await measureListRequests(subject, small), await measureListRequests(subject, large)]
    for (const [name, { simulatedMs, cpuMs }] of many) {
      const usual = few.get(name)!
      const measured = { smallMs: usual.simulatedMs, largeMs: simulatedMs, smallCpuMs: usual.cpuMs, largeCpuMs: cpuMs }
      figures[name] = measured
      rows.push([name, ...Object.values(measured).map((ms) => ms.toFixed(0)), isMet(simulatedMs + cpuMs, TARGET_MS)])
    }
    printTable(rows)
  }
  return figures
}
