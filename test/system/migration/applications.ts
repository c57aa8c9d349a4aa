/**
 * The applications of a migration. They all write or read the topic `orders`, in which each record has a unique number.
 *
 * An application moves by a restart with other bootstrap servers. Each start is a *run*, and the application keeps what
 * its runs have reported, so that checks.ts can compare those reports with both clusters. The runner kills all runs
 * when the test ends.
 */
import { strict as assert } from "node:assert"
import { mkdtempSync } from "node:fs"
import { join } from "node:path"
import { installProgram, javaArguments } from "../../peers/apache-kafka/installation.ts"
import { type Running, start } from "../../peers/child-process.ts"
import { installFranzGo } from "../../peers/franz-go/franz-go.ts"
import { type Command, numberedConfluent, numberedJava } from "../../peers/numbered-clients/numbered-clients.ts"
import { until } from "../../support/until.ts"
import { NumberedReader } from "../workload/numbered-reader.ts"
import { NumberedProducer } from "../workload/numbered-records.ts"
import { jaasConfigOf, type Login } from "./source.ts"

export const ORDERS = "orders"
export const PARTITIONS = 3
const NUMBERS_PER_RUN = 1_000_000

/** One of the two clusters, as an application is configured for it. */
export interface Side {
  readonly name: "Kafka" | "Meridian"
  readonly bootstrap: string
  readonly login?: Login
}

export const kcatSettingsOf = ({ login }: Side): ReadonlyArray<string> =>
  login === undefined
    ? []
    : [
        "security.protocol=SASL_PLAINTEXT",
        "sasl.mechanism=PLAIN",
        `sasl.username=${login.username}`,
        `sasl.password=${login.password}`
      ]

const javaSettingsOf = ({ login }: Side): ReadonlyArray<string> =>
  login === undefined
    ? []
    : ["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN", `sasl.jaas.config=${jaasConfigOf(login)}`]

const commandOn = ({ bootstrap, login }: Side, client: Command, role: string, last: string, first = 0): Command => ({
  program: client.program,
  args: [...client.args, role, bootstrap, ORDERS, last, "default"],
  env: {
    ...client.env,
    ...(login && { NUMBERED_USER: login.username, NUMBERED_PASSWORD: login.password }),
    NUMBERED_FIRST: String(first)
  }
})

/** The runs of all producers. Each run gets its own range of numbers, which is above the ranges of earlier runs. */
let producerRuns = 0

export class Producer {
  readonly name: string
  readonly runs: Array<{ readonly side: Side; readonly process: NumberedProducer }> = []
  /** The current run, unless the producer is stopped. */
  running: NumberedProducer | undefined
  readonly #dir: string
  readonly #client: Command
  readonly #role: "write" | "transact"

  constructor(name: string, dir: string, client: Command, role: "write" | "transact" = "write") {
    this.name = name
    this.#dir = dir
    this.#client = client
    this.#role = role
  }

