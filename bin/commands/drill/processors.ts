/**
 * The transactional clients of a drill. Each region has a *processor*, which is a read-process-write loop.
 *
 * For each record of the drill's topic, a processor writes the record's offset to the same partition of an output topic.
 * It commits its group's offsets in the same transaction. In every fifth transaction it writes `aborted` instead, aborts,
 * and continues at the group's committed offsets. A read_committed consumer must therefore read 0, 1, 2 and so on from
 * each processor in each partition, and nothing else.
 */
import { Effect, Fiber } from "effect"
import { type Cluster, type ClusterError } from "#core/client/cluster.ts"
import { eachRecord } from "#core/client/reading/consumer.ts"
import { fetchOnce } from "#core/client/reading/fetch-once.ts"
import { listOffsetsAt, type PartitionOffset } from "#core/client/admin/list-offsets.ts"
import { fetchStableOffsets, initTransactionalProducer } from "#core/client/transactional-producer.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { type DeliveryCheck } from "./delivery-check.ts"
import { failureText } from "../shared/failure-text.ts"
import { drillLimits } from "./limits.ts"
import {
  checkRecord,
  isDoneInTime,
  type LoadOptions,
  makeCheck,
  openClient,
  PARTITIONS,
  type Starting
} from "./load.ts"
import { type DrillRegion } from "./plan.ts"
import { type TransactionsReport } from "./report.ts"

export interface ProcessorOptions extends Pick<LoadOptions, "regions" | "steady" | "screen"> {
  readonly input: string
  readonly output: string
}

interface Scene extends ProcessorOptions {
  readonly check: DeliveryCheck
}

const READER = "read_committed"
const ABORTED = Buffer.from("aborted")
const { drillTransactionMs: timeoutMs } = drillLimits
const FETCH = { partitionBytes: drillLimits.drillFetchBytes, timeoutMs }

const idOf = (input: string, region: string): string => `${input}-${region}`
const placesOf = (topic: string, offsets: ReadonlyArray<number>): ReadonlyArray<PartitionOffset> =>
  offsets.map((offset, partition) => ({ topic, partition, offset }))

/** Returns why the processors cannot run, or undefined if they can. */
export const findObstacle = Effect.fnUntraced(function* (
  options: Omit<ProcessorOptions, "output">
): Effect.fn.Return<string | undefined, ClusterError> {
  const { regions, input, steady } = options
  const tryTransaction = Effect.fnUntraced(function* ({ name }: DrillRegion) {
    const producer = yield* initTransactionalProducer(steady, { transactionalId: idOf(input, name), timeoutMs })
    yield* producer.sendOffsets(idOf(input, name), placesOf(input, [0]))
    yield* producer.end("abort")
  })
  const tried = yield* Effect.result(Effect.forEach(regions, tryTransaction, { concurrency: "unbounded" }))
  if (tried._tag === "Success") return undefined
  const why = failureText(tried.failure)
  if (!why.includes("AUTHORIZATION_FAILED")) return yield* tried.failure
  return `the user needs Write on the transactional ids and Read on the groups meridian-drill-* (${why})`
})

/**
 * Starts the processors and the consumer of their output. Returns an effect that waits until all input has been
 * processed, stops them, and reports the result. Run that effect after the input has ended.
 */
export const startProcessors = Effect.fnUntraced(function* (
  options: ProcessorOptions
): Starting<Effect.Effect<TransactionsReport>, never> {
  const { regions, output, steady } = options
  const check = makeCheck(
    regions.map(({ name }) => name),
    [READER]
  )
  const scene = { ...options, check }
  const processors = yield* Effect.forEach(regions, (region) => startProcessor(scene, region))
  const readOffsets = PARTITIONS.map(() => 0)
  const reading = yield* Effect.forkScoped(readOutput(scene, readOffsets))
  const untilOutputIsRead = Effect.gen(function* () {
    const ends = yield* endOffsetsOf(steady, output)
    while (ends.some((end, partition) => readOffsets[partition]! < end)) yield* idle
  })
  return Effect.gen(function* (): Effect.fn.Return<TransactionsReport> {
    yield* Effect.forEach(processors, ({ finish }) => finish, { concurrency: "unbounded" })
    const isReadToEnd = yield* isDoneInTime(untilOutputIsRead)
    yield* Fiber.interrupt(reading)
    const committed = sumOf(processors, ({ ended }) => ended.commit)
    const aborted = sumOf(processors, ({ ended }) => ended.abort)
    const clients = processors.map(({ client }) => client.reportWith(check.acknowledged(client.region)))
    return { wasRun: true, topic: output, committed, aborted, isReadToEnd, delivery: check.result(), clients }
  })
})

