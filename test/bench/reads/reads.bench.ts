/**
 * Measures reads at the tail with 1, 10 and 50 consumers in each of three regions. The number of GETs and the
 * cross-region bytes should not depend on the number of consumers. old-records.ts measures catch-up reads.
 *
 * Each region has three agents. All of them run in one process, with real sockets and buckets in memory. The rates
 * therefore show the capacity of this process, not that of a cluster.
 */
import { Effect, Logger } from "effect"
import { assert } from "#core/model/assert.ts"
import { REGIONS, startCluster, type TestCluster } from "../../integration/cluster.ts"
import { consumeAll, createTopic, produceAll } from "../../integration/region-reads.ts"
import { type BenchmarkOptions, type Figures, printTable, randomBatch, recordBytes, rounded } from "../benchmark.ts"
import { catchUpWithOld } from "./old-records.ts"

const MiB = 1024 * 1024
const AGENTS_PER_REGION = 3
const BATCH_RECORDS = 1_000
const TOPIC = "reads"

interface Measured {
  readonly blocks: number
  readonly mebibytes: number
  readonly getsPerRegion: number
  readonly crossRegionPutBytes: number
  readonly crossRegionGetBytes: number
  readonly agentBytes: number
  /** The hedged GETs to a second bucket, including those that finished too late to be used. */
  readonly hedges: number
  /** The blocks that their owner did not return, each of which caused an extra GET. */
  readonly notGiven: number
  readonly bytes: number
  readonly consumedPerSecond: number
}

const measure = (consumersPerRegion: number, batches: number): Effect.Effect<Measured, unknown> =>
  Effect.scoped(
    Effect.gen(function* () {
      const cluster = yield* startCluster({ agentsPerRegion: AGENTS_PER_REGION, cachesWrites: true })
      const { agents } = cluster
      yield* Effect.promise(() => createTopic(agents, TOPIC))
      const startedMs = performance.now()
      const records = batches * BATCH_RECORDS
      const consumers = REGIONS.flatMap((region) => {
        const ofRegion = agents.filter((agent) => agent.region === region)
        return Array.from({ length: consumersPerRegion }, (_, index) =>
          consumeAll(ofRegion[index % ofRegion.length]!, TOPIC, records)
        )
      })
      const made = randomBatch(BATCH_RECORDS)
      yield* Effect.promise(() =>
        produceAll(
          agents[0]!,
          TOPIC,
          Array.from({ length: batches }, () => Buffer.from(made))
        )
      )
      const consumed = yield* Effect.promise(() => Promise.all(consumers))
      const bytes = batches * made.length
      for (const each of consumed) assert(each === bytes, `${each} bytes were read of ${bytes}`)
      const seconds = (performance.now() - startedMs) / 1_000
      return { ...figuresOf(cluster, bytes), consumedPerSecond: (bytes * consumed.length) / seconds }
    })
  ).pipe(Effect.provide(Logger.layer([])))

const figuresOf = ({ agents, asked }: TestCluster, bytes: number): Omit<Measured, "consumedPerSecond"> => {
  const state = agents[0]!.log.state.topics()[0]!.partitions[0]!
  const pairs = REGIONS.flatMap((from) => REGIONS.map((bucket) => ({ from, bucket, asked: asked(from, bucket) })))
  const crossing = pairs.filter(({ from, bucket }) => from !== bucket)
  const sum = <A>(each: ReadonlyArray<A>, value: (one: A) => number): number =>
    each.reduce((total, one) => total + value(one), 0)
  return {
    // With one partition, each segment has one run and one block.
    blocks: state.runCount,
    mebibytes: bytes / MiB,
    bytes,
    getsPerRegion: sum(pairs, (pair) => pair.asked.get.requests) / REGIONS.length,
    crossRegionPutBytes: sum(crossing, (pair) => pair.asked.put.bytes),
    crossRegionGetBytes: sum(crossing, (pair) => pair.asked.get.bytes),
    agentBytes: sum(agents, ({ runs }) => runs.counters.peerReadBytes),
    hedges: sum(agents, ({ quorum }) => quorum.counters.hedgedReads),
    notGiven: sum(agents, ({ runs }) => runs.counters.peerReadsFailed)
  }
}

const tail = ({ quick }: BenchmarkOptions): Promise<Figures> =>
  Effect.runPromise(
    Effect.gen(function* () {
      const rows = [
        [
          `${recordBytes} byte records, ${AGENTS_PER_REGION} agents per region`,
          "GETs per block and region",
          "GETs per MiB and region",
          "cross-region bytes per byte produced",
          "of these read",
          "bytes between agents per byte and region",
          "MiB/s read by all",
          "hedges",
          "blocks not given"
        ]
      ]
      const figures: Record<string, Figures> = {}
      for (const consumers of quick ? [1, 10] : [1, 10, 50]) {
        const measured = yield* measure(consumers, quick ? 8 : 24)
        const { blocks, mebibytes, getsPerRegion, crossRegionPutBytes, crossRegionGetBytes, bytes } = measured
        const each = {
          getsPerBlock: rounded(getsPerRegion / blocks),
          getsPerMiB: rounded(getsPerRegion / mebibytes),
          crossRegionPerByte: rounded((crossRegionPutBytes + crossRegionGetBytes) / bytes, 3),
          crossRegionReadPerByte: rounded(crossRegionGetBytes / bytes, 3),
          agentBytesPerByte: rounded(measured.agentBytes / REGIONS.length / bytes),
          mebibytesPerSecond: rounded(measured.consumedPerSecond / MiB, 0),
          hedges: measured.hedges,
          notGiven: measured.notGiven
        }
        figures[`consumers-${consumers}`] = each
        rows.push([`${consumers} consumers in each region`, ...Object.values(each).map(String)])
      }
      printTable(rows)
      return figures
    })
  )

export const run = async (options: BenchmarkOptions): Promise<Figures> => ({
  ...(options.oldMebibytes === undefined ? { tail: await tail(options) } : {}),
  old: await catchUpWithOld(options)
})
