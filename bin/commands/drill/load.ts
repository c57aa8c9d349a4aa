/**
 * The clients of a drill, and their topics. Each region has a producer that writes at a steady rate and a consumer that
 * reads every record.
 *
 * Like a real client, each client bootstraps only from the addresses of its own region. After a pause, a producer sends
 * its backlog. A record's key identifies its producer, and its value is the record's number.
 */
import { Effect, Fiber, type Scope } from "effect"
import { addressText } from "#core/client/address-book.ts"
import { type Cluster, type ClusterError, makeCluster } from "#core/client/cluster.ts"
import { consume, eachRecord } from "#core/client/reading/consumer.ts"
import { leaderIn } from "#core/client/leaders.ts"
import { makeProducer } from "#core/client/producer.ts"
import { offsetAt, createTopic, deleteTopic } from "#core/client/admin/topics.ts"
import { type Connector } from "#core/ports/connector.ts"
import { type RecordCursor } from "#core/records/record-cursor.ts"
import { INLINE_CONFIG, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { type CommandFailed, failed } from "../../process/command-failed.ts"
import { failureText } from "../shared/failure-text.ts"
import { DeliveryCheck } from "./delivery-check.ts"
import { drillLimits } from "./limits.ts"
import { Pauses, lengthOf } from "./pauses.ts"
import { type DrillRegion } from "./plan.ts"
import { type ClientReport, type LoadResult, secondsText } from "./report.ts"
import { type Screen } from "./screen.ts"

export interface Load {
  readonly clients: ReadonlyArray<Client>
  /** The time at which every client had succeeded at least once. */
  readonly beginMs: number
  /**
   * Stops producing, then waits for the last responses and for the consumers to reach the end. This takes at most three
   * times `drillDrainMs`.
   */
  readonly finish: Effect.Effect<LoadResult>
  readonly acknowledged: () => number
}

export interface LoadOptions {
  readonly regions: ReadonlyArray<DrillRegion>
  readonly topic: string
  /** The rate of each producer. */
  readonly recordsPerSecond: number
  /** A client that bootstraps from the regions that stay up. */
  readonly steady: Cluster
  readonly screen: Timeline
}

type Timeline = Pick<Screen, "now" | "report">

export type Connect = Effect.Effect<Cluster, never, Scope.Scope | Connector>

/** The return type of a function that starts clients, which run until the scope closes. */
export type Starting<A, E = CommandFailed> = Effect.fn.Return<A, E, Scope.Scope | Connector>

export const PARTITIONS = Array.from({ length: drillLimits.drillPartitions }, (_, partition) => partition)

/**
 * Starts the clients, and returns once each has succeeded at least once. Pauses are measured from that moment, so
 * start-up does not count as a pause. The clients run until `finish` is called or the scope closes.
 */
export const startLoad = Effect.fnUntraced(function* (options: LoadOptions): Starting<Load> {
  const { regions, steady, topic, screen } = options
  const names = regions.map(({ name }) => name)
  const check = makeCheck(names, names)
  const consumers = yield* Effect.forEach(regions, (region) => startConsumer(options, check, region))
  const producers = yield* Effect.forEach(regions, (region) => startProducer(options, check, region))
  const finish = Effect.gen(function* () {
    yield* Effect.forEach(producers, (each) => each.finish, { concurrency: "unbounded" })
    const endOf = (partition: number): Effect.Effect<number> =>
      Effect.orElseSucceed(offsetAt(steady, { topic, partition }, "latest", drillLimits.drillDrainMs), () => Infinity)
    const offsets = yield* Effect.forEach(PARTITIONS, endOf, { concurrency: "unbounded" })
    yield* Effect.forEach(consumers, (each) => each.finishAt(offsets), { concurrency: "unbounded" })
  })
  const clients = [...producers, ...consumers].map(({ client }) => client)
  yield* awaitFirstSuccesses(clients, screen)
  const beginMs = screen.now()
  for (const { pauses } of clients) pauses.start(beginMs)
  const acknowledged = (): number => check.acknowledged()
  return { clients, beginMs, acknowledged, finish: Effect.map(finish, () => resultOf(check, clients)) }
})

const resultOf = (check: DeliveryCheck, clients: ReadonlyArray<Client>): LoadResult => {
  const delivery = check.result()
  const readBy = (region: string): number => delivery.consumers.find(({ consumer }) => consumer === region)!.read
  const recordsOf = ({ kind, region }: Client) => (kind === "producer" ? check.acknowledged(region) : readBy(region))
  return { delivery, clients: clients.map((client) => client.reportWith(recordsOf(client))) }
}

export const makeCheck = (producers: ReadonlyArray<string>, consumers: ReadonlyArray<string>): DeliveryCheck =>
  new DeliveryCheck({ producers, consumers, partitions: PARTITIONS.length, examplesMax: drillLimits.drillExamplesMax })

/** Registers a record that a consumer has read. */
export const checkRecord = (check: DeliveryCheck, consumer: string, partition: number, record: RecordCursor): void => {
  const [producer, value] = [record.key()?.toString() ?? "", record.value()?.toString() ?? ""]
  check.read(consumer, { producer, partition }, /^\d+$/.test(value) ? Number(value) : Number.NaN)
}

const awaitFirstSuccesses = Effect.fnUntraced(function* (clients: ReadonlyArray<Client>, screen: Timeline) {
  const deadlineMs = screen.now() + drillLimits.drillDrainMs
  while (true) {
    const idle = clients.filter(({ pauses }) => pauses.count === 0)
    if (idle.length === 0) return
    if (screen.now() > deadlineMs) {
      const names = idle.map(({ name }) => name).join(", ")
      return yield* failed(
        `the drill could not start: these clients made no progress within ${secondsText(drillLimits.drillDrainMs)}: ${names}`
      )
    }
    yield* Effect.sleep(drillLimits.drillBatchMs)
  }
})

export const connectCluster = (region: DrillRegion, { kind }: Pick<ClientReport, "kind">): Connect =>
  makeCluster({
    bootstrap: region.bootstrap,
    security: region.security,
    clientId: `meridian-drill-${kind}-${region.name}`,
    requestTimeoutMs: drillLimits.drillRequestMs,
    metadataAgeMs: drillLimits.drillMetadataMs
  })

const KINDS = {
  producer: { verb: "writes", reportedMs: drillLimits.drillPauseReportedMs },
  consumer: { verb: "reads", reportedMs: drillLimits.drillPauseReportedMs },
  processor: { verb: "commits", reportedMs: drillLimits.drillProcessorPauseMs },
  worker: { verb: "fetches jobs", reportedMs: drillLimits.drillProcessorPauseMs }
}

export type Client = Effect.Success<ReturnType<typeof openClient>>

/** Opens a client of one region, which measures its pauses and reports its events in the timeline. */
export const openClient = Effect.fnUntraced(function* (
  kind: ClientReport["kind"],
  region: DrillRegion,
  screen: Timeline
) {
  const { verb, reportedMs } = KINDS[kind]
  const name = `${kind} ${region.name}`
  const cluster = yield* connectCluster(region, { kind })
  const pauses = new Pauses({ reportedMs, pausesMax: drillLimits.drillPausesMax })
  let isFailing = false
  /** The address of the agent that the client uses. It is empty before the first success. */
  let agent = ""
  return {
    kind,
    region: region.name,
    name,
    cluster,
    pauses,
    /** The error from which the client could not recover, if any. */
    problem: undefined as string | undefined,
    /** Reports a failure. Further failures are not reported until the client has succeeded again. */
    noteFailure(what: string, error: unknown): void {
      if (!isFailing) screen.report(name, `${what}: ${failureText(error)}`)
      isFailing = true
    },
    /** Records a success, and reports it if it ends a pause or if the client has moved to another agent. */
    noteSuccess(topic: string): void {
      const [atMs, view, before] = [screen.now(), cluster.view(), agent]
      const pause = pauses.note(atMs)
      isFailing = false
      const leader = view && leaderIn(view, topic, 0)
      if (leader !== undefined) agent = addressText(leader)
      if (pause) screen.report(name, `${verb} again after ${secondsText(lengthOf(pause))}, through ${agent}`, atMs)
      else if (before !== "" && before !== agent) screen.report(name, `now ${verb} through ${agent}`, atMs)
    },
    /** Records that the client did not complete its work at the end of the drill. */
    giveUp(problem: string): void {
      this.problem ??= problem
      pauses.finish(screen.now())
    },
    reportWith(records: number): ClientReport {
      const report = { kind, region: region.name, records, longestPause: pauses.longest, pauses: pauses.reported }
      return this.problem === undefined ? report : { ...report, problem: this.problem }
    }
  }
})

/** Writes to each partition one batch at a time. A batch contains the records that the configured rate requires by now. */
const startProducer = Effect.fnUntraced(function* (options: LoadOptions, check: DeliveryCheck, region: DrillRegion) {
  const { recordsPerSecond, screen, topic } = options
  const client = yield* openClient("producer", region, screen)
  const producer = makeProducer(client.cluster, {
    deliveryTimeoutMs: drillLimits.drillForMsMax + drillLimits.drillHealMs,
    onRetry: (error) => client.noteFailure("write failed", error)
  })
  const key = Buffer.from(region.name)
  let isOver = false
  const writeTo = Effect.fnUntraced(function* (partition: number) {
    const stream = { producer: region.name, partition }
    yield* Effect.sleep((partition * drillLimits.drillBatchMs) / PARTITIONS.length)
    const beginMs = screen.now()
    let written = 0
    while (!isOver) {
      const due = Math.floor(((screen.now() - beginMs) * recordsPerSecond) / PARTITIONS.length / 1_000) - written
      const count = Math.min(due, drillLimits.drillBatchRecordsMax)
      if (count > 0) {
        const first = check.sent(stream, count)
        const records = Array.from({ length: count }, (_, index) => ({ key, value: Buffer.from(`${first + index}`) }))
        const result = yield* Effect.result(producer.produce({ topic, partition, records, timestampMs: Date.now() }))
        written += count
        if (result._tag === "Success") {
          check.acknowledge(stream, first, count)
          client.noteSuccess(topic)
        } else {
          client.problem ??= `${count} records were rejected: ${failureText(result.failure)}`
          screen.report(client.name, client.problem)
        }
      }
      if (due <= drillLimits.drillBatchRecordsMax) yield* Effect.sleep(drillLimits.drillBatchMs)
    }
  })
  const fiber = yield* Effect.forkScoped(Effect.forEach(PARTITIONS, writeTo, { concurrency: "unbounded" }))
  const finish = Effect.gen(function* () {
    isOver = true
    if (!(yield* isDoneInTime(Fiber.await(fiber)))) client.problem ??= "its last writes received no response"
    yield* Fiber.interrupt(fiber)
    client.pauses.finish(screen.now())
  })
  return { client, finish }
})

export const isDoneInTime = (wait: Effect.Effect<unknown, unknown>): Effect.Effect<boolean> =>
  Effect.isSuccess(Effect.timeout(wait, drillLimits.drillDrainMs))

const startConsumer = Effect.fnUntraced(function* (options: LoadOptions, check: DeliveryCheck, region: DrillRegion) {
  const { topic, screen } = options
  const client = yield* openClient("consumer", region, screen)
  const nextOffsets = PARTITIONS.map(() => 0)
  const reading = consume(client.cluster, {
    topic,
    from: new Map(nextOffsets.entries()),
    onFetched: (fetched) =>
      Effect.sync(() => {
        eachRecord(fetched, (record) => checkRecord(check, region.name, fetched.partition, record))
        nextOffsets[fetched.partition] = fetched.nextOffset
        client.noteSuccess(topic)
      }),
    onRetry: (error) => client.noteFailure("read failed", error)
  })
  const noteStop = (error: unknown) =>
    Effect.sync(() => {
      client.problem = `it stopped with an error: ${failureText(error)}`
      screen.report(client.name, client.problem)
    })
  const fiber = yield* Effect.forkScoped(Effect.tapError(reading, noteStop))
  const finishAt = Effect.fnUntraced(function* (ends: ReadonlyArray<number>) {
    const isAtEnd = (): boolean => nextOffsets.every((offset, partition) => offset >= ends[partition]!)
    const deadlineMs = screen.now() + drillLimits.drillDrainMs
    while (!isAtEnd() && screen.now() < deadlineMs) yield* Effect.sleep(drillLimits.drillBatchMs / 4)
    if (!isAtEnd()) client.giveUp("it did not reach the end of the topic in time")
    yield* Fiber.interrupt(fiber)
  })
  return { client, finishAt }
})

/** Creates a temporary topic. The topic is deleted when the scope closes, after the clients have stopped. */
export type CreateTopic = (
  name: string,
  configs: Readonly<Record<string, string>>
) => Effect.Effect<string, CommandFailed, Scope.Scope | Connector>

export const topicCreator =
  (cluster: Connect): CreateTopic =>
  (name, configs) => {
    const { drillPartitions: partitions, drillTopicMs: timeoutMs } = drillLimits
    return Effect.acquireRelease(
      cluster.pipe(
        Effect.flatMap((made) => createTopic(made, { name, partitions, configs }, timeoutMs)),
        Effect.scoped,
        Effect.mapError((error) => failed(`could not create topic ${name}: ${failureText(error)}`)),
        Effect.as(name)
      ),
      () => deleteAtEnd(`topic ${name}`, cluster, (made) => deleteTopic(made, name, timeoutMs))
    )
  }

/** The deletion opens new connections, because clients in a closing scope cannot reconnect. */
export const deleteAtEnd = (
  what: string,
  connect: Connect,
  remove: (cluster: Cluster) => Effect.Effect<void, ClusterError>
): Effect.Effect<unknown, never, Connector> =>
  Effect.catch(Effect.scoped(Effect.flatMap(connect, remove)), (error) =>
    Effect.sync(() => process.stderr.write(`could not delete ${what}; delete it by hand: ${failureText(error)}\n`))
  )

/**
 * Creates a topic whose writes depend on a quorum of buckets. By default, the cluster may choose another placement, or
 * write inline. A cluster that does not know these configs does neither.
 */
export const createQuorumTopic = (create: CreateTopic, name: string): ReturnType<CreateTopic> =>
  Effect.catch(create(name, { [PLACEMENT_CONFIG]: "quorum", [INLINE_CONFIG]: "false" }), (error) =>
    error.message.includes("INVALID_CONFIG") ? create(name, {}) : Effect.fail(error)
  )
