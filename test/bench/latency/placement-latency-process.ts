/** The program that placement-latency.bench.ts runs in its own network namespace. */
import { type ProgramOptions } from "../own-network-run.ts"
import { measurePlacements } from "./placement-latency-measure.ts"

console.log(JSON.stringify(await measurePlacements(JSON.parse(process.argv[2] ?? "") as ProgramOptions)))
process.exit()
