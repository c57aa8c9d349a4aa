/**
 * The application that every client library runs: a producer, a transactional producer, and a group that reads both
 * topics. The group's second member is in another region. After an error, the application replaces the producer or
 * consumer.
 */
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { setNiceness } from "../../peers/child-process.ts"
import { kcatConsume } from "../../peers/kcat.ts"
import { type Command } from "../../peers/numbered-clients/numbered-clients.ts"
import { ClientProcess } from "./client-process.ts"
import { type Deployment } from "./deployment.ts"
import { checkReads, checkTopic, type Ledger, type NumberRecord, PARTITIONS } from "./ledger.ts"
import { CLIENTS, type Region, REGIONS } from "./network.ts"
import { fetchStableOffset } from "./probes.ts"

export interface PlannedClient {
  readonly name: string
  readonly region: Region
  readonly isExactlyOnce: boolean
  readonly command: Command
}

/** How the application differs from the usual one. */
export interface Shape {
  /** The namespace in which the application runs. */
  readonly network?: string
  /** The regions of the group's members. */
  readonly members?: readonly Region[]
  readonly hasTransactions?: boolean
  /** A round has one write instead of two, so that a producer's pause ends with its first acknowledgment. */
  readonly hasSingleWrites?: boolean
  readonly niceness?: number
  /** Returns the pause of a producer after a round. */
  readonly pauseMs?: () => number
}

export type Activity = "producer" | "transactions" | "group" | "share group"

/** The points at which the test can hold a transaction open. */
export type HoldPoint = "half written" | "before its end"

interface Topic {
  readonly name: string
  readonly ledger: Ledger
  readonly reads: NumberRecord[]
}

/** All producers start their rounds together. They then share segments and log entries, which saves much CPU time. */
const ROUND_MS = 3_000
const RETRY_MS = 250
const STEP_MS = 50
const ABORT_EVERY = 3
const READ_DEADLINE_MS = 240_000
const HALVES = [0, 1].map((half) => PARTITIONS.filter((partition) => partition % 2 === half).join())

export const msUntilNextRound = (): number => ROUND_MS - (Date.now() % ROUND_MS)

export class Workload {
  readonly name: string
  /** The errors that the library has returned to the application. */
  readonly errors: string[] = []
  /** The times of progress. The group has one series for each partition, so that a single stuck partition counts. */
  readonly progress: Array<{ readonly activity: Activity; readonly timesMs: number[] }> = []
  holdPoint: HoldPoint | undefined
  #isHeld = false
  #isStopping = false
  readonly #producing = new Set<Activity>()
  readonly #deployment: Deployment
  readonly #region: Region
  readonly #members: readonly Region[]
  readonly #pauseMs: () => number
  readonly #writesPerRound: number
  readonly #process: ClientProcess
  readonly #topics: readonly [plain: Topic, transactional?: Topic] & readonly Topic[]

