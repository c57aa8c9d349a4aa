/**
 * The latency of a read-process-write cycle in three distant regions (transaction-latency-process.ts).
 */
import { type BenchmarkOptions, type Figures } from "../benchmark.ts"
import { runInOwnNetwork } from "../own-network-run.ts"

export const run = (options: BenchmarkOptions): Promise<Figures> =>
  runInOwnNetwork(new URL("./transaction-latency-process.ts", import.meta.url), options)
