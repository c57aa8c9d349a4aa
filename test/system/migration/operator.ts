/**
 * Performs the single steps of a migration as docs/migration.md describes them, and waits for their effects on the
 * applications.
 */
import { strict as assert } from "node:assert"
import { until } from "../../support/until.ts"
import { type Cluster } from "../harness.ts"
import { askMirror, untilStatus } from "../mirror/mirror-commands.ts"
import { stepDeadlineMs } from "../mirror/mirror-source.ts"
import { longestPauseMs } from "../workload/numbered-records.ts"
import { type Context } from "../system-test.ts"
import {
  type Applications,
  type Group,
  PARTITIONS,
  type Producer,
  producersOf,
  type Side,
  type StreamsApplication
} from "./applications.ts"

type Consumer = Group | StreamsApplication

/** At its default pace, a producer sends about this many records in half a second. */
const SOME_RECORDS = 4 * PARTITIONS

export class Operator {
  readonly #context: Context
  readonly #cluster: Cluster
  readonly #applications: Applications
  readonly #consumers = new Set<Consumer>()
  readonly #startedAtMs = performance.now()

  constructor(context: Context, cluster: Cluster, applications: Applications) {
    this.#context = context
    this.#cluster = cluster
    this.#applications = applications
  }

  say(line: string): void {
    this.#context.say(`${((performance.now() - this.#startedAtMs) / 1_000).toFixed(0).padStart(3)} s: ${line}`)
  }

  startConsumer(consumer: Consumer, side: Side): void {
    consumer.start(side)
    this.#consumers.add(consumer)
  }

  async stopConsumer(consumer: Consumer): Promise<void> {
    this.#consumers.delete(consumer)
    await consumer.stop()
  }

  async moveProducer(producer: Producer, to: Side): Promise<void> {
    await producer.stop()
    producer.start(to)
  }

  /** Stops a consumer, waits until the other cluster has its last committed offsets, and starts it there. */
  async moveConsumer(consumer: Consumer, to: Side): Promise<void> {
    await this.stopConsumer(consumer)
    const stoppedAtMs = Date.now()
    await untilStatus(this.#cluster, `${to.name} has the offsets of ${consumer.name}`, ({ groups, fedGroups = [] }) => {
      const sync = (to.name === "Meridian" ? groups : fedGroups).find(({ group }) => group === consumer.name)
      return sync?.state === "synced" && sync.syncedAtMs! > stoppedAtMs
    })
    this.startConsumer(consumer, to)
  }

  /** Waits until each running producer has written more records, and the consumers have processed them. */
  async untilProgress(after: string, consumers: Iterable<Consumer> = this.#consumers): Promise<void> {
    await untilProcessed(consumers, await this.#untilWritten())
    this.say(after)
  }

  /**
   * Runs a command that changes the owner of the topics. Returns its output, and the longest pause of the given
   * producers.
   */
  async switchOwner(action: "promote" | "rollback", producers: ReadonlyArray<Producer>) {
    const startedAtMs = Date.now()
    const output = await askMirror(this.#cluster, action, "old")
    const tookMs = Date.now() - startedAtMs
    await this.#untilWritten(producers)
    const pauses = producers.map(({ name, running }) => ({
      name,
      ms: longestPauseMs(running!.acknowledged, startedAtMs)
    }))
    const pausesText = pauses.map(({ name, ms }) => `${name} ${ms} ms`).join(", ")
    this.say(`${action} took ${tookMs} ms; the longest pauses of the producers: ${pausesText}`)
    return { output, pauseMs: Math.max(...pauses.map(({ ms }) => ms)) }
  }

  /** Stops all applications, after the consumers have processed every record. */
  async stopAll(): Promise<void> {
    const producers = this.#runningProducers()
    await Promise.all(producers.map((producer) => producer.stop()))
    await untilProcessed(this.#consumers, producers.flatMap(lastNumbersOf))
    await Promise.all(Array.from(this.#consumers, (consumer) => this.stopConsumer(consumer)))
  }

  #runningProducers(): ReadonlyArray<Producer> {
    return producersOf(this.#applications).filter(({ running }) => running !== undefined)
  }

  /** Returns the numbers that each producer has last written to each partition. */
  async #untilWritten(producers = this.#runningProducers()): Promise<ReadonlyArray<number>> {
    for (const { name, running } of producers) assert.deepEqual(running!.failed, [], `the ${name} producer got errors`)
    await Promise.all(producers.map(({ running }) => running!.acknowledgesMore(SOME_RECORDS, stepDeadlineMs)))
    return producers.flatMap(lastNumbersOf)
  }
}

async function untilProcessed(consumers: Iterable<Consumer>, numbers: ReadonlyArray<number>): Promise<void> {
  for (const consumer of consumers) {
    const missing = (): ReadonlyArray<number> => numbers.filter((number) => !consumer.hasProcessed(number))
    await until(
      () => `${consumer.name} has processed the numbers ${missing().join(", ")}`,
      () => missing().length === 0
    )
  }
}

const lastNumbersOf = ({ runs }: Producer): ReadonlyArray<number> => [
  ...new Map(runs.at(-1)!.process.acknowledged.map(({ partition, number }) => [partition, number])).values()
]
