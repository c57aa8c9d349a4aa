/**
 * Compares writes that a mirror forwards with writes that go directly to its source, a real Kafka broker.
 *
 * - Latency: one idempotent record at a time, alternating between the two paths. The agent and the client are equally
 *   far from the source, so the direct latency is one round trip to the source.
 * - Throughput: Kafka's own performance producer, alternating between the two paths. The mirror also copies the
 *   records of both paths, so the direct rate is measured on a topic that is not mirrored too.
 */
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { kafkaTool, startKafka } from "../../peers/apache-kafka/kafka.ts"
import { createTopic, freePorts, startPlayground } from "../../system/harness.ts"
import { applyMirror, SOON_READY, untilStatus } from "../../system/mirror/mirror-commands.ts"
import { until } from "../../support/until.ts"
import { type Benchmark, exactMedian, median, printTable, quantile, recordBytes, rounded } from "../benchmark.ts"
import { countOf, secondsOf } from "./mirror.ts"

const DEADLINE_MS = 120_000
const PARTITIONS = 4
const MIRRORED = "mirrored"
const UNMIRRORED = "unmirrored"
/** With the playground's own settings, the mirror would write a small segment for each fetch from the source. */
const DEFAULT_FLUSHES = { "flush.interval.ms": "250", "put.budget.per.second": "4", "segments.in.flight": "8" }

interface Setup {
  readonly sourcePort: number
  readonly agentPort: number
  readonly agentPids: ReadonlyArray<number>
  readonly sourcePids: ReadonlyArray<number>
  readonly quick: boolean
}

export const mirrorForward: Benchmark = {
  name: "mirror-forward",
  needsKafka: true,
  run: async ({ dir, quick }) => {
    const sourcePort = await freePorts()
    const bootstrap = `127.0.0.1:${sourcePort}`
    const source = await startKafka({ dir: join(dir, "source"), port: sourcePort, heapMiB: 1_024, compiled: "fast" })
    try {
      for (const topic of [MIRRORED, UNMIRRORED]) await createTopic(bootstrap, topic, PARTITIONS, 1)
      const copy = await startPlayground(join(dir, "playground"), { settings: { ...SOON_READY, ...DEFAULT_FLUSHES } })
      try {
        await applyMirror(copy, bootstrap, { topics: { include: [MIRRORED] }, forward: true })
        await untilStatus(copy, "the topic is mirrored", ({ topics, lag }) => topics.length === 1 && lag !== undefined)
        const agentPort = Number(copy.bootstrap[0]!.split(":")[1])
        const agentPids = copy.bootstrap.flatMap((_, region) => copy.pidsOf(region))
        const setup = { sourcePort, agentPort, agentPids, sourcePids: source.pids, quick }
        const throughput = await measureThroughput(setup)
        return { throughput, latency: await measureLatency(setup) }
      } finally {
        await copy.stop()
      }
    } finally {
      await source.stop()
    }
  }
}

async function measureLatency({ sourcePort, agentPort, quick }: Setup) {
  const paths = await Promise.all(
    [sourcePort, agentPort].map(async (port) => ({ client: await KafkaClient.connect(port), ms: Array<number>() }))
  )
  const count = quick ? 100 : 300
  for (let sequence = 0; sequence < count; sequence++) {
    for (const { client, ms } of paths) {
      ms.push(await timeWrite(client, sequence))
      // The pause lets the mirror fetch the record, so that the next write does not compete with it for the CPU.
      await sleep(15)
    }
  }
  for (const { client } of paths) client.close()
  const [direct, forwarded] = paths.map(({ ms }) => ms.slice(count / 10)) as [Array<number>, Array<number>]
  const row = (name: string, ms: Array<number>) => [name, median(ms).toFixed(2), quantile(ms, 0.99).toFixed(2)]
  printTable([["one record, ms", "median", "p99"], row("direct", direct), row("forwarded", forwarded)])
  return { directMs: rounded(median(direct)), addedMs: rounded(median(forwarded) - median(direct)) }
}

