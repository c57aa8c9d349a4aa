/**
 * The produce latency of each placement, in three regions that are 65, 80 and 140 ms apart. The cases are listed in
 * placement-latency-cases.ts, and placement-latency-measure.ts runs them.
 *
 * By default, the regions are network namespaces with real PostgreSQL servers. With `--side playground`, they are those of
 * `meridian playground --realistic`. A run with both sides checks that emulation.
 */
import { type BenchmarkOptions, type Figures } from "../benchmark.ts"
import { runInOwnNetwork } from "../own-network-run.ts"
import { CASES, selectCases, selectSides } from "./placement-latency-cases.ts"
import { measurePlacements } from "./placement-latency-measure.ts"

export const run = async (options: BenchmarkOptions): Promise<Figures> => {
  if (options.cases?.includes("list") === true) {
    for (const { name, doc } of CASES) console.log(`  ${name.padEnd(18)} ${doc}`)
    return {}
  }
  if (selectCases(options).length === 0) throw new Error("a playground runs only the cases whose PUTs take 100 ms")
  return selectSides(options).includes("namespaces")
    ? await runInOwnNetwork(new URL("./placement-latency-process.ts", import.meta.url), options)
    : await measurePlacements({ ...options, openDir: options.dir })
}
