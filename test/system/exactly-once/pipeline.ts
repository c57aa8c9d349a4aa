/**
 * One exactly-once application on a cluster, together with a `read_committed` consumer that follows its output.
 *
 * The consumer runs during the faults. It therefore also sees a record that is visible only briefly, for example while
 * a new sequencer takes over.
 */
import { strict as assert } from "node:assert"
import { mkdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { isDeepStrictEqual } from "node:util"
import { Effect } from "effect"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { eachLine, type Running, start } from "../../peers/child-process.ts"
import { type Application, type Launch, outputTopicOf } from "../../peers/exactly-once/applications.ts"
import { kcatConsume, kcatMetadata } from "../../peers/kcat.ts"
import { until } from "../../support/until.ts"
import { warningsOf } from "../agent-log.ts"
import { type ClientCluster, type Cluster } from "../harness.ts"
import { adminOf } from "../mirror/mirror-source.ts"
import { NumberedProducer } from "../workload/numbered-records.ts"
import { clusterAt, readBatches, run } from "../mirror/source-reader.ts"
import { type Context } from "../system-test.ts"
import { OutputCheck, type OutputRecord, PARTITIONS } from "./output-check.ts"

export const INPUT = "numbers"
const RECORDS_PER_SECOND = 100
const deadlineMs = 120_000

/**
 * A new cluster first has to raise its format level. Clients that connected before that would use the older protocol.
 */
export async function untilTransactionVersion2({ bootstrap }: ClientCluster): Promise<void> {
  for (const address of bootstrap) {
    const client = await KafkaClient.connect(Number(address.split(":")[1]))
    await until(`${address} reports transaction.version 2`, deadlineMs, async () => {
      const software = { clientSoftwareName: "system-test", clientSoftwareVersion: "1" }
      const { finalizedFeatures } = await client.request(ApiVersions, 4, software)
      return finalizedFeatures.some(
        ({ name, maxVersionLevel }) => name === "transaction.version" && maxVersionLevel === 2
      )
    }).finally(() => client.close())
  }
}

/** Starts the idempotent producer that writes the input of all applications. */
export async function startInput({ dir }: Context, bootstrap: string, first = 0): Promise<NumberedProducer> {
  const topic = { bootstrap, topic: INPUT, partitions: PARTITIONS }
  return await NumberedProducer.start({
    ...topic,
    kind: "confluent-kafka",
    first,
    recordsPerSecond: RECORDS_PER_SECOND,
    dir
  })
}

export class Pipeline {
  readonly application: Application
  readonly output: string
  readonly #context: Context
  readonly #cluster: ClientCluster
  readonly #launch: Launch
  readonly #dir: string
  readonly #check: OutputCheck
  readonly #seen: Array<OutputRecord & { readonly atMs: number }> = []
  #consumer: Running | undefined
  #process: Running | undefined

  /** The runner kills the application and the consumer when the test ends. */
  constructor(context: Context, cluster: ClientCluster, application: Application, launch: Launch) {
    this.application = application
    this.output = outputTopicOf(application, INPUT)
    this.#context = context
    this.#cluster = cluster
    this.#launch = launch
    this.#check = new OutputCheck(application.kind)
    this.#dir = join(context.dir, application.name)
    mkdirSync(this.#dir, { recursive: true })
  }

  /** Starts the application, or restarts it after a crash. The input and output topics must exist. */
  async start(): Promise<void> {
    this.#consumer ??= await this.#startConsumer()
    const topics = { input: INPUT, output: this.output, partitions: PARTITIONS }
    this.#process = await this.#launch({ ...topics, bootstrap: this.#cluster.bootstrapOfAll, dir: this.#dir })
  }

  async crash(): Promise<void> {
    const { crash = (running: Running): void => running.kill("SIGKILL") } = this.application
    await this.end(crash)
  }

  /** Asks the application to end in the given way, and waits until it has exited. */
  async end(how: (running: Running) => void): Promise<void> {
    const running = this.#process!
    assert(running.isRunning(), `${this.application.name} exited by itself`)
    how(running)
    await until(`${this.application.name} has exited`, deadlineMs, () => !running.isRunning())
    assert([0, "SIGKILL"].includes(await running.exited), `${this.application.name} failed while it was ending`)
  }

  /** Waits until the consumer has read the output for the first `count` input records. */
  async untilProcessed(count: number): Promise<void> {
    const { name } = this.application
    await until(
      () => `${name} has processed ${count} records (it has processed ${this.#seen.length})`,
      deadlineMs,
      () => {
        assert(this.#process?.isRunning(), `${name} exited by itself`)
        assert(this.#consumer?.isRunning(), `the consumer of ${this.output} exited`)
        assert(this.#check.problem === undefined, `${this.output}: ${this.#check.problem}`)
        return this.#check.covers(count)
      }
    )
  }

  /** Returns the longest time without output, from the last record before `fromMs` onwards. */
  longestPauseMs(fromMs: number): number {
    const gaps = this.#seen.map(({ atMs }, index) => (atMs < fromMs ? 0 : atMs - (this.#seen[index - 1]?.atMs ?? atMs)))
    return gaps.reduce((longest, gap) => Math.max(longest, gap), 0)
  }

  /**
   * Waits until the committed offsets point exactly to the end of the committed output. The wait is necessary because
   * the last request of a crashed application can take effect between the two reads, and because an open transaction
   * hides later ones. Each partition of the input lacks `skipped` offsets before its last record.
   */
  async untilOffsetsMatchOutput(skipped = 0): Promise<void> {
    const { name, readOffsets } = this.application
    const bootstrap = this.#cluster.bootstrapOfAll
    const admin = await adminOf(bootstrap, this.#context)
    const readGroupOffsets = async (): Promise<ReadonlyMap<number, number>> => {
      const [topic] = await admin.fetchOffsets({ groupId: name, topics: [INPUT] })
      return new Map(topic!.partitions.map(({ partition, offset }) => [partition, Number(offset)]))
    }
    let [offsets, counts]: number[][] = [[], []]
    await until(
      () =>
        `the committed offsets of ${name} (${offsets.join()}) match the number of its output records (${counts.join()})`,
      deadlineMs,
      async () => {
        const committed = await (readOffsets?.(bootstrap) ?? readGroupOffsets())
        const output = await this.#read(bootstrap, "read_committed")
        counts = this.#check.counts.map((_, index) => output.filter(({ partition }) => partition === index).length)
        offsets = counts.map((_, partition) => (committed.get(partition) ?? 0) - skipped)
        return isDeepStrictEqual(offsets, counts)
      }
    )
  }

  /** Checks the complete output in every region, after the input has ended with `count` records. Returns a summary. */
  async verify(count: number, skipped = 0): Promise<string> {
    const { name, kind, usesVersion2 } = this.application
    await this.untilProcessed(count)
    await this.untilOffsetsMatchOutput(skipped)
    const seen = this.#seen.map(({ partition, offset, value }) => ({ partition, offset, value })).toSorted(byPosition)
    assert.equal(seen.length, count, `the number of records in ${this.output}`)
    for (const bootstrap of this.#cluster.bootstrap) {
      assert.deepEqual(await this.#read(bootstrap, "read_committed"), seen, `${this.output} at ${bootstrap}`)
    }

    const all = await this.#read(this.#cluster.bootstrapOfAll, "read_uncommitted")
    if (kind === "copy loop")
      assert(
        all.some(({ value }) => value === "aborted"),
        `${name} aborted no transaction`
      )
    const endOffset = all.findLast(({ partition }) => partition === 0)!.offset + 1
    const { markers, epochs } = await this.#countTransactions(endOffset, skipped)
    if (usesVersion2) assert(epochs > markers / 2, `${name} used only ${epochs} epochs for ${markers} transactions`)
    return `${count} records exactly once, ${all.length - count} aborted records, ${markers} transactions in partition 0`
  }

  async #read(bootstrap: string, isolation: "read_committed" | "read_uncommitted"): Promise<OutputRecord[]> {
    const records = await kcatConsume({ bootstrap, topic: this.output, isolation, deadlineMs })
    return records
      .map(({ partition, offset, value }) => ({ partition, offset, value: value.toString() }))
      .toSorted(byPosition)
  }

  /** Counts the markers and the distinct producer epochs in partition 0 of the output. */
  async #countTransactions(
    endOffset: number,
    skipped: number
  ): Promise<{ readonly markers: number; readonly epochs: number }> {
    const cluster = clusterAt(this.#cluster.bootstrap[0]!)
    const batches = await run(Effect.flatMap(cluster, (connected) => readBatches(connected, this.output, endOffset)))
    const epochs = new Set<string>()
    let markers = 0
    batchHeader.walkBatches(batches, (at) => {
      const standsForGap = batchHeader.isControl(batches, at) || batchHeader.recordCount(batches, at) === 0
      if (skipped > 0 && standsForGap && !batchHeader.isTransactional(batches, at)) return
      assert(batchHeader.isTransactional(batches, at), `${this.output} has a batch outside of a transaction`)
      if (batchHeader.isControl(batches, at)) markers++
      else epochs.add(`${batchHeader.producerId(batches, at)}/${batchHeader.producerEpoch(batches, at)}`)
    })
    return { markers, epochs: epochs.size }
  }

  async #startConsumer(): Promise<Running> {
    // kcat exits if its topic is unknown, and a broker of Apache Kafka can take a moment to learn of a new topic.
    for (const bootstrap of this.#cluster.bootstrap) {
      await until(`${bootstrap} knows ${this.output}`, deadlineMs, async () => {
        return (await kcatMetadata(bootstrap)).topics.some(({ topic }) => topic === this.output)
      })
    }
    const settings = ["isolation.level=read_committed", "fetch.wait.max.ms=100", "reconnect.backoff.max.ms=500"]
    // With -E, kcat continues after an error such as a lost connection.
    const args = ["-C", "-q", "-u", "-E", "-b", this.#cluster.bootstrapOfAll, "-t", this.output, "-o", "beginning"]
    return start("kcat", [...args, ...settings.flatMap((setting) => ["-X", setting]), "-f", "%p/%o/%s\\n"], {
      logFile: join(this.#dir, "consumer.log"),
      onStdout: eachLine((line) => {
        const [partition, offset, value = ""] = line.split("/")
        const record = { partition: Number(partition), offset: Number(offset), value }
        this.#seen.push({ ...record, atMs: Date.now() })
        this.#check.add(record)
      })
    })
  }
}

const byPosition = (a: OutputRecord, b: OutputRecord): number => a.partition - b.partition || a.offset - b.offset

/** Waits until all applications have processed the input so far, and the input of the next second too. */
export async function untilProgress(input: NumberedProducer, pipelines: readonly Pipeline[]): Promise<void> {
  await input.acknowledgesMore(RECORDS_PER_SECOND, deadlineMs)
  const count = input.acknowledged.length
  await Promise.all(pipelines.map((pipeline) => pipeline.untilProcessed(count)))
}

/** The playground restarts an agent that crashes, so the applications alone would not reveal a crash. */
export function requireNoAgentErrors({ dir, agents }: Cluster, expected?: RegExp): void {
  if (agents.length === 0) return
  const log = readFileSync(join(dir, "playground-output.log"), "utf8")
  const errors = warningsOf(log).flatMap(({ level, line }) =>
    level === "error" && !expected?.test(line) ? [line] : []
  )
  assert.deepEqual([...errors, ...(log.match(/^playground \| agent .* exited with code .*$/gm) ?? [])], [])
}

/** Ends the input, and returns the number of records that this producer has written. */
export async function endInput(input: NumberedProducer): Promise<number> {
  const count = await input.end()
  assert.deepEqual(input.failed, [], "input records failed")
  return count
}
