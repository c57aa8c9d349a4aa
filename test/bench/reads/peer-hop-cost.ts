/**
 * The main-thread CPU time of requesting runs from the owner of their block, for both agents together. The agents run
 * in this process, over loopback without TLS, and the owner has the block in its cache.
 */
import { Effect } from "effect"
import { blockOf } from "#core/fetch/cache/blocks.ts"
import { makeSegment } from "../../unit/fetch/made-segment.ts"
import { CountingStore, readRun, startRegion } from "../../unit/peer/block-world.ts"
import { type Figures, printTable, rounded } from "../benchmark.ts"

const KiB = 1024
const MANY_RUNS = 50

/** Returns the CPU time in µs for one request. The first half of the requests only warms up the code. */
const measureRequest = Effect.fnUntraced(function* (runCount: number, valueBytes: number, requests: number) {
  const store = new CountingStore()
  const [owner, reader] = yield* startRegion({ name: "owner", store }, { name: "reader", store })
  const made = makeSegment(Array.from({ length: runCount }, () => ({ batches: [1], baseOffset: 0, valueBytes })))
  let cpuMicros = 0
  for (let number = 0; number < 2 * requests; number++) {
    const segmentId = owner!.written.segmentIdOf(number.toString(16).padStart(32, "0"))
    const segment = { ...made.runs[0]!.segment, segmentId }
    const runs = made.runs.map((run) => ({ ...run, segment }))
    const block = blockOf(runs[0]!)
    owner!.runs.putWritten(block, made.bytes.subarray(block.byteOffset))
    const before = process.threadCpuUsage()
    yield* Effect.forEach(runs, (run) => readRun(reader!, run), { concurrency: "unbounded", discard: true })
    for (const run of runs) reader!.runs.noteServed(run, true)
    const { user, system } = process.threadCpuUsage(before)
    if (number >= requests) cpuMicros += user + system
  }
  return cpuMicros / requests
}, Effect.scoped)

export const measurePeerHop = async (quick: boolean): Promise<Figures> => {
  const requests = quick ? 50 : 1_500
  const one = await Effect.runPromise(measureRequest(1, KiB, 2 * requests))
  const many = await Effect.runPromise(measureRequest(MANY_RUNS, KiB, requests / 5))
  const large = await Effect.runPromise(measureRequest(1, 1024 * KiB, requests / 10))
  const figures = {
    requestMicros: rounded(one, 0),
    runMicros: rounded((many - one) / (MANY_RUNS - 1), 0),
    mebibyteMicros: rounded(large - one, 0)
  }
  printTable([
    ["CPU time of both agents, µs", "a request", "each further run", "each MiB"],
    ["this version", ...Object.values(figures).map(String)]
  ])
  return figures
}
