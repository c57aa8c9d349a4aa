/**
 * Compares the compaction of one partition with ten million keys with Kafka's log cleaner, in time, CPU and memory.
 *
 * Each key is written once, and every fourth key a second time. The topic's `cleanup.policy` then changes to `compact`.
 * The last two of the written records share a key, so compaction is complete when the first of them is gone. Meridian
 * runs as one agent on one directory, to match Kafka's single broker.
 */
import { join } from "node:path"
import { writeCrc } from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { freePorts } from "../../system/harness.ts"
import { until } from "../../support/until.ts"
import { type Benchmark, printTable, rounded } from "../benchmark.ts"
import { residentMiB, startUsageMeter } from "../process-cost.ts"
import { checkProduced, fetched, fetchFrame, produceFrame, RawConnection } from "../raw-connection.ts"
import { createTopic, replaceConfigs, startRewritingAgent } from "./rewriting-agent.ts"
import { type Build, prepareBuilds, WORKING_TREE } from "../throughput/builds.ts"

const topic = "keyed"
const recordsPerBatch = 10_000
const deadlineMs = 900_000

export const compaction: Benchmark = {
  name: "compaction",
  needsKafka: true,
  run: async ({ dir, quick, throughput = {} }) => {
    const keys = throughput.records ?? (quick ? 200_000 : 10_000_000)
    const figures: Record<string, Result> = {}
    for (const build of await prepareBuilds(throughput.commits ?? [], throughput.settings ?? [])) {
      figures[build.name === WORKING_TREE ? "meridian" : build.name] = await ofMeridian(
        join(dir, build.name),
        build,
        keys
      )
    }
    if (throughput.isWithoutKafka !== true) figures["kafka"] = await ofKafka(join(dir, "kafka"), keys)
    printTable([
      [`${keys} keys`, "seconds", "records a second", "CPU s", "main thread s", "more resident MiB"],
      ...Object.entries(figures).map(([name, each]) => [name, ...Object.values(each).map(String)])
    ])
    return figures
  }
}

type Result = Readonly<Record<string, number>>

async function ofMeridian(dir: string, build: Build, keys: number): Promise<Result> {
  await using agent = await startRewritingAgent(dir, { kind: "directory" })
  await writeKeys(agent.address, keys)
  await agent.switchTo(build)
  return await measure(agent.address, agent.pid(), keys)
}

async function ofKafka(dir: string, keys: number): Promise<Result> {
  const properties = { "log.cleaner.backoff.ms": "200" }
  const kafka = await startKafka({ dir, port: await freePorts(), properties, compiled: "fast" })
  try {
    await writeKeys(kafka.bootstrap[0]!, keys)
    return await measure(kafka.bootstrap[0]!, kafka.pids[0]!, keys)
  } finally {
    await kafka.stop()
  }
}

const send = async (connection: RawConnection, batch: Buffer): Promise<void> =>
  checkProduced(await connection.request(produceFrame(topic, [{ partition: 0, batch }])))

const batchWithKey = (key: string): Buffer =>
  buildBatch({ records: [{ key: Buffer.from(key), value: Buffer.from(".") }], timestampMs: Date.now() })

async function writeKeys(address: string, keys: number): Promise<void> {
  await createTopic(address, topic, 1)
  const connection = await RawConnection.open(address)
  const numbered = numberedBatches()
  try {
    for (const step of [1, 4]) {
      for (let first = 0; first < keys; first += recordsPerBatch * step) await send(connection, numbered(first, step))
    }
    for (const _ of ["replaced", "last"]) await send(connection, batchWithKey("twice"))
  } finally {
    connection.close()
  }
}

async function measure(address: string, pid: number, keys: number): Promise<Result> {
  const records =
    Math.ceil(keys / recordsPerBatch) * recordsPerBatch + Math.ceil(keys / 4 / recordsPerBatch) * recordsPerBatch
  const connection = await RawConnection.open(address)
  try {
    const before = { ms: performance.now(), residentMiB: residentMiB(pid) }
    const readUsage = startUsageMeter([pid])
    const configs = { "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "segment.ms": "1" }
    await replaceConfigs(address, topic, configs)
    let peakMiB = 0
    let writtenAtMs = 0
    await until("the partition is compacted", deadlineMs, async () => {
      peakMiB = Math.max(peakMiB, residentMiB(pid))
      // Kafka rolls a segment only when a record arrives after the broker has applied the new config.
      if (performance.now() - before.ms < 2_000 && performance.now() - writtenAtMs > 300) {
        writtenAtMs = performance.now()
        await send(connection, batchWithKey("later"))
      }
      const frame = fetchFrame({ topic, partition: 0, offset: records, bytesMax: 1, waitMs: 0 })
      const { bytes, next } = fetched(await connection.request(frame))
      return next > records + 1 || bytes === 61
    })
    const seconds = (performance.now() - before.ms) / 1_000
    const { cpuMs, mainThreadMs } = readUsage()
    return {
      seconds: rounded(seconds, 1),
      recordsPerSecond: rounded(records / seconds, 0),
      cpuSeconds: rounded(cpuMs / 1_000, 1),
      mainThreadSeconds: rounded(mainThreadMs / 1_000, 1),
      moreResidentMiB: rounded(peakMiB - before.residentMiB, 0)
    }
  } finally {
    connection.close()
  }
}

/**
 * Reuses one batch and overwrites its keys, because building so many records would take longer than compacting them.
 */
function numberedBatches(): (first: number, step: number) => Buffer {
  const record = { key: Buffer.from("user-00000000"), value: Buffer.alloc(20, ".") }
  const batch = buildBatch({ records: Array.from({ length: recordsPerBatch }, () => record), timestampMs: Date.now() })
  const places: Array<number> = []
  for (let at = 0; (at = batch.indexOf(record.key, at + 1)) >= 0;) places.push(at + "user-".length)
  return (first, step) => {
    for (const [index, at] of places.entries()) batch.write(String(first + index * step).padStart(8, "0"), at, "latin1")
    writeCrc(batch, 0)
    return batch
  }
}
