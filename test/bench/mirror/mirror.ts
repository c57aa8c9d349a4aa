/**
 * Compares Meridian's mirror with MirrorMaker 2, and with a consumer that only reads. The source is a real Kafka.
 *
 * - Initial sync: the rate and the CPU time for records of 1 KiB in four partitions, from the arrival of the first
 *   record to that of the last. Some data is already in flight at the start, so both tools look slightly faster than
 *   they are. Meridian's agents also store the records, in three buckets. A second column therefore adds the CPU time
 *   of MirrorMaker's target Kafka, which stores them once.
 * - First record: the time from the end of `meridian mirror apply`, or from the start of MirrorMaker's process.
 * - Lag: for one record at a time, the time from the source's acknowledgement until a waiting fetch at the target
 *   returns the record.
 *
 * The sides take turns in each round, and each turn has a new target cluster.
 */
import { mkdirSync, rmSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { installProgram, runJava } from "../../peers/apache-kafka/installation.ts"
import { kafkaTool, startKafka } from "../../peers/apache-kafka/kafka.ts"
import { startMirrorMaker } from "../../peers/apache-kafka/mirror-maker.ts"
import { stop } from "../../peers/child-process.ts"
import { createTopic, freePorts, startPlayground } from "../../system/harness.ts"
import { applyMirror, SOON_READY } from "../../system/mirror/mirror-commands.ts"
import { until } from "../../support/until.ts"
import {
  type Benchmark,
  type Figures,
  median,
  printTable,
  quantile,
  randomBatch,
  recordBytes,
  rounded
} from "../benchmark.ts"
import { cpuSeconds } from "../process-cost.ts"

const runDeadlineMs = 300_000
const partitions = 4
export const copied = "records"
export const followed = "lag"
const latest = -1
/** The pause between two records whose lag is measured. */
const pauseMs = 30

const SIDES = [
  ["meridian", "Meridian's mirror"],
  ["smallSegments", "  tuned: segments of 2 MiB, 16 in flight"],
  ["largeSegments", "  tuned: segments of 16 MiB, flush 100 ms"],
  ["mirrorMaker", "MirrorMaker 2"]
] as const
type Side = (typeof SIDES)[number][0]

/** A mirroring tool and its target cluster. */
interface Copier {
  /** The port of a broker of the target cluster. */
  readonly port: number
  readonly pids: ReadonlyArray<number>
  /** The processes of the target cluster, unless they are the copier itself. */
  readonly targetPids: ReadonlyArray<number>
  /** Starts copying. */
  readonly begin: () => Promise<void>
  readonly stop: () => Promise<void>
}

export interface Copy {
  readonly firstRecordMs: number
  readonly recordsPerSecond: number
  /** The CPU time per record, in microseconds. */
  readonly copierMicros: number
  readonly allMicros: number
  readonly lagMs: ReadonlyArray<number>
}

export const mirror: Benchmark = {
  name: "mirror",
  needsKafka: true,
  run: async (options) => {
    const { dir, quick } = options
    const records = quick ? 60_000 : 200_000
    const port = await freePorts()
    const source = await startKafka({ dir: join(dir, "source"), port, heapMiB: 1_024, compiled: "fast" })
    const copies: Record<Side, Array<Copy>> = { meridian: [], smallSegments: [], largeSegments: [], mirrorMaker: [] }
    const reads: Array<number> = []
    try {
      await fill(`127.0.0.1:${port}`, records)
      for (let round = 1; round <= (quick ? 1 : 2); round++) {
        reads.push(await read(`127.0.0.1:${port}`, records))
        for (const [side] of SIDES) {
          const place = join(dir, `${side}-${round}`)
          mkdirSync(place)
          const copier = await copiers[side](place, port)
          try {
            const copy = await measure(copier, port, { records, quick })
            copies[side].push(copy)
            const { lagMs, recordsPerSecond, copierMicros } = copy
            const lag = `lag p50 ${median(lagMs).toFixed(0)} ms`
            console.log(
              `  round ${round}, ${side}: ${recordsPerSecond.toFixed(0)}/s, ${copierMicros.toFixed(0)} µs each, ${lag}`
            )
          } finally {
            await copier.stop()
          }
          rmSync(place, { recursive: true, force: true })
        }
      }
    } finally {
      await source.stop()
    }
    return report(reads, copies)
  }
}

export async function fill(bootstrap: string, records: number, count = partitions): Promise<void> {
  await createTopics(bootstrap, count)
  await writeRecords(bootstrap, records)
}

export async function createTopics(bootstrap: string, count = partitions): Promise<void> {
  await createTopic(bootstrap, copied, count, 1)
  await createTopic(bootstrap, followed, 1, 1)
}

export async function writeRecords(bootstrap: string, records: number): Promise<void> {
  const args = ["--bootstrap-server", bootstrap, "--topic", copied, "--num-records", String(records)]
  args.push("--record-size", String(recordBytes), "--throughput", "-1", "--command-property", "acks=all")
  await kafkaTool("producer-perf", args, { deadlineMs: runDeadlineMs, compiled: "fast" })
}

async function read(bootstrap: string, records: number): Promise<number> {
  const classes = await installProgram("AssignConsumerPerf")
  const options = { deadlineMs: runDeadlineMs, compiled: "fast" } as const
  const { stdout } = await runJava(classes, "AssignConsumerPerf", [bootstrap, copied, String(records)], options)
  const [count = 0, , ms = 0] = stdout.toString().trim().split(" ").map(Number)
  return (count * 1_000) / ms
}

const meridian =
  (settings: Readonly<Record<string, string>>) =>
  async (dir: string, source: number): Promise<Copier> => {
    const cluster = await startPlayground(join(dir, "playground"), {
      settings: { ...SOON_READY, ...settings }
    })
    return {
      port: Number(cluster.bootstrap[0]?.split(":")[1]),
      pids: cluster.bootstrap.flatMap((_, region) => cluster.pidsOf(region)),
      targetPids: [],
      begin: async () => void (await applyMirror(cluster, `127.0.0.1:${source}`)),
      stop: cluster.stop
    }
  }

const copiers: Readonly<Record<Side, (dir: string, source: number) => Promise<Copier>>> = {
  meridian: meridian({}),
  smallSegments: meridian({ "segment.bytes": String(2 << 20), "segments.in.flight": "16" }),
  largeSegments: meridian({ "segment.bytes": String(16 << 20), "flush.interval.ms": "100" }),
  mirrorMaker: async (dir, source) => {
    const port = await freePorts()
    const target = await startKafka({ dir: join(dir, "target"), port, heapMiB: 1_024, compiled: "fast" })
    const [from, to] = [`127.0.0.1:${source}`, `127.0.0.1:${port}`]
    const maker = await startMirrorMaker({ dir, source: from, target: to, topics: [copied, followed] })
    return {
      port,
      pids: [maker.pid],
      targetPids: target.pids,
      // MirrorMaker starts copying as soon as its process runs.
      begin: async () => {},
      stop: async () => {
        await stop(maker)
        await target.stop()
      }
    }
  }
}

export async function measure(
  copier: Omit<Copier, "stop">,
  source: number,
  { records, quick }: { readonly records: number; readonly quick: boolean }
): Promise<Copy> {
  const [there, here] = [await KafkaClient.connect(source), await KafkaClient.connect(copier.port)]
  const now = async () => ({
    records: await countOf(here, copied, partitions),
    atMs: performance.now(),
    copierSeconds: secondsOf(copier.pids),
    allSeconds: secondsOf([...copier.pids, ...copier.targetPids])
  })
  try {
    await copier.begin()
    const begunAtMs = performance.now()
    let first = await now()
    await until("the first record is copied", runDeadlineMs, async () => (first = await now()).records > 0)
    let last = first
    await until("all is copied", runDeadlineMs, async () => (last = await now()).records >= records)
    const count = last.records - first.records
    return {
      firstRecordMs: first.atMs - begunAtMs,
      recordsPerSecond: (count * 1_000) / (last.atMs - first.atMs),
      copierMicros: ((last.copierSeconds - first.copierSeconds) * 1e6) / count,
      allMicros: ((last.allSeconds - first.allSeconds) * 1e6) / count,
      lagMs: await lags(there, here, quick ? 20 : 70)
    }
  } finally {
    there.close()
    here.close()
  }
}

export const secondsOf = (pids: ReadonlyArray<number>): number => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0)

