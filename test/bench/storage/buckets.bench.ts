/**
 * Measures writes to buckets: quorum PUTs across emulated regions, compared with the lowest possible latency
 * (quorum-puts.ts), and one agent on emulated S3 Express zones and on a local S3 server (agent-over-stores.ts).
 */
import { expressProduce, serverThroughput } from "./agent-over-stores.ts"
import { type BenchmarkOptions, type Figures } from "../benchmark.ts"
import { quorumPuts } from "./quorum-puts.ts"

export const run = async (options: BenchmarkOptions): Promise<Figures> => ({
  quorum: await quorumPuts(options),
  express: await expressProduce(options),
  server: await serverThroughput(options)
})
