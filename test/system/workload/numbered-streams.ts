/**
 * Runs numbered producers (numbered-records.ts) of several kinds during faults, each on its own topic, and then
 * verifies the topics.
 *
 * A stream can be bound to one region. Its producer then bootstraps only from that region, so it shows what that
 * region's clients experience. Other streams bootstrap from all regions.
 */
import { strict as assert } from "node:assert"
import { kcatConsume } from "../../peers/kcat.ts"
import { type ConsumedRecord } from "../../peers/record-frames.ts"
import { type ClientCluster } from "../harness.ts"
import { longestPauseMs, NumberedProducer, numberedFault, type ProducerKind } from "./numbered-records.ts"
import { type Context } from "../system-test.ts"

export interface Stream {
  readonly topic: string
  /** The only region from which the producer bootstraps. If undefined, it bootstraps from all regions. */
  readonly region: number | undefined
  readonly producer: NumberedProducer
}

export interface StreamPlan {
  readonly kind: ProducerKind
  readonly region?: number
}

export interface StreamOptions {
  readonly plans?: readonly StreamPlan[]
  readonly recordsPerSecond?: number
  readonly lingerMs?: number | undefined
  /** How many acknowledgements each producer must get before `startStreams` returns. */
  readonly enough?: number
}

export const stepDeadlineMs = 120_000
const partitions = 6
const numbersPerProducer = 100_000_000
/** The default number of acknowledgements to wait for before and after a fault. */
const enough = 4_000

const oneOfEachKind: readonly StreamPlan[] = [{ kind: "java" }, { kind: "confluent-kafka" }]
/** One producer in each region, using both client libraries. */
export const oneInEachRegion: readonly StreamPlan[] = [
  { kind: "java", region: 0 },
  { kind: "confluent-kafka", region: 1 },
  { kind: "java", region: 2 }
]

/** Starts the producers, and waits until each is getting acknowledgements. */
export async function startStreams(
  context: Context,
  cluster: ClientCluster,
  options: StreamOptions = {}
): Promise<Stream[]> {
  const { plans = oneOfEachKind, recordsPerSecond = 2_000, lingerMs } = options
  const streams = await Promise.all(
    plans.map(async ({ kind, region }, index): Promise<Stream> => {
      const topic = region === undefined ? `numbers-${kind}` : `numbers-${kind}-of-region-${region + 1}`
      await cluster.createTopic(topic, partitions)
      const producer = await NumberedProducer.start({
        kind,
        bootstrap: region === undefined ? cluster.bootstrapOfAll : (cluster.bootstrap[region] ?? ""),
        topic,
        partitions,
        first: index * numbersPerProducer,
        recordsPerSecond,
        lingerMs,
        dir: context.dir
      })
      return { topic, region, producer }
    })
  )
  await flowing(streams, options.enough)
  return streams
}

/** Waits until each producer has got `count` further acknowledgements. */
export async function flowing(streams: readonly Stream[], count = enough): Promise<void> {
  await Promise.all(streams.map(({ producer }) => producer.acknowledgesMore(count, stepDeadlineMs)))
}

/** Stops the producers, and verifies their topics by reading them through each of the `live` regions. */
export async function decide(
  context: Context,
  cluster: ClientCluster,
  streams: readonly Stream[],
  live: readonly number[]
): Promise<void> {
  const sent = await Promise.all(streams.map(({ producer }) => producer.end()))
  for (const [index, { topic, producer }] of streams.entries()) {
    const { acknowledged, failed } = producer
    assert.equal(failed.length, 0, `${topic}: ${failed.length} records failed, such as ${failed[0]}`)
    assert.equal(acknowledged.length, sent[index], `${topic}: ${sent[index]} sent, ${acknowledged.length} acknowledged`)
    const reads = await Promise.all(live.map((region) => readAll(cluster.bootstrap[region] ?? "", topic)))
    for (const [at, read] of reads.entries()) {
      assert.equal(numberedFault(acknowledged, read), undefined, `${topic}, read through region ${live[at]}`)
    }
    const pause = (longestPauseMs(acknowledged) / 1000).toFixed(2)
    context.say(`${topic}: ${acknowledged.length} acknowledged, none lost or doubled, longest pause ${pause} s`)
  }
}

export async function readAll(bootstrap: string, topic: string): Promise<ConsumedRecord[]> {
  return await kcatConsume({ bootstrap, topic, deadlineMs: stepDeadlineMs })
}