/** Returns the sum of the end offsets of the first `count` partitions, or 0 if the topic does not exist yet. */
export async function countOf(client: KafkaClient, topic: string, count: number): Promise<number> {
  const wanted = Array.from({ length: count }, (_, partitionIndex) => ({ partitionIndex, timestamp: latest }))
  const asked = { replicaId: -1, isolationLevel: 0, topics: [{ name: topic, partitions: wanted }] }
  const { topics } = await client.request(ListOffsets, 5, asked)
  return (topics[0]?.partitions ?? []).reduce((sum, { offset }) => sum + Math.max(0, offset), 0)
}

/** Measures the lag of single records. Drops the first tenth, because the copier may only just have found the topic. */
export async function lags(there: KafkaClient, here: KafkaClient, count: number): Promise<ReadonlyArray<number>> {
  const found: Array<number> = []
  const topicData = [{ name: followed, partitionData: [{ index: 0, records: randomBatch(1) }] }]
  let offset = await countOf(there, followed, 1)
  for (let index = 0; index < count; index++, offset++) {
    const arrived = arrival(here, offset)
    const answer = await there.request(Produce, 9, { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData })
    const code = answer.responses[0]?.partitionResponses[0]?.errorCode
    if (code !== 0) throw new Error(`the source refuses a record: error ${code}`)
    const writtenAtMs = performance.now()
    found.push(Math.max(0, (await arrived) - writtenAtMs))
    await sleep(pauseMs)
  }
  return found.slice(Math.ceil(count / 10))
}