async function timeWrite(client: KafkaClient, baseSequence: number): Promise<number> {
  const producer = { producerId: 999_999, producerEpoch: 0, baseSequence }
  const value = Buffer.alloc(recordBytes)
  const records = buildBatch({ ...producer, timestampMs: Date.now(), records: [{ key: null, value }] })
  const topicData = [{ name: MIRRORED, partitionData: [{ index: 0, records }] }]
  const startedMs = performance.now()
  const { responses } = await client.request(Produce, 9, { acks: -1, timeoutMs: 30_000, topicData })
  const { errorCode, errorMessage } = responses[0]!.partitionResponses[0]!
  if (errorCode !== 0) throw new Error(`a write failed with error ${errorCode}: ${errorMessage}`)
  return performance.now() - startedMs
}

async function measureThroughput(setup: Setup) {
  const paths = [
    { name: "direct, topic not mirrored", port: setup.sourcePort, topic: UNMIRRORED },
    { name: "direct, topic mirrored", port: setup.sourcePort, topic: MIRRORED },
    { name: "forwarded", port: setup.agentPort, topic: MIRRORED }
  ].map((path) => ({ ...path, rates: Array<number>(), agentsMicros: Array<number>(), sourceMicros: Array<number>() }))
  const records = setup.quick ? 50_000 : 150_000
  // The first write through the agent warms up the broker and the agents.
  await produce(setup, paths[2]!, records / 2)
  for (let round = 0; round < (setup.quick ? 1 : 3); round++) {
    for (const path of paths) {
      const [agentsBefore, sourceBefore] = [secondsOf(setup.agentPids), secondsOf(setup.sourcePids)]
      path.rates.push(await produce(setup, path, records))
      path.agentsMicros.push(((secondsOf(setup.agentPids) - agentsBefore) * 1e6) / records)
      path.sourceMicros.push(((secondsOf(setup.sourcePids) - sourceBefore) * 1e6) / records)
    }
  }
  const [alone, direct, forwarded] = paths.map(({ rates }) => exactMedian(rates)) as [number, number, number]
  printTable([
    ["1 KiB records", "records/s", "agents' µs a record", "source's µs a record"],
    ...paths.map(({ name, rates, agentsMicros, sourceMicros }) => [
      name,
      exactMedian(rates).toFixed(0),
      ...[agentsMicros, sourceMicros].map((micros) => exactMedian(micros).toFixed(1))
    ])
  ])
  return {
    forwardedPerSecond: Math.round(forwarded),
    ofDirect: rounded(forwarded / direct),
    ofUnmirrored: rounded(forwarded / alone)
  }
}

/** Returns the records per second, after the mirror has caught up. */
async function produce(setup: Setup, { port, topic }: { port: number; topic: string }, records: number) {
  const args = ["--bootstrap-server", `127.0.0.1:${port}`, "--topic", topic, "--num-records", String(records)]
  args.push("--record-size", String(recordBytes), "--throughput", "-1", "--command-property", "acks=all")
  args.push("batch.size=131072")
  const { stdout } = await kafkaTool("producer-perf", args, { deadlineMs: DEADLINE_MS, compiled: "fast" })
  const [source, agent] = [await KafkaClient.connect(setup.sourcePort), await KafkaClient.connect(setup.agentPort)]
  const written = await countOf(source, MIRRORED, PARTITIONS)
  await until(
    "the mirror catches up",
    DEADLINE_MS,
    async () => (await countOf(agent, MIRRORED, PARTITIONS)) === written
  )
  for (const client of [source, agent]) client.close()
  const rate = [...String(stdout).matchAll(/([\d.]+) records\/sec/g)].at(-1)?.[1]
  if (rate === undefined) throw new Error(`the producer printed no rate: ${String(stdout)}`)
  return Number(rate)
}