const startProcessor = Effect.fnUntraced(function* (scene: Scene, region: DrillRegion) {
  const { input, output, steady, screen, check } = scene
  const client = yield* openClient("processor", region, screen)
  client.pauses.start(screen.now())
  /** The transactional id, which is also the group id. */
  const id = idOf(input, region.name)
  const key = Buffer.from(region.name)
  const ended = { commit: 0, abort: 0 }
  const expected = PARTITIONS.map(() => 0)

  /** Makes the check expect one output record for each input record below these offsets. */
  const expectOutput = (endOffsets: ReadonlyArray<number>): void => {
    for (const [partition, endOffset] of endOffsets.entries()) {
      const count = endOffset - expected[partition]!
      if (count <= 0) continue
      const stream = { producer: region.name, partition }
      check.acknowledge(stream, check.sent(stream, count), count)
      expected[partition] = endOffset
    }
  }

  const processUntilError = Effect.gen(function* () {
    const producer = yield* initTransactionalProducer(client.cluster, { transactionalId: id, timeoutMs })
    let offsets = yield* committedOffsets(client.cluster, id)
    while (true) {
      const fetched = yield* fetchOnce(client.cluster, placesOf(input, offsets), FETCH)
      const ends = [...offsets]
      for (const { partition, nextOffset } of fetched) ends[partition] = nextOffset
      if (ends.some((offset, partition) => offset > offsets[partition]!)) {
        const outcome = (ended.commit + ended.abort + 1) % drillLimits.drillAbortEvery === 0 ? "abort" : "commit"
        expectOutput(ends)
        const writes = offsets.flatMap((first, partition) => {
          const valueAt = (index: number) => (outcome === "abort" ? ABORTED : Buffer.from(String(first + index)))
          const records = Array.from({ length: ends[partition]! - first }, (_, at) => ({ key, value: valueAt(at) }))
          const batch = { topic: output, partition, records, timestampMs: Date.now() }
          return records.length === 0 ? [] : [producer.produce(batch)]
        })
        yield* Effect.all([...writes, producer.sendOffsets(id, placesOf(input, ends))], { concurrency: "unbounded" })
        yield* producer.end(outcome)
        ended[outcome] += 1
        client.noteSuccess(output)
        offsets = outcome === "commit" ? ends : yield* committedOffsets(client.cluster, id)
      }
      yield* idle
    }
  })

  // Like an application that crashes, a processor restarts after any error, and then resumes at its committed offsets.
  const processOnce = Effect.catch(processUntilError, (error) => {
    client.noteFailure("restarts after an error", error)
    return idle
  })
  const fiber = yield* Effect.forkScoped(Effect.forever(processOnce))
  const untilInputIsCommitted = Effect.gen(function* () {
    const ends = yield* endOffsetsOf(steady, input)
    expectOutput(ends)
    while ((yield* committedOffsets(steady, id)).join() !== ends.join()) yield* idle
  })
  const drain = Effect.map(isDoneInTime(untilInputIsCommitted), (isAtEnd) => {
    if (!isAtEnd) client.giveUp("its committed offsets did not reach the end of the input in time")
  })
  return { client, ended, finish: Effect.ensuring(drain, Fiber.interrupt(fiber)) }
})

const committedOffsets = (cluster: Cluster, groupId: string): Effect.Effect<ReadonlyArray<number>, ClusterError> =>
  Effect.map(fetchStableOffsets(cluster, groupId, timeoutMs), (found) =>
    PARTITIONS.map((partition) => found.find((each) => each.partition === partition)?.offset ?? 0)
  )

/** Reads the committed output until it is interrupted. A failed fetch is repeated, and `isReadToEnd` reports a lasting failure. */
const readOutput = ({ steady, output, check }: Scene, offsets: Array<number>): Effect.Effect<never> =>
  Effect.suspend(() => fetchOnce(steady, placesOf(output, offsets), { ...FETCH, isReadCommitted: true })).pipe(
    Effect.flatMap((fetched) => {
      for (const { partition, offset, nextOffset, batches } of fetched) {
        eachRecord({ batches, fromOffset: offset }, (record) => checkRecord(check, READER, partition, record))
        offsets[partition] = nextOffset
      }
      return fetched.some(({ offset, nextOffset }) => nextOffset > offset) ? Effect.void : idle
    }),
    Effect.catch(() => idle),
    Effect.forever
  )

const idle = Effect.sleep(drillLimits.drillBatchMs)

export const endOffsetsOf = (cluster: Cluster, topic: string): Effect.Effect<ReadonlyArray<number>, ClusterError> => {
  const places = PARTITIONS.map((partition) => ({ topic, partition }))
  return Effect.map(listOffsetsAt(cluster, places, "latest", timeoutMs), (found) =>
    found.toSorted((left, right) => left.partition - right.partition).map(({ offset }) => offset)
  )
}