/** Returns the time at which a waiting consumer receives the record at `fetchOffset`. */
async function arrival(client: KafkaClient, fetchOffset: number): Promise<number> {
  const topics = [{ topic: followed, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1 << 20 }] }]
  const body = { maxWaitMs: 5_000, minBytes: 1, topics, forgottenTopicsData: [] }
  let atMs = 0
  await until(`offset ${fetchOffset} is copied`, runDeadlineMs, async () => {
    const { responses } = await client.request(Fetch, 11, body)
    atMs = performance.now()
    return (responses[0]?.partitions[0]?.records?.length ?? 0) > 0
  })
  return atMs
}

function report(reads: ReadonlyArray<number>, copies: Readonly<Record<Side, ReadonlyArray<Copy>>>): Figures {
  const readPerSecond = median(reads)
  const rows = [["1 KiB records", "records/s", "µs a record", "with its target", "lag p50", "lag p99", "first record"]]
  rows.push(["a consumer that only reads", readPerSecond.toFixed(0), "", "", "", "", ""])
  const figures: Record<string, number | Figures> = { readPerSecond: Math.round(readPerSecond) }
  for (const [side, name] of SIDES) {
    const middle = (valueOf: (copy: Copy) => number): number => median(copies[side].map(valueOf))
    const lagMs = copies[side].flatMap((copy) => copy.lagMs)
    const [recordsPerSecond, copierMicros, allMicros] = [
      middle((copy) => copy.recordsPerSecond),
      middle((copy) => copy.copierMicros),
      middle((copy) => copy.allMicros)
    ]
    const firstRecordMs = Math.round(middle((copy) => copy.firstRecordMs))
    const [p50, p99] = [median(lagMs), quantile(lagMs, 0.99)]
    rows.push([
      name,
      recordsPerSecond.toFixed(0),
      copierMicros.toFixed(1),
      allMicros.toFixed(1),
      `${p50.toFixed(0)} ms`,
      `${p99.toFixed(0)} ms`,
      `${firstRecordMs} ms`
    ])
    figures[side] = {
      firstRecordMs,
      recordsPerSecond: Math.round(recordsPerSecond),
      copierMicros: rounded(copierMicros, 1),
      allMicros: rounded(allMicros, 1),
      lagP50Ms: rounded(p50, 1),
      lagP99Ms: rounded(p99, 1)
    }
  }
  printTable(rows)
  return { ...figures, ratios: ratiosOf(readPerSecond, copies) }
}

function ratiosOf(readPerSecond: number, copies: Readonly<Record<Side, ReadonlyArray<Copy>>>): Figures {
  const rate = (side: Side): number => median(copies[side].map((copy) => copy.recordsPerSecond))
  const micros = (side: Side): number => median(copies[side].map((copy) => copy.copierMicros))
  const ratios = [
    ["ofMirrorMaker", "records/s, to MirrorMaker 2", rate("meridian") / rate("mirrorMaker")],
    ["ofConsumer", "records/s, to the consumer", rate("meridian") / readPerSecond],
    [
      "ofTuned",
      "records/s, to the best tuned",
      rate("meridian") / Math.max(rate("smallSegments"), rate("largeSegments"))
    ],
    ["processor", "processor time, to MirrorMaker 2", micros("meridian") / micros("mirrorMaker")]
  ] as const
  printTable([["Meridian's defaults", "ratio"], ...ratios.map(([, name, ratio]) => [name, ratio.toFixed(2)])])
  return Object.fromEntries(ratios.map(([key, , ratio]) => [key, rounded(ratio, 2)]))
}
