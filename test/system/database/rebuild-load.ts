/** The clients of rebuild-under-load.ts. They run in all three regions, and no outage restarts them. */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { type Command } from "../../peers/numbered-clients/numbered-clients.ts"
import { CLIENT_LIBRARIES } from "../../peers/outage-clients/outage-clients.ts"
import { SHARE_LIBRARIES } from "../../peers/share-workers/share-workers.ts"
import { until } from "../../support/until.ts"
import { PARTITIONS } from "../exactly-once/output-check.ts"
import { type Cluster, createTopic } from "../harness.ts"
import { ClientProcess } from "../outages/client-process.ts"
import { type NumberRecord } from "../outages/ledger.ts"
import { configureShareGroup } from "../shares/group-admin.ts"
import { WorkerPool } from "../shares/worker-pool.ts"
import { type Context } from "../system-test.ts"
import { NumberedProducer, type ProducerKind } from "../workload/numbered-records.ts"
import { type TransactionOutcome } from "./rebuild-checks.ts"

const deadlineMs = 120_000
const RECORDS_PER_SECOND = 30
/** Requests cause most of the agents' CPU time, so the clients send few. */
const LINGER_MS = 200
const ROUND_MS = 200
const ABORT_EVERY = 3
const ALL_PARTITIONS = Array.from({ length: PARTITIONS }, (_, partition) => partition).join()
const JOBS = "jobs"

export const SEGMENTS = { "meridian.inline": "false" }
export const PROMOTED = "payments"

export interface StreamPlan {
  readonly topic: string
  /** The region whose agent the producer knows at its start. */
  readonly region: number
  readonly kind: ProducerKind
  /** Undefined for a topic that the mirror creates. */
  readonly configs?: Readonly<Record<string, string>>
  /** What has the only copy of the newest records, if they are not in a quorum of buckets. */
  readonly reliesOn?: "the database" | "its region"
}

const STREAMS: readonly StreamPlan[] = [
  { topic: "quorum-0", region: 0, kind: "java", configs: SEGMENTS },
  { topic: "quorum-1", region: 1, kind: "confluent-kafka", configs: SEGMENTS },
  { topic: "quorum-2", region: 2, kind: "java", configs: SEGMENTS },
  {
    topic: "inline",
    region: 0,
    kind: "confluent-kafka",
    configs: { "meridian.inline": "true" },
    reliesOn: "the database"
  },
  {
    topic: "async",
    region: 0,
    kind: "confluent-kafka",
    configs: { ...SEGMENTS, "meridian.placement": "async" },
    reliesOn: "its region"
  },
  {
    topic: "pinned",
    region: 0,
    kind: "confluent-kafka",
    configs: { "meridian.placement": "local:us-east-1" },
    reliesOn: "its region"
  },
  // The topic chooses between segments and inline commits for each write.
  { topic: PROMOTED, region: 1, kind: "confluent-kafka", reliesOn: "the database" }
]

/** The library of each region's application. */
const LIBRARIES = ["confluent-kafka", "Java", "confluent-kafka"]
const transactionsOf = (region: number): string => `transactions-${region}`

/** The topics that every region's consumer reads. */
export const CONSUMED = [...STREAMS.map(({ topic }) => topic), ...LIBRARIES.map((_, region) => transactionsOf(region))]
export const LOADED = [...CONSUMED, JOBS]

export interface Stream extends StreamPlan {
  readonly producer: NumberedProducer
}

/** A `read_committed` consumer of all topics, and a transactional producer that is replaced after an error. */
export class Application {
  readonly region: number
  readonly topic: string
  readonly reads: ReadonlyMap<string, NumberRecord[]> = new Map(CONSUMED.map((topic) => [topic, []]))
  /** Transaction N writes the number N to every partition. */
  readonly transactions: TransactionOutcome[] = []
  readonly transactionErrors: string[] = []
  /** The errors of the consumer, and of the producer of jobs. */
  readonly otherErrors: string[] = []
  readonly #process: ClientProcess
  readonly #bootstrap: string
  readonly #running = new Set<string>()
  #isStopping = false

