/**
 * An in-memory Kafka cluster for tests of clients, with one log per partition. It checks sequence numbers as Kafka
 * does. A test can make brokers refuse connections, hang or lose responses. It also decides which brokers and leaders
 * each broker lists in its metadata.
 */
import { Clock, Effect, Layer } from "effect"
import { ConnectError, Connector } from "#core/ports/connector.ts"
import { type Transport } from "#core/ports/network.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { ListGroups } from "#core/protocol/api/16-list-groups.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { DescribeAcls } from "#core/protocol/api/29-describe-acls.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { decodeRequestBody, encodeResponse, type RequestHeader } from "#core/protocol/frame.ts"
import { advertise } from "#core/protocol/registry.ts"
import { servedApis } from "#core/agent/kafka-dispatcher.ts"
import { type Api, type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { decodeHeader, kafkaRegistry } from "../../samples/kafka-requests.ts"
import { type AskedFetch, type AskedPartition, FakeFetches } from "./fake-fetches.ts"

export const TOPIC = "orders"
const HOST = "broker"

/** A broker that is "down" refuses connections. One that is "frozen" accepts them, but never responds. */
export type BrokerState = "up" | "down" | "frozen"

interface Placed {
  readonly brokers: ReadonlyArray<number>
  /** The port of each partition's leader. */
  readonly leaders: ReadonlyArray<number>
}

interface Written {
  readonly epoch: number
  readonly sequence: number
  readonly count: number
  readonly baseOffset: number
}

interface Log {
  readonly batches: Array<Buffer>
  startOffset: number
  nextOffset: number
  /** The point at which a new leader's log diverges from that of older epochs. */
  parted: { readonly epoch: number; readonly endOffset: number } | undefined
  /** The error code of fetches. With 0, they return records. */
  errorCode: number
  /** The last batch of each producer, by producer id. */
  readonly last: Map<number, Written>
}

export class FakeCluster {
  /** The state of each broker by its port, which is also its node id. Unlisted ports refuse connections. */
  readonly states = new Map<number, BrokerState>()
  /** Returns the brokers and leaders that the broker at this port lists in its metadata. */
  placesAt: (port: number) => Placed
  /** If true, a broker rejects requests for partitions that it does not lead. */
  refusesStrangers = false
  /** This many further produce requests are written, but their connection closes before the response. */
  answersToLose = 0
  /** A fetch that requests more bytes of a partition than this gets its connection closed. */
  fetchBytesMax = Number.POSITIVE_INFINITY
  /** If true, a fetch response has only one batch, from the first partition that has any. */
  isAnswerSmall = false
  /** The topic's error code in metadata. If it is not 0, the topic is listed without partitions. */
  topicError = 0
  /** Errors that the next produce requests get. */
  readonly produceErrors: Array<number> = []
  /** How long a broker works on a request, by the name of its API. Default: 1 ms. */
  readonly delaysMs = new Map<string, number>()
  /** Each request received, as `port API`. */
  readonly asked: Array<string> = []
  /** The partitions of TOPIC. */
  readonly logs: ReadonlyArray<Log>
  /** The partitions of each topic, by name. Partitions with the same number have the same leader. */
  readonly topics: Map<string, ReadonlyArray<Log>>
  /** The committed offsets of the group `billing`. */
  committed: ResponseInput<typeof OffsetFetch>["topics"] = []
  readonly fetches = new FakeFetches()
  #producerId = 0
  #connections = new Set<FakeConnection>()

  constructor(ports: ReadonlyArray<number>, partitions = 1) {
    for (const port of ports) this.states.set(port, "up")
    this.logs = newLogs(partitions)
    this.topics = new Map([[TOPIC, this.logs]])
    this.placesAt = (port) => ({ brokers: ports, leaders: this.logs.map(() => port) })
  }

  /** Sets a broker's state. "down" closes its connections, while "frozen" keeps them open. */
  set(port: number, state: BrokerState): void {
    this.states.set(port, state)
    if (state === "down") for (const open of this.#connections) if (open.port === port) open.destroy()
  }

  readonly layer = Layer.effect(
    Connector,
    Effect.gen({ self: this }, function* () {
      const clock = yield* Clock.Clock
      const after = (ms: number, run: () => void): void => {
        Effect.runFork(Effect.provideService(Effect.andThen(Effect.sleep(ms), Effect.sync(run)), Clock.Clock, clock))
      }
      return Connector.of({
        connect: ({ host, port }) =>
          Effect.suspend(() => {
            if ((this.states.get(port) ?? "down") === "down") {
              return Effect.fail(new ConnectError({ reason: "Refused", host, port, cause: "test" }))
            }
            const connection = new FakeConnection(this, port, after, () => this.#connections.delete(connection))
            this.#connections.add(connection)
            return Effect.succeed<Transport>(connection)
          })
      })
    })
  )

  addTopic(name: string, partitions: number): ReadonlyArray<Log> {
    const logs = newLogs(partitions)
    this.topics.set(name, logs)
    return logs
  }

  /** Stores a batch as it is, at its own offsets and without checking its producer fields. */
  put(log: Log, batch: Buffer): void {
    log.batches.push(batch)
    log.nextOffset = batchHeader.nextOffset(batch, 0)
  }

  metadataAt(port: number, names: ReadonlyArray<string>): ResponseInput<typeof Metadata> {
    const { brokers, leaders } = this.placesAt(port)
    const partitionsOf = (name: string) =>
      Array.from(this.topicError === 0 ? (this.topics.get(name) ?? []) : [], (_, partitionIndex) => {
        const leaderId = leaders[partitionIndex % leaders.length]!
        return { errorCode: 0, partitionIndex, leaderId, replicaNodes: [leaderId], isrNodes: [leaderId] }
      })
    return {
      brokers: brokers.map((broker) => ({ nodeId: broker, host: HOST, port: broker })),
      controllerId: brokers[0]!,
      topics: names.map((name) => ({
        errorCode: this.topics.has(name) ? this.topicError : errorCodes.UNKNOWN_TOPIC_OR_PARTITION,
        name,
        partitions: partitionsOf(name)
      }))
    }
  }

  isStranger(port: number, partition: number): boolean {
    return this.refusesStrangers && this.placesAt(port).leaders[partition] !== port
  }

  nextProducerId(): number {
    return ++this.#producerId
  }

  append(partition: number, batch: Buffer): { readonly errorCode: number; readonly baseOffset: number } {
    const log = this.logs[partition]!
    const [producerId, epoch] = [batchHeader.producerId(batch, 0), batchHeader.producerEpoch(batch, 0)]
    const [sequence, count] = [batchHeader.baseSequence(batch, 0), batchHeader.recordCount(batch, 0)]
    const last = log.last.get(producerId)
    if (last !== undefined && epoch < last.epoch)
      return { errorCode: errorCodes.INVALID_PRODUCER_EPOCH, baseOffset: -1 }
    const isSameEpoch = last?.epoch === epoch
    if (isSameEpoch && sequence === last.sequence) return { errorCode: 0, baseOffset: last.baseOffset }
    if (sequence !== (isSameEpoch ? last.sequence + last.count : 0)) {
      return { errorCode: errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER, baseOffset: -1 }
    }
    const own = Buffer.from(batch)
    const baseOffset = log.nextOffset
    batchHeader.writeInt64(own, baseOffset, batchHeader.AT_BASE_OFFSET)
    log.batches.push(own)
    log.nextOffset += count
    log.last.set(producerId, { epoch, sequence, count, baseOffset })
    return { errorCode: 0, baseOffset }
  }

  from(partition: number, offset: number, log = this.logs[partition]!): Buffer {
    const batches = log.batches.filter((batch) => batchHeader.lastOffset(batch, 0) >= offset)
    return Buffer.concat(this.isAnswerSmall ? batches.slice(0, 1) : batches)
  }
}

const newLogs = (partitions: number): ReadonlyArray<Log> =>
  Array.from({ length: partitions }, () => {
    return {
      batches: [],
      startOffset: 0,
      nextOffset: 0,
      errorCode: 0,
      parted: undefined,
      last: new Map<number, Written>()
    }
  })

interface Asked {
  readonly header: RequestHeader
  readonly frame: Buffer
  readonly fetch: AskedFetch | undefined
  isDue: boolean
}

type Answer = { readonly api: Api; readonly body: unknown } | "never" | "hang up"

class FakeConnection implements Transport {
  readonly peer = "fake"
  readonly port: number
  readonly #cluster: FakeCluster
  readonly #after: (ms: number, run: () => void) => void
  readonly #onEnd: () => void
  #onData: (chunk: Buffer) => void = () => {}
  #onClose: () => void = () => {}
  #isOpen = true
  readonly #requests: Array<Asked> = []

  constructor(cluster: FakeCluster, port: number, after: (ms: number, run: () => void) => void, onEnd: () => void) {
    this.#cluster = cluster
    this.port = port
    this.#after = after
    this.#onEnd = onEnd
  }

  onData(listener: (chunk: Buffer) => void): void {
    this.#onData = listener
  }
  onClose(listener: () => void): void {
    this.#onClose = listener
  }
  onDrain(): void {}
  pause(): void {}
  resume(): void {}
  write(chunks: ReadonlyArray<Uint8Array>, taken: () => void): "more" {
    const frame = Buffer.concat(chunks).subarray(4)
    taken()
    const header = decodeHeader(frame)
    const { name } = kafkaRegistry.get(header.apiKey)!
    this.#cluster.asked.push(`${this.port} ${name}`)
    const fetch =
      header.apiKey === Fetch.key ? this.#cluster.fetches.ask(decodeRequestBody(Fetch, header, frame)) : undefined
    // As on a real broker, an empty fetch gets its response only after `maxWaitMs`.
    const isEmptyFetch = fetch !== undefined && this.#fetch(fetch, "peek") === "never"
    const waitMs = isEmptyFetch ? fetch.maxWaitMs : (this.#cluster.delaysMs.get(name) ?? 1)
    const request = { header, frame, fetch, isDue: false }
    this.#requests.push(request)
    this.#after(waitMs, () => {
      request.isDue = true
      // Responses are sent in request order.
      while (this.#requests[0]?.isDue === true) this.#reply(this.#requests.shift()!)
    })
    return "more"
  }
  destroy(): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    this.#onEnd()
    this.#onClose()
  }

  #reply({ header, frame, fetch }: Asked): void {
    if (!this.#isOpen || this.#cluster.states.get(this.port) !== "up") return
    const answer = fetch === undefined ? this.#answer(header, frame) : this.#fetch(fetch, "do")
    if (answer === "hang up") return this.destroy()
    if (answer === "never") return
    const { apiVersion: version, correlationId } = header
    const { chunks } = encodeResponse({ api: answer.api, version, correlationId, body: answer.body as never })
    this.#onData(Buffer.concat(chunks))
  }

  #answer(header: RequestHeader, frame: Buffer): Answer {
    const cluster = this.#cluster
    switch (header.apiKey) {
      case ApiVersions.key:
        // MSK Serverless has no older version.
        if (header.apiVersion < 2) return "hang up"
        return { api: ApiVersions, body: { errorCode: 0, apiKeys: advertise(servedApis) } }
      case Metadata.key:
        return {
          api: Metadata,
          body: cluster.metadataAt(this.port, topicsOf(cluster, decodeRequestBody(Metadata, header, frame)))
        }
      case InitProducerId.key:
        return { api: InitProducerId, body: { errorCode: 0, producerId: cluster.nextProducerId(), producerEpoch: 0 } }
      case DescribeConfigs.key:
        return { api: DescribeConfigs, body: { throttleTimeMs: 0, results: [] } }
      case DescribeAcls.key:
        return { api: DescribeAcls, body: { throttleTimeMs: 0, errorCode: 0, errorMessage: null, resources: [] } }
      case ListGroups.key:
        return { api: ListGroups, body: { errorCode: 0, groups: [{ groupId: "billing", protocolType: "consumer" }] } }
      case OffsetFetch.key:
        return { api: OffsetFetch, body: { groups: [{ groupId: "billing", errorCode: 0, topics: cluster.committed }] } }
      case CreateTopics.key:
        return { api: CreateTopics, body: { topics: [{ name: TOPIC, errorCode: 0 }] } }
      case DeleteTopics.key:
        return { api: DeleteTopics, body: { responses: [{ name: TOPIC, errorCode: 0 }] } }
      case ListOffsets.key: {
        const { topics } = decodeRequestBody(ListOffsets, header, frame)
        const { name } = topics[0]!
        const partitions = topics[0]!.partitions.map(({ partitionIndex, timestamp }) => {
          const { startOffset, nextOffset } = cluster.topics.get(name)![partitionIndex]!
          return { partitionIndex, errorCode: 0, offset: timestamp === -2 ? startOffset : nextOffset }
        })
        return { api: ListOffsets, body: { topics: [{ name, partitions }] } }
      }
      default:
        return this.#produce(header, frame)
    }
  }

  #produce(header: RequestHeader, frame: Buffer): Answer {
    const { index, records } = decodeRequestBody(Produce, header, frame).topicData[0]!.partitionData[0]!
    const error = this.#cluster.isStranger(this.port, index)
      ? errorCodes.NOT_LEADER_OR_FOLLOWER
      : this.#cluster.produceErrors.shift()
    const result = error === undefined ? this.#cluster.append(index, records!) : { errorCode: error, baseOffset: -1 }
    if (error === undefined && this.#cluster.answersToLose > 0) {
      this.#cluster.answersToLose -= 1
      return "hang up"
    }
    return { api: Produce, body: { responses: [{ name: TOPIC, partitionResponses: [{ index, ...result }] }] } }
  }

  #fetch({ sessionId, errorCode, partitions: asked }: AskedFetch, how: "peek" | "do"): Answer {
    if (errorCode !== 0) return { api: Fetch, body: { errorCode, sessionId, responses: [] } }
    if ((asked[0]?.partitionMaxBytes ?? 0) > this.#cluster.fetchBytesMax) return "hang up"
    let isFull = false
    const responses = asked.flatMap((partition) => {
      const answer = this.#fetchOne(partition, isFull)
      isFull ||= this.#cluster.isAnswerSmall && (answer.records?.length ?? 0) > 0
      const isNews = partition.isNamed || answer.errorCode !== 0 || (answer.records?.length ?? 0) > 0
      return isNews ? [{ topic: partition.topic, partitions: [answer] }] : []
    })
    const isEmpty = responses.every(
      ({ partitions }) => partitions[0]!.errorCode === 0 && !partitions[0]!.records?.length
    )
    if (how === "peek" && isEmpty) return "never"
    return { api: Fetch, body: { sessionId, responses } }
  }

  #fetchOne({ topic, partition, fetchOffset, lastFetchedEpoch }: AskedPartition, isFull: boolean) {
    const cluster = this.#cluster
    const log = cluster.topics.get(topic)![partition]!
    const isOutside = fetchOffset < log.startOffset || fetchOffset > log.nextOffset
    const errorCode = cluster.isStranger(this.port, partition)
      ? errorCodes.NOT_LEADER_OR_FOLLOWER
      : isOutside
        ? errorCodes.OFFSET_OUT_OF_RANGE
        : log.errorCode
    const found = cluster.from(partition, isFull ? Number.POSITIVE_INFINITY : fetchOffset, log)
    const { nextOffset: highWatermark, startOffset: logStartOffset } = log
    const { parted } = log
    const hasParted = lastFetchedEpoch >= 0 && parted !== undefined && fetchOffset > parted.endOffset
    const records = errorCode === 0 && !hasParted ? found : null
    return {
      partitionIndex: partition,
      errorCode,
      highWatermark,
      logStartOffset,
      abortedTransactions: null,
      records,
      ...(hasParted ? { divergingEpoch: parted } : {})
    }
  }
}

/** A request with an empty list gets the metadata of TOPIC. */
const topicsOf = (cluster: FakeCluster, { topics }: RequestOf<typeof Metadata>): ReadonlyArray<string> =>
  topics?.length === 0 ? [TOPIC] : (topics?.map(({ name }) => name!) ?? [...cluster.topics.keys()])
