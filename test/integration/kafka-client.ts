/**
 * A promise-based Kafka connection for tests. It supports pipelining, and uses the product's own codecs.
 *
 * The methods for common requests use the newest version that still has topic names. They assert only what a test needs
 * in order to continue.
 */
import { strict as assert } from "node:assert"
import * as net from "node:net"
import * as tls from "node:tls"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { decodeCorrelationId, decodeResponse, encodeRequest } from "#core/protocol/frame.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"

export interface FetchOptions {
  readonly offset?: number
  readonly partition?: number
  readonly partitionMaxBytes?: number
  readonly maxWaitMs?: number
  readonly minBytes?: number
  readonly maxBytes?: number
}

interface Expected {
  readonly api: Api
  readonly version: number
  readonly resolve: (body: never) => void
  readonly reject: (error: Error) => void
}

export class KafkaClient {
  readonly socket: net.Socket
  readonly #expected = new Map<number, Expected>()
  /** Correlation ids, in the order in which their responses arrived. */
  readonly answered: Array<number> = []
  #correlationId = 0
  #rest = Buffer.alloc(0)
  #chunks: Array<Buffer> = []
  #bytes = 0
  #bytesWanted = 4

  private constructor(socket: net.Socket) {
    this.socket = socket
    socket.on("data", (chunk) => this.#read(chunk))
    socket.on("error", () => {})
    socket.on("close", () => {
      for (const { reject } of this.#expected.values()) reject(new Error("the connection was closed"))
      this.#expected.clear()
    })
  }

  static connect(port: number, host = "127.0.0.1"): Promise<KafkaClient> {
    return new Promise((resolve, reject) => {
      const socket = net.connect({ host, port, noDelay: true })
      socket.once("connect", () => resolve(new KafkaClient(socket)))
      socket.once("error", reject)
    })
  }

  static connectTls(port: number, options: tls.ConnectionOptions): Promise<KafkaClient> {
    return new Promise((resolve, reject) => {
      const socket = tls.connect({ host: "127.0.0.1", port, ...options }).setNoDelay()
      socket.once("secureConnect", () => resolve(new KafkaClient(socket)))
      socket.once("error", reject)
    })
  }

  request<A extends Api>(api: A, version: number, body: RequestInput<A>): Promise<ResponseOf<A>> {
    if (this.socket.destroyed) return Promise.reject(new Error("the connection was closed"))
    const correlationId = ++this.#correlationId
    const { chunks } = encodeRequest({ api, version, correlationId, clientId: "test", body })
    return new Promise<ResponseOf<A>>((resolve, reject) => {
      this.#expected.set(correlationId, { api, version, resolve: resolve as (body: never) => void, reject })
      for (const chunk of chunks) this.socket.write(chunk)
    })
  }

  /** Sends a request that gets no response. */
  send<A extends Api>(api: A, version: number, body: RequestInput<A>): void {
    const { chunks } = encodeRequest({ api, version, correlationId: ++this.#correlationId, clientId: "test", body })
    for (const chunk of chunks) this.socket.write(chunk)
  }

  /** Returns the topic's id. */
  async createTopic(
    name: string,
    options: { readonly partitions?: number; readonly configs?: Readonly<Record<string, string>> } = {}
  ): Promise<string> {
    const { topics } = await this.request(CreateTopics, 7, {
      topics: [
        {
          name,
          numPartitions: options.partitions ?? 1,
          replicationFactor: -1,
          assignments: [],
          configs: Object.entries(options.configs ?? {}).map(([key, value]) => ({ name: key, value }))
        }
      ]
    })
    assert.strictEqual(topics[0]!.errorCode, errorCodes.NONE, topics[0]!.errorMessage ?? "")
    return topics[0]!.topicId
  }

  async deleteTopic(name: string): Promise<number> {
    const body = { topics: [{ name, topicId: UUID_ZERO }], timeoutMs: 30_000 }
    return (await this.request(DeleteTopics, 6, body)).responses[0]!.errorCode
  }

  async describe(name: string): Promise<ResponseOf<typeof Metadata>["topics"][number]> {
    const body = { topics: [{ name, topicId: UUID_ZERO }], allowAutoTopicCreation: false }
    return (await this.request(Metadata, 12, body)).topics[0]!
  }

  async produce(topic: string, records: Buffer, partition = 0, { acks = -1 } = {}) {
    const { responses } = await this.request(Produce, 9, {
      transactionalId: null,
      acks,
      timeoutMs: 30_000,
      topicData: [{ name: topic, partitionData: [{ index: partition, records }] }]
    })
    return responses[0]!.partitionResponses[0]!
  }

  async fetch(
    topic: string,
    { offset = 0, partition = 0, partitionMaxBytes = 10_000_000, ...limits }: FetchOptions = {}
  ) {
    const { responses } = await this.request(Fetch, 12, {
      replicaId: -1,
      maxWaitMs: 0,
      minBytes: 1,
      ...limits,
      topics: [{ topic, partitions: [{ partition, fetchOffset: offset, partitionMaxBytes }] }],
      forgottenTopicsData: []
    })
    return responses[0]!.partitions[0]!
  }

  async listOffset(topic: string, timestamp: number, partition = 0) {
    const { topics } = await this.request(ListOffsets, 7, {
      replicaId: -1,
      isolationLevel: 0,
      topics: [{ name: topic, partitions: [{ partitionIndex: partition, timestamp }] }]
    })
    const { errorCode, offset, timestamp: found } = topics[0]!.partitions[0]!
    return { errorCode, offset, timestamp: found }
  }

  close(): void {
    this.socket.destroy()
  }

  #read(chunk: Buffer): void {
    this.#chunks.push(chunk)
    this.#bytes += chunk.length
    // Concatenate only when a response is complete, because a large response arrives in many chunks.
    if (this.#bytes < this.#bytesWanted) return
    this.#rest = Buffer.concat(this.#chunks)
    while (this.#rest.length >= 4 && this.#rest.length >= 4 + this.#rest.readInt32BE(0)) {
      const end = 4 + this.#rest.readInt32BE(0)
      const frame = Buffer.from(this.#rest.subarray(4, end))
      this.#rest = this.#rest.subarray(end)
      const correlationId = decodeCorrelationId(frame)
      this.answered.push(correlationId)
      const expected = this.#expected.get(correlationId)
      if (expected === undefined) continue
      this.#expected.delete(correlationId)
      try {
        expected.resolve(decodeResponse({ api: expected.api, version: expected.version, frame }).body as never)
      } catch (error) {
        expected.reject(error as Error)
      }
    }
    this.#chunks = [this.#rest]
    this.#bytes = this.#rest.length
    this.#bytesWanted = this.#bytes >= 4 ? 4 + this.#rest.readInt32BE(0) : 4
  }
}
