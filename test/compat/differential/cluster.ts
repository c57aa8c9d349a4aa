/**
 * One of the two clusters under comparison. This module holds the state that all sequences share, and waits for
 * acknowledged changes to reach the brokers.
 */
import { UUID_ZERO } from "#core/model/uuid.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { until } from "../../support/until.ts"
import { type Connect } from "./step.ts"

export interface ClusterOptions {
  readonly name: string
  readonly port: number
  readonly nowMs: number
  readonly prefix: string
  /** Connects to `port` as a principal with all permissions. The default is a plaintext connection. */
  readonly connect?: Connect
}

const answerDeadlineMs = 30_000
const topicDeadlineMs = 20_000

export class Cluster {
  readonly name: string
  readonly connect: Connect
  readonly nowMs: number
  /** The prefix of all names in this run, so that runs do not collide. */
  readonly prefix: string
  /** The id of a live broker. */
  readonly brokerId: number
  /** Topic ids by full name, including deleted topics. `topicNames` is the reverse map. */
  readonly topicIds = new Map<string, string>()
  readonly topicNames = new Map<string, string>()
  readonly #client: KafkaClient
  #marks = 1

  private constructor(options: Required<ClusterOptions>, client: KafkaClient, brokerId: number) {
    this.name = options.name
    this.connect = options.connect
    this.nowMs = options.nowMs
    this.prefix = options.prefix
    this.#client = client
    this.brokerId = brokerId
  }

  static async open(options: ClusterOptions): Promise<Cluster> {
    const connect = options.connect ?? (() => KafkaClient.connect(options.port))
    const client = await connect()
    const { brokers } = await client.request(Metadata, 4, { topics: [], allowAutoTopicCreation: false })
    // The response also lists the agents of other regions.
    return new Cluster({ ...options, connect }, client, brokers.find(({ port }) => port === options.port)!.nodeId)
  }

  close(): void {
    this.#client.close()
  }

  async request<A extends Api>(api: A, version: number, body: RequestInput<A>): Promise<ResponseOf<A>> {
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<never>((_, reject) => {
      const what = `${this.name} does not answer ${api.name} v${version} within ${answerDeadlineMs} ms`
      timer = setTimeout(() => reject(new Error(what)), answerDeadlineMs)
    })
    try {
      return await Promise.race([this.#client.request(api, version, body), late])
    } finally {
      clearTimeout(timer)
    }
  }

  /** Waits until a topic exists and its partitions serve requests, then records the topic's id. */
  async learn(name: string, partitions: number): Promise<void> {
    await until(`${this.name} has topic ${name} with ${partitions} partitions`, topicDeadlineMs, async () => {
      const topic = await this.#describe(name)
      const isThere = topic.errorCode === 0 && topic.partitions.length === partitions
      if (!isThere || !(await this.#isLed(name, partitions))) return false
      this.topicIds.set(name, topic.topicId)
      this.topicNames.set(topic.topicId, name)
      return true
    })
  }

  /** Waits until the broker reports a topic as unknown. */
  async forget(name: string): Promise<void> {
    await until(`${this.name} has no topic ${name} any more`, topicDeadlineMs, async () => {
      return (await this.#describe(name)).errorCode === 3
    })
  }

  /**
   * Waits until earlier config changes are visible. A broker applies changes in order, so this method changes a config
   * of the marker topic and waits for that change.
   */
  async settle(): Promise<void> {
    const value = String(++this.#marks)
    const resource = { resourceType: 2, resourceName: `${this.prefix}mark` }
    const configs = [{ name: "segment.ms", configOperation: 0, value }]
    await this.request(IncrementalAlterConfigs, 1, { resources: [{ ...resource, configs }], validateOnly: false })
    await until(`${this.name} has changed a config`, topicDeadlineMs, async () => {
      const asked = [{ ...resource, configurationKeys: ["segment.ms"] }]
      const { results } = await this.request(DescribeConfigs, 4, { resources: asked })
      return Number(results[0]!.configs[0]?.value) >= Number(value)
    })
  }

  /** Kafka lists a new partition in its metadata before the broker has become the partition's leader. */
  async #isLed(name: string, partitions: number): Promise<boolean> {
    const asked = Array.from({ length: partitions }, (_, partitionIndex) => ({ partitionIndex, timestamp: -1 }))
    const topics = [{ name, partitions: asked }]
    const answer = await this.request(ListOffsets, 4, { replicaId: -1, isolationLevel: 0, topics })
    return answer.topics[0]!.partitions.every(({ errorCode }) => errorCode === 0)
  }

  async #describe(name: string): Promise<ResponseOf<typeof Metadata>["topics"][number]> {
    const topics = [{ topicId: UUID_ZERO, name }]
    return (await this.request(Metadata, 12, { topics, allowAutoTopicCreation: false })).topics[0]!
  }
}