  start(side: Side): void {
    const command = commandOn(side, this.#client, this.#role, String(PARTITIONS), ++producerRuns * NUMBERS_PER_RUN)
    this.running = new NumberedProducer(command, logFileOf(this.#dir, `producer-${this.name}`, this.runs.length, side))
    this.runs.push({ side, process: this.running })
  }

  /** Stops the producer, and requires that all of its records were acknowledged. */
  async stop(): Promise<void> {
    const running = this.running!
    this.running = undefined
    const sent = await running.end()
    assert.deepEqual(running.failed, [], `the ${this.name} producer got errors`)
    assert.equal(running.acknowledged.length, sent, `the acknowledgements of the ${this.name} producer`)
  }

  /** Waits until a record fails, and returns its error. */
  async untilRejected(): Promise<string> {
    const running = this.running!
    this.running = undefined
    const error = await until(`the ${this.name} producer gets an error`, () => running.failed[0])
    await running.end()
    return error
  }
}

export class Group {
  readonly name: string
  readonly runs: Array<NumberedReader> = []
  readonly #dir: string
  readonly #client: Command

  constructor(name: string, dir: string, client: Command) {
    this.name = name
    this.#dir = dir
    this.#client = client
  }

  start(side: Side): void {
    const logFile = logFileOf(this.#dir, `group-${this.name}`, this.runs.length, side)
    this.runs.push(new NumberedReader(commandOn(side, this.#client, "read", this.name), logFile))
  }

  async stop(): Promise<void> {
    await this.runs.at(-1)!.close()
  }

  /** Returns whether the current run has read the number. */
  hasProcessed(number: number): boolean {
    return this.runs.at(-1)!.hasRead(number)
  }
}

/**
 * The counting application of ../../peers/apache-kafka/StreamsApp.java, which has a repartition topic and a changelog
 * topic.
 */
export class StreamsApplication {
  readonly name: "exactly_once_v2" | "at_least_once"
  readonly output: string
  readonly #dir: string
  readonly #classPath: string
  #runs = 0
  #running: Running | undefined
  #follower: NumberedReader | undefined

  constructor(guarantee: StreamsApplication["name"], dir: string, classPath: string) {
    this.name = guarantee
    this.output = `${guarantee}.${ORDERS}`
    this.#dir = dir
    this.#classPath = classPath
  }

  /** Each run starts without local state, so it depends on the changelog topic of its cluster. */
  start(side: Side): void {
    const settings = [
      `processing.guarantee=${this.name}`,
      "consumer.isolation.level=read_committed",
      "commit.interval.ms=1000",
      // A purge at the source can overtake the mirror, which then reports lost records (docs/migration.md).
      ...(side.name === "Kafka" ? [`repartition.purge.interval.ms=${Number.MAX_SAFE_INTEGER}`] : []),
      ...javaSettingsOf(side)
    ]
    const args = ["numbers", side.bootstrap, this.name, mkdtempSync(join(this.#dir, "state-")), ORDERS, ...settings]
    const logFile = logFileOf(this.#dir, `streams-${this.name}`, this.#runs++, side)
    const java = javaArguments(this.#classPath, 256)
    this.#running = start("java", [...java, "StreamsApp", ...args], { stdin: "pipe", logFile })
  }

  async stop(): Promise<void> {
    const running = this.#running!
    running.child.stdin?.end()
    await until(`the ${this.name} application has stopped`, () => !running.isRunning())
    assert.equal(await running.exited, 0, `the exit code of the ${this.name} application`)
  }

  /** Starts the consumer of the output that `hasProcessed` relies on. It stays in one cluster. */
  follow(side: Side): void {
    // With -E, kcat continues after an error such as a lost connection.
    const args = ["-C", "-q", "-u", "-E", "-b", side.bootstrap, "-t", this.output, "-o", "beginning"]
    args.push(...kcatSettingsOf(side).flatMap((setting) => ["-X", setting]), "-f", "READ %s\\n")
    this.#follower = new NumberedReader({ program: "kcat", args }, join(this.#dir, `${this.output}.log`))
  }

  hasProcessed(number: number): boolean {
    assert(this.#running?.isRunning(), `the ${this.name} application has exited`)
    return this.#follower!.hasRead(number)
  }
}

const logFileOf = (dir: string, name: string, run: number, side: Side): string =>
  join(dir, `${name}-${run + 1}-on-${side.name}.log`)

export type Applications = Awaited<ReturnType<typeof installApplications>>

export async function installApplications(dir: string, recordIntervalMs = 40) {
  const paced = (client: Command): Command => ({
    ...client,
    env: { ...client.env, NUMBERED_PAUSE_MS: String(recordIntervalMs) }
  })
  const java = paced(await numberedJava())
  const librdkafka = paced(await numberedConfluent())
  const franzGo = paced({ program: await installFranzGo(), args: [] })
  const classPath = await installProgram("StreamsApp")
  const pairOf = (name: string, client: Command) => ({
    producer: new Producer(name, dir, client),
    group: new Group(name, dir, client)
  })
  return {
    java: pairOf("Java", java),
    librdkafka: pairOf("librdkafka", librdkafka),
    franzGo: pairOf("franz-go", franzGo),
    transactional: new Producer("transactional", dir, java, "transact"),
    /** A forgotten producer, which still writes to the source after the promotion. */
    late: new Producer("late", dir, librdkafka),
    atLeastOnce: new StreamsApplication("at_least_once", dir, classPath),
    exactlyOnce: new StreamsApplication("exactly_once_v2", dir, classPath)
  }
}

export const producersOf = (all: Applications): ReadonlyArray<Producer> => [
  ...[all.java, all.librdkafka, all.franzGo].map(({ producer }) => producer),
  all.transactional,
  all.late
]

export const groupsOf = (all: Applications): ReadonlyArray<Group> =>
  [all.java, all.librdkafka, all.franzGo].map(({ group }) => group)
