/**
 * A broker of the simulated source. It runs in its own process, and serves a mirror's requests over the Kafka protocol.
 *
 * It responds to the requests of a connection in order. Only the leader of a partition serves its records.
 */
import { Effect, Latch } from "effect"
import { ResponseReader } from "#core/client/request-pipeline.ts"
import { type AcceptedTransport, Network } from "#core/ports/network.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { decodeRequestHeader, encodeResponse } from "#core/protocol/frame.ts"
import { makeRegistry } from "#core/protocol/registry.ts"
import { type Process } from "../../engine/process.ts"
import { guarded } from "../../workload/actor.ts"
import { answerOf, SERVED } from "./source-answers.ts"
import { type SourceCluster } from "./source-cluster.ts"
import { SourceSessions } from "./source-fetch.ts"
import { type SourceLog } from "./source-log.ts"
import { SOURCE_PORT } from "./source-place.ts"

const FRAME_BYTES_MAX = 1024 * 1024
const READ_BYTES = 64 * 1024
const CONNECTIONS_MAX = 1_000

const registry = makeRegistry(SERVED)

export interface BrokerParts {
  readonly source: SourceCluster
  readonly process: Process
  readonly nodeId: number
}

/** The sender of a request. */
export interface Caller {
  readonly clientId: string
  /** Breaks the connection instead of sending the response. */
  readonly disconnect: () => void
}

export class SourceBroker implements BrokerParts {
  readonly source: SourceCluster
  readonly process: Process
  readonly nodeId: number
  /** Opens when there may be new records to read. */
  readonly news = Latch.makeUnsafe()
  readonly sessions = new SourceSessions()

  constructor({ source, process, nodeId }: BrokerParts) {
    this.source = source
    this.process = process
    this.nodeId = nodeId
  }

  /** Returns the partition if this broker leads it, and otherwise an error code. */
  leads(topic: string, partition: number): SourceLog | number {
    const log = this.source.topics.get(topic)?.partitions[partition]
    if (log === undefined) return errorCodes.UNKNOWN_TOPIC_OR_PARTITION
    return log.leader === this.nodeId ? log : errorCodes.NOT_LEADER_OR_FOLLOWER
  }

  start(): void {
    const { process, source } = this
    const listening = Effect.gen({ self: this }, function* () {
      const network = yield* Network
      yield* network.listen({
        host: process.name,
        port: SOURCE_PORT,
        connectionsMax: CONNECTIONS_MAX,
        onConnection: (transport) => this.#accept(transport)
      })
      return yield* Effect.never
    })
    process.fork(Effect.scoped(Effect.provide(listening, source.network.layerOf(process))))
  }

  #accept(transport: AcceptedTransport): void {
    const frames: Array<Buffer> = []
    let [isAnswering, isOpen] = [false, true]
    const disconnect = (): void => {
      isOpen = false
      frames.length = 0
      transport.destroy()
    }
    const answerAll = Effect.gen({ self: this }, function* () {
      for (let frame = frames.shift(); frame !== undefined; frame = frames.shift()) {
        const response = yield* this.#answer(frame, disconnect)
        if (isOpen) transport.write(response, () => {})
      }
      isAnswering = false
    })
    const reader = new ResponseReader({
      frameBytesMax: FRAME_BYTES_MAX,
      onFrame: (frame) => {
        frames.push(frame)
        if (isAnswering) return
        isAnswering = true
        this.process.fork(guarded(this.process, answerAll))
      },
      onInvalid: disconnect
    })
    const buffer = Buffer.alloc(READ_BYTES)
    transport.readInto({
      nextBuffer: () => buffer,
      received: (bytes) => reader.push(Buffer.from(buffer.subarray(0, bytes)))
    })
  }

  readonly #answer = Effect.fnUntraced(
    { self: this },
    function* (this: SourceBroker, frame: Buffer, disconnect: () => void) {
      const header = decodeRequestHeader(frame, registry)
      const { api, body } = yield* answerOf(this, header, frame, { clientId: header.clientId ?? "", disconnect })
      const { apiVersion: version, correlationId } = header
      return encodeResponse({ api, version, correlationId, body: body as never }).chunks
    }
  )
}