  constructor(
    { name, region, isExactlyOnce, command }: PlannedClient,
    deployment: Deployment,
    dir: string,
    shape: Shape = {}
  ) {
    const { network = CLIENTS, members = [region, "west"], hasTransactions = isExactlyOnce } = shape
    const id = name.replaceAll(/\W+/g, "-")
    const topic = (suffix: string, guarantee: Ledger["guarantee"]): Topic => ({
      name: `${id}-${suffix}`,
      ledger: { guarantee, outcomes: [], hasOffset: new Map() },
      reads: []
    })
    this.name = name
    this.#deployment = deployment
    this.#region = region
    this.#members = members
    this.#pauseMs = shape.pauseMs ?? msUntilNextRound
    this.#writesPerRound = shape.hasSingleWrites ? 1 : 2
    const plain = topic("plain", isExactlyOnce ? "idempotent" : "at least once")
    this.#topics = hasTransactions ? [plain, topic("txn", "transactional")] : [plain]
    const positions = PARTITIONS.map(() => ({ offset: -1, timesMs: this.#track("group") }))
    const onRead = (topicName: string, record: NumberRecord): void => {
      this.#topics.find((each) => each.name === topicName)!.reads.push(record)
      const position = positions[record.partition]!
      if (topicName !== this.#topics[0].name || record.offset <= position.offset) return
      position.offset = record.offset
      position.timesMs.push(Date.now())
    }
    this.#process = new ClientProcess(command, join(dir, `client-${id}.log`), onRead, { network })
    if (shape.niceness !== undefined) setNiceness(this.#process.running.child, shape.niceness)
  }

  async start(): Promise<void> {
    for (const { name } of this.#topics) await this.#deployment.createTopic(name, PARTITIONS.length)
    const [plain, transactional] = this.#topics
    void this.#produce(plain)
    if (transactional !== undefined) void this.#transact(transactional)
    for (const region of this.#members) void this.#consume(region)
  }

  get isAtHoldPoint(): boolean {
    return this.#isHeld || !this.#producing.has("transactions")
  }

  get acknowledgedRecords(): number {
    return (
      this.#topics.flatMap(({ ledger }) => ledger.outcomes).filter((each) => each === "acknowledged").length *
      PARTITIONS.length
    )
  }

  /**
   * Returns the activities without progress since `timeMs`. The last two times of each series do not count, because
   * they may come from a round that had already started.
   */
  stalledSince(timeMs: number): Activity[] {
    const stalled = this.progress.filter(({ timesMs }) => (timesMs.at(-3) ?? 0) <= timeMs)
    return [...new Set(stalled.map(({ activity }) => activity))]
  }

  /** Lets the producers stop after their current round. */
  stop(): void {
    this.#isStopping = true
  }

  /** Stops the producers, lets the group catch up, and returns the violations of safety in the reads of these regions. */
  async finish(patienceMs: number, regions: readonly Region[] = REGIONS): Promise<string[]> {
    this.stop()
    await waitAtMost(patienceMs, () => this.#producing.size === 0)
    const problems = Array.from(this.#producing, (actor) => `did not finish: ${this.#process.describe(actor)}`)
    for (const { name, ledger, reads } of this.#topics) {
      const report = (subject: string, found: readonly string[]): void => {
        if (found.length > 0) problems.push(`${subject}: ${found.slice(0, 3).join("; ")} (${found.length} in all)`)
      }
      const records = await this.#readTopic(name, regions[0]!)
      report(name, checkTopic(ledger, records))
      for (const region of regions.slice(1))
        report(`${name} in ${region}`, checkReads(records, await this.#readTopic(name, region)))
      await waitAtMost(patienceMs, () => checkReads(records, reads).length === 0)
      report(`the group on ${name}`, checkReads(records, reads))
    }
    this.#process.running.kill("SIGKILL")
    return problems
  }

  /** The second write of a round does not wait for the first, so a retry could reorder them. */
  async #produce({ name, ledger: { outcomes } }: Topic): Promise<void> {
    await this.#runProducer("producer", [], async () => {
      const first = outcomes.length
      for (let write = 0; write < this.#writesPerRound; write++) {
        if (write > 0) await sleep(STEP_MS)
        await this.#process.call("producer", "write", name, outcomes.push("unknown") - 1, PARTITIONS.join())
      }
      await this.#process.call("producer", "flush")
      outcomes.fill("acknowledged", first)
    })
    this.#producing.delete("producer")
  }

  /**
   * Transaction N commits the offset N. The partitions are used in turn, which leaves time to read each offset before
   * it is replaced.
   */
  async #transact({ name, ledger: { outcomes, hasOffset } }: Topic): Promise<void> {
    const call = this.#process.call.bind(this.#process, "transactions")
    const offsetReads = PARTITIONS.map(() => Promise.resolve())
    await this.#runProducer("transactions", [name], async (timesMs) => {
      const number = outcomes.push("aborted") - 1
      const partition = number % PARTITIONS.length
      await offsetReads[partition]
      try {
        await call("begin")
        await call("write", name, number, HALVES[0]!)
        await call("flush")
        await this.#hold("half written", timesMs)
        await call("write", name, number, HALVES[1]!)
        await call("flush")
        await call("offset", name, name, partition, number)
        await this.#hold("before its end", timesMs)
        if (number % ABORT_EVERY === 1) await call("abort")
        else {
          outcomes[number] = "unknown"
          await call("commit")
          outcomes[number] = "acknowledged"
        }
      } finally {
        const offset = fetchStableOffset(this.#deployment.bootstrapOf("west"), name, name, partition)
        offsetReads[partition] = offset.then((value) => void hasOffset.set(number, value === number))
      }
    })
    await Promise.all(offsetReads)
    this.#producing.delete("transactions")
  }

  /**
   * The loop never ends on an error, because only the next producer resolves the transaction that the error has left
   * open.
   */
  async #runProducer(
    actor: Activity,
    openArgs: readonly string[],
    round: (timesMs: number[]) => Promise<void>
  ): Promise<void> {
    const timesMs = this.#track(actor)
    this.#producing.add(actor)
    for (let isOpen = false; !isOpen || !this.#isStopping;) {
      try {
        if (!isOpen) await this.#process.call(actor, "open", this.#deployment.bootstrapOf(this.#region), ...openArgs)
        isOpen = true
        await round(timesMs)
        timesMs.push(Date.now())
        // The wait for the next round is not part of a pause.
        await sleep(this.#pauseMs())
        timesMs.push(Date.now())
      } catch (error) {
        this.errors.push((error as Error).message)
        isOpen = false
        await sleep(RETRY_MS)
      }
    }
  }

  async #consume(region: Region): Promise<never> {
    const topics = this.#topics.map(({ name }) => name)
    for (; ; await sleep(RETRY_MS)) {
      await this.#process
        .call(`member-${region}`, "consume", this.#deployment.bootstrapOf(region), topics[0]!, topics.join())
        .catch((error: Error) => this.errors.push(error.message))
    }
  }

  /** Holds a transaction open while the test requests it. That time counts as progress. */
  async #hold(point: HoldPoint, timesMs: number[]): Promise<void> {
    while ((this.#isHeld = this.holdPoint === point)) {
      timesMs.push(Date.now())
      await sleep(STEP_MS)
    }
  }

  #track(activity: Activity): number[] {
    const timesMs: number[] = []
    this.progress.push({ activity, timesMs })
    return timesMs
  }

  async #readTopic(topic: string, region: Region): Promise<NumberRecord[]> {
    const records = await kcatConsume({
      bootstrap: this.#deployment.bootstrapOf(region),
      topic,
      deadlineMs: READ_DEADLINE_MS
    })
    return records.map(({ partition, offset, value }) => ({ partition, offset, number: Number(value.toString()) }))
  }
}

/** Unlike `until`, this wait does not fail, so one stuck client cannot hide the results of the others. */
export async function waitAtMost(patienceMs: number, condition: () => boolean | Promise<boolean>): Promise<void> {
  const endMs = Date.now() + patienceMs
  while (Date.now() < endMs && !(await condition())) await sleep(RETRY_MS)
}