  constructor({ dir }: Context, cluster: Cluster, region: number, command: Command) {
    this.region = region
    this.topic = transactionsOf(region)
    this.#bootstrap = cluster.bootstrap[region]!
    const onRead = (topic: string, record: NumberRecord): void => void this.reads.get(topic)!.push(record)
    this.#process = new ClientProcess(command, join(dir, `application-${region}.log`), onRead, {})
    this.#process
      .call("consumer", "consume", this.#bootstrap, `readers-${region}`, CONSUMED.join())
      .catch((error: Error) => this.otherErrors.push(error.message))
    void this.#repeat("transactions", [this.topic], this.transactionErrors, async (call) => {
      const number = this.transactions.push({ outcome: "aborted" }) - 1
      await call("begin")
      await call("write", this.topic, number, ALL_PARTITIONS)
      await call("flush")
      if (number % ABORT_EVERY === 1) return await call("abort")
      this.transactions[number] = { outcome: "unknown" }
      await call("commit")
      this.transactions[number] = { outcome: "acknowledged", atMs: Date.now() }
    })
  }

  writeJobs(): void {
    let round = 0
    void this.#repeat("jobs", [], this.otherErrors, async (call) => {
      await call("write", JOBS, `${round++}:0:accept`, ALL_PARTITIONS)
      await call("flush")
    })
  }

  /** Waits until a further transaction is committed, and the consumer has read it. */
  async untilProgress(): Promise<void> {
    const first = this.transactions.length
    await until(
      () => `region ${this.region} reads a new transaction: ${this.#process.describe("transactions")}`,
      deadlineMs,
      () => {
        assert.deepEqual(this.otherErrors, [])
        return this.reads.get(this.topic)!.some(({ number }) => number >= first)
      }
    )
  }

  async stopWriting(): Promise<void> {
    this.#isStopping = true
    await until(`the producers of region ${this.region} have stopped`, deadlineMs, () => this.#running.size === 0)
  }

  async #repeat(
    actor: string,
    openArgs: readonly string[],
    errors: string[],
    round: (call: (command: string, ...args: ReadonlyArray<string | number>) => Promise<void>) => Promise<void>
  ): Promise<void> {
    const call = this.#process.call.bind(this.#process, actor)
    this.#running.add(actor)
    for (let isOpen = false; !isOpen || !this.#isStopping; await sleep(ROUND_MS, undefined, { ref: false })) {
      try {
        if (!isOpen) await call("open", this.#bootstrap, ...openArgs)
        await round(call)
        isOpen = true
      } catch (error) {
        errors.push((error as Error).message)
        isOpen = false
      }
    }
    this.#running.delete(actor)
  }
}

export interface Load {
  readonly streams: readonly Stream[]
  readonly applications: readonly Application[]
  /** A share group with a worker in each region. */
  readonly workers: WorkerPool
}

const installNewest = (name: string, libraries: typeof CLIENT_LIBRARIES | typeof SHARE_LIBRARIES): Promise<Command> =>
  libraries.findLast((library) => library.name.startsWith(name))!.install()

export const startProducer = (
  { dir }: Context,
  bootstrap: string,
  { topic, kind }: Pick<StreamPlan, "topic" | "kind">
): Promise<NumberedProducer> => {
  const load = { partitions: PARTITIONS, first: 0, recordsPerSecond: RECORDS_PER_SECOND, lingerMs: LINGER_MS }
  return NumberedProducer.start({ kind, bootstrap, topic, dir, ...load })
}

/** If rows will be lost, the producers that can lose batches use Java, because librdkafka would have to be restarted. */
export async function startLoad(context: Context, cluster: Cluster, losesRows: boolean): Promise<Load> {
  const configs = new Map(STREAMS.map((plan) => [plan.topic, plan.configs]))
  for (const topic of LOADED.filter((name) => name !== PROMOTED))
    await createTopic(cluster.bootstrapOfAll, topic, PARTITIONS, 1, configs.get(topic))
  await configureShareGroup(cluster.bootstrapOfAll, JOBS)
  const streams: Stream[] = []
  for (const usual of STREAMS) {
    const plan: StreamPlan = losesRows && usual.reliesOn !== undefined ? { ...usual, kind: "java" } : usual
    streams.push({ ...plan, producer: await startProducer(context, cluster.bootstrap[plan.region]!, plan) })
  }
  const applications: Application[] = []
  for (const [region, name] of LIBRARIES.entries())
    applications.push(new Application(context, cluster, region, await installNewest(name, CLIENT_LIBRARIES)))
  applications[losesRows ? LIBRARIES.indexOf("Java") : 2]!.writeJobs()
  const workers = new WorkerPool({
    command: await installNewest("confluent-kafka", SHARE_LIBRARIES),
    topic: JOBS,
    options: ["explicit", "failover"],
    bootstraps: cluster.bootstrap,
    logFile: join(context.dir, "workers.log")
  })
  workers.start()
  return { streams, applications, workers }
}

/** Waits until every producer, every consumer and the share group have made progress. */
export async function untilFlowing({ streams, applications, workers }: Load): Promise<void> {
  const sinceMs = Date.now()
  await Promise.all([
    ...streams.map(({ producer }) => producer.acknowledgesMore(RECORDS_PER_SECOND, deadlineMs)),
    ...applications.map((application) => application.untilProgress()),
    until("the share group finishes a job", deadlineMs, () =>
      workers.confirmedAtMs.some((timesMs) => (timesMs.at(-1) ?? 0) > sinceMs)
    )
  ])
}
