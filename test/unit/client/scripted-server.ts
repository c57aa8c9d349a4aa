/** A Kafka server without a network. It queues the requests that it receives, and the test sends the responses. */
import { Effect, Layer } from "effect"
import { Connector } from "#core/ports/connector.ts"
import { type Transport } from "#core/ports/network.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { decodeRequestBody, decodeRequestHeader, encodeResponse, type RequestHeader } from "#core/protocol/frame.ts"
import { advertise, type Registry, makeRegistry } from "#core/protocol/registry.ts"
import { type Api, type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { servedApis } from "#core/agent/kafka-dispatcher.ts"

interface Received extends RequestHeader {
  readonly frame: Buffer
}

export class ScriptedServer implements Transport {
  readonly peer = "test:1"
  /** The requests that have no response yet, oldest first. */
  readonly requests: Array<Received> = []
  /** The frames received while `isBare` is set. They have no request header. */
  readonly tokens: Array<Buffer> = []
  isBare = false
  isDestroyed = false
  readonly #registry: Registry
  /** If true, writes are accepted but return "full", until `drain` is called. */
  isFull = false
  #onData: (chunk: Buffer) => void = () => {}
  #onClose: () => void = () => {}
  #onDrain: () => void = () => {}

  /** `older` lists API definitions that override Meridian's own. */
  constructor(older: ReadonlyArray<Api> = []) {
    this.#registry = makeRegistry([...servedApis, ...older])
  }

  readonly layer = Layer.succeed(Connector, Connector.of({ connect: () => Effect.succeed<Transport>(this) }))

  onData(listener: (chunk: Buffer) => void): void {
    this.#onData = listener
  }
  onClose(listener: () => void): void {
    this.#onClose = listener
  }
  onDrain(listener: () => void): void {
    this.#onDrain = listener
  }
  write(chunks: ReadonlyArray<Uint8Array>, taken: () => void): "more" | "full" {
    const frame = Buffer.concat(chunks).subarray(4)
    if (this.isBare) this.tokens.push(frame)
    else this.requests.push({ ...decodeRequestHeader(frame, this.#registry), frame })
    taken()
    return this.isFull ? "full" : "more"
  }
  pause(): void {}
  resume(): void {}
  destroy(): void {
    if (this.isDestroyed) return
    this.isDestroyed = true
    this.#onClose()
  }

  drain(): void {
    this.isFull = false
    this.#onDrain()
  }
  /** Delivers raw bytes to the client. */
  receive(bytes: Buffer): void {
    this.#onData(bytes)
  }
  /** Decodes the body of the oldest request. */
  bodyOf<A extends Api>(api: A): RequestOf<A> {
    const request = this.requests[0]!
    return decodeRequestBody(api, request, request.frame)
  }
  /** Removes the oldest request from the queue, and encodes a response to it. */
  answerTo<A extends Api>(api: A, body: ResponseInput<A>, version?: number): Buffer {
    const request = this.requests.shift()!
    const { correlationId, apiVersion } = request
    return Buffer.concat(encodeResponse({ api, version: version ?? apiVersion, correlationId, body }).chunks)
  }
  answer<A extends Api>(api: A, body: ResponseInput<A>, version?: number): void {
    this.receive(this.answerTo(api, body, version))
  }
  /** Responds to ApiVersions with all APIs that Meridian serves. */
  answerVersions(): void {
    this.answer(ApiVersions, { errorCode: 0, apiKeys: advertise(servedApis) })
  }
}
