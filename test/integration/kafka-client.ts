/** A promise-based Kafka connection for tests. It supports pipelining, and uses the product's own codecs. */
import * as net from "node:net"
import * as tls from "node:tls"
import { decodeCorrelationId, decodeResponse, encodeRequest } from "#core/protocol/frame.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"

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
