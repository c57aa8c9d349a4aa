/**
 * Like steady-member.ts, but for the consumer protocol (KIP-848). It only sends heartbeats, and records every error
 * that would have removed a real consumer from its group.
 */
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type RequestInput } from "#core/protocol/schema.ts"
import { delay } from "../../peers/child-process.ts"
import { RotatingClient, lookAgain } from "./rotating-client.ts"

const pauseMs = 250

export interface SteadyConsumerOptions {
  /** One or more `host:port` addresses. */
  readonly bootstrap: string
  readonly groupId: string
  readonly memberId: string
  readonly topic: string
}

type Partitions = NonNullable<RequestInput<typeof ConsumerGroupHeartbeat>["topicPartitions"]>

export class SteadyConsumer {
  readonly options: SteadyConsumerOptions
  /** The member epoch, which is 0 until the consumer has joined. */
  epoch = 0
  partitions: Partitions = []
  /** The time of the last successful heartbeat. */
  heardAtMs = 0
  readonly interruptions: string[] = []
  readonly #client: RotatingClient
  #isOver = false
  readonly #running: Promise<void>

  constructor(options: SteadyConsumerOptions) {
    this.options = options
    this.#client = new RotatingClient(options.bootstrap)
    this.#running = this.#run()
  }

  async stop(): Promise<void> {
    this.#isOver = true
    await this.#running
    this.#client.close()
  }

  async #run(): Promise<void> {
    while (!this.#isOver) {
      await this.#beat()
      await delay(pauseMs)
    }
  }

  async #beat(): Promise<void> {
    const { groupId, memberId, topic } = this.options
    const answer = await this.#client.ask(ConsumerGroupHeartbeat, 1, {
      groupId,
      memberId,
      memberEpoch: this.epoch,
      rebalanceTimeoutMs: 60_000,
      subscribedTopicNames: [topic],
      topicPartitions: this.partitions
    })
    if (answer === undefined) return
    if (lookAgain.includes(answer.errorCode)) return this.#client.elsewhere()
    if (answer.errorCode !== errorCodes.NONE) {
      this.interruptions.push(errorName(answer.errorCode))
      this.epoch = 0
      this.partitions = []
      return
    }
    this.epoch = answer.memberEpoch
    this.heardAtMs = Date.now()
    if (answer.assignment !== null) this.partitions = answer.assignment.topicPartitions
  }
}
