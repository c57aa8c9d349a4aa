/**
 * Measures latency with real agents, buckets and databases in three regions that are 65, 80 and 140 ms apart
 * (region-latency-process.ts). Each region is a network namespace. The benchmark is skipped if it cannot create them.
 */
import { type BenchmarkOptions, type Figures } from "../benchmark.ts"
import { runInOwnNetwork } from "../own-network-run.ts"

export const run = (options: BenchmarkOptions): Promise<Figures> =>
  runInOwnNetwork(new URL("./region-latency-process.ts", import.meta.url), options)
