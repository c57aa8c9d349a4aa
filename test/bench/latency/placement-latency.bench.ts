/**
 * The produce latency of each placement, in three regions that are 65, 80 and 140 ms apart. The cases are listed in
 * placement-latency-cases.ts, and placement-latency-process.ts runs them.
 */
import { type BenchmarkOptions, type Figures } from "../benchmark.ts"
import { runInOwnNetwork } from "../own-network-run.ts"
import { CASES, selectCases } from "./placement-latency-cases.ts"

export const run = async (options: BenchmarkOptions): Promise<Figures> => {
  if (options.cases?.includes("list") === true) {
    for (const { name, doc } of CASES) console.log(`  ${name.padEnd(18)} ${doc}`)
    return {}
  }
  const unknown = options.cases?.find((prefix) => selectCases([prefix]).length === 0)
  if (unknown !== undefined) throw new Error(`no case starts with "${unknown}": list them with --case list`)
  return await runInOwnNetwork(new URL("./placement-latency-process.ts", import.meta.url), options)
}
