/** Models of producers with default settings, and a fault-free cluster with production settings for them. */
import { Clock, Effect } from "effect"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { AddPartitionsToTxn } from "#core/protocol/api/24-add-partitions-to-txn.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { REGIONAL } from "../cluster/bucket-plan.ts"
import { Cluster } from "../cluster/cluster.ts"
import { hostName, REGIONS } from "../cluster/regions.ts"
import { Process } from "../engine/process.ts"
import { World } from "../engine/world.ts"
import { SELDOM } from "../plan.ts"
import { SimClient } from "../workload/client.ts"
import { createTopicsRequest } from "../workload/topics.ts"

const TOPIC = "events"
const RECORD = { key: null, value: Buffer.alloc(1_000) }

/** One kind of producer. It adds the latency of each acknowledged record to `latencies`. */
export type Model = (connect: () => SimClient, latencies: Array<number>) => Effect.Effect<unknown, unknown>

export class Bench {
  readonly world = new World({ seed: 1, trace: "none" })
  readonly cluster = new Cluster(this.world, {
    agentsPerRegion: [1, 1, 1],
    settings: { flushIntervalMs: 250, putBudgetPerSecond: 4 },
    indexFlusher: {},
    scrub: SELDOM,
    buckets: REGIONAL,
    laterBuckets: [],
    isLedAway: false,
    clockOf: () => ({ offsetMs: 0, rate: 1 }),
    isExpected: () => false
  })
  readonly #latencies: Array<Array<number>> = []

  constructor(configs: Readonly<Record<string, string>> = {}) {
    const { world, cluster } = this
    cluster.start()
    const isReady = (): boolean =>
      cluster.agents.every(({ running }) => running?.log.state.formatLevel === FORMAT_LEVEL) &&
      cluster.agents[0]!.running!.sequencer.isActing()
    world.runUntil(60_000, isReady)
    const request = createTopicsRequest([{ name: TOPIC, partitions: 64, configs }])
    this.start((connect) => connect().ask(CreateTopics, 7, request))
    this.run(2_000)
  }

  /** Returns the live list of the producer's latencies. */
  start(model: Model, region: string = REGIONS[0]): ReadonlyArray<number> {
    const latencies: Array<number> = []
    const name = hostName(region, "producer", this.#latencies.push(latencies))
    const process = new Process(this.world, { name, region, generation: 1 })
    const options = { process, network: this.cluster.network.layerOf(process), requestTimeoutMs: 30_000 }
    const connect = (): SimClient => new SimClient({ ...options, agents: [hostName(region, "agent", 1)] })
    process.fork(Effect.orDie(model(connect, latencies)))
    return latencies
  }

  /** Forgets all latencies, and lets time pass. */
  run(ms: number): void {
    for (const latencies of this.#latencies) latencies.length = 0
    this.world.runUntil(this.world.nowMs + ms)
    if (this.world.failure !== undefined) throw this.world.failure
  }
}

interface Request {
  readonly partitions: ReadonlyArray<number>
  readonly recordsPerBatch: number
  readonly transaction?: { transactionalId: string; producerId: number; producerEpoch: number; baseSequence: number }
}

/** Returns the request's latency. */
const produce = Effect.fnUntraced(function* (client: SimClient, { partitions, recordsPerBatch, transaction }: Request) {
  const timestampMs = yield* Clock.currentTimeMillis
  const inTransaction = transaction && { ...transaction, isTransactional: true }
  const records = buildBatch({ records: Array(recordsPerBatch).fill(RECORD), timestampMs, ...inTransaction })
  const topicData = [{ name: TOPIC, partitionData: partitions.map((index) => ({ index, records })) }]
  const transactionalId = transaction?.transactionalId ?? null
  const { answer } = yield* client.ask(Produce, 9, { transactionalId, acks: -1, timeoutMs: 30_000, topicData })
  const refused = answer.responses[0]!.partitionResponses.find(({ errorCode }) => errorCode !== 0)
  if (refused !== undefined) return yield* Effect.die(refused)
  return (yield* Clock.currentTimeMillis) - timestampMs
})

const concurrently = <E>(count: number, run: (index: number) => Effect.Effect<unknown, E>) =>
  Effect.forEach(Array(count).keys(), run, { concurrency: "unbounded" })

/** A producer that always has records, and keeps `width` requests in flight. */
export const saturated =
  (width: number, request: Request): Model =>
  (connect, latencies) => {
    const client = connect()
    const count = request.partitions.length * request.recordsPerBatch
    const send = Effect.map(produce(client, request), (ms) => latencies.push(...Array<number>(count).fill(ms)))
    return concurrently(width, () => Effect.forever(send))
  }

/** A producer that sends single records at a fixed rate, and waits for nothing. */
export const trickle =
  (perSecond: number): Model =>
  (connect, latencies) => {
    const send = Effect.map(produce(connect(), { partitions: [0], recordsPerBatch: 1 }), (ms) => latencies.push(ms))
    return Effect.forever(Effect.andThen(Effect.forkChild(send), Effect.sleep(1_000 / perSecond)))
  }

/** librdkafka with 500 keyed records a second: one partition in a request, and five requests on a connection. */
export const keyed =
  (connections: number): Model =>
  (connect, latencies) =>
    concurrently(connections, (first) => {
      const client = connect()
      // The creation times of each partition's records, with the partition that has waited longest first.
      const queued = new Map<number, Array<number>>()
      let [count, inFlight] = [0, 0]
      const sendQueued: Effect.Effect<void, unknown> = Effect.gen(function* () {
        for (const [partition, createdMs] of queued) {
          if (inFlight === 5) return
          queued.delete(partition)
          inFlight++
          yield* produce(client, { partitions: [partition], recordsPerBatch: createdMs.length })
          inFlight--
          const nowMs = yield* Clock.currentTimeMillis
          latencies.push(...createdMs.map((ms) => nowMs - ms))
        }
      })
      const create = Effect.flatMap(Clock.currentTimeMillis, (nowMs) => {
        const partition = (first + connections * count++) % 64
        queued.set(partition, [...(queued.get(partition) ?? []), nowMs])
        return Effect.forkChild(sendQueued)
      })
      return Effect.forever(Effect.andThen(create, Effect.sleep(2 * connections)))
    })

/** librdkafka's transactions of ten records, with three round trips each. It reports one latency for each. */
export const transactional: Model = Effect.fnUntraced(function* (connect, latencies) {
  const [coordinator, leader, transactionalId] = [connect(), connect(), "orders"]
  const { answer } = yield* coordinator.ask(InitProducerId, 4, { transactionalId, transactionTimeoutMs: 60_000 })
  const identity = { transactionalId, producerId: answer.producerId, producerEpoch: answer.producerEpoch }
  for (let baseSequence = 0; ; baseSequence += 10) {
    const startedMs = yield* Clock.currentTimeMillis
    yield* coordinator.ask(AddPartitionsToTxn, 3, {
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: identity.producerId,
      v3AndBelowProducerEpoch: identity.producerEpoch,
      v3AndBelowTopics: [{ name: TOPIC, partitions: [0] }]
    })
    yield* produce(leader, { partitions: [0], recordsPerBatch: 10, transaction: { ...identity, baseSequence } })
    yield* coordinator.ask(EndTxn, 3, { ...identity, committed: true })
    latencies.push((yield* Clock.currentTimeMillis) - startedMs)
  }
})
