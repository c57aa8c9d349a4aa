/**
 * The requests of one client connection. They are sent in call order, and responses arrive in that order or in any
 * order (`responseOrder`).
 *
 * Invariants:
 * - Each request completes exactly once, with its response or with an error that states whether it may have taken
 *   effect.
 * - The numbers of queued and in-flight requests are limited (PipelineLimits).
 * - The first fault (an invalid response, a timeout or the end of the connection) fails all requests.
 * - The response to an abandoned request is dropped.
 * - During authentication only SASL requests are sent, because any other request makes the broker disconnect.
 */
import { Deferred, Effect } from "effect"
import { assert } from "#core/model/assert.ts"
import { type Transport } from "#core/ports/network.ts"
import { decodeCorrelationId, decodeResponse, encodeRequest, LENGTH_PREFIX_BYTES } from "#core/protocol/frame.ts"
import { type Encoded } from "#core/protocol/message-codec.ts"
import { ProtocolError } from "#core/protocol/protocol-error.ts"
import { type Api } from "#core/protocol/schema.ts"
import { ClientError } from "./client-error.ts"

/** The state of one request, from the call to the response. */
export interface Slot {
  readonly api: Api
  readonly version: number
  readonly correlationId: number
  /**
   * The encoded request. It is cleared once it is sent, to release its memory, because the response may take minutes.
   */
  encoded: Encoded | undefined
  readonly response: Deferred.Deferred<unknown, ClientError>
  /** With `frame`, the caller decodes the response itself. */
  readonly expects: "response" | "frame" | "nothing"
  state: "queued" | "sent" | "abandoned" | "done"
  /** Whether the request was sent, and so may have taken effect. */
  wasSent: boolean
  /** The number of responses that the connection had received when the request was queued. */
  readonly responseCountBefore: number
}

const IGNORE = (): void => {}

export interface PipelineLimits {
  /** The maximum number of requests that await a response. Further requests are queued. */
  readonly requestsInFlight: number
  /** The maximum number of queued requests. Further requests fail at once. */
  readonly requestsQueued: number
  /** The maximum size of a request frame. A larger request fails at once. */
  readonly requestBytesMax: number
  /** The maximum size of a response. A larger one closes the connection. */
  readonly responseBytesMax: number
  /** By default responses must arrive in request order. With `any` they are matched by correlation id. */
  readonly responseOrder?: "requestOrder" | "any"
}

export class RequestPipeline {
  readonly peer: string
  readonly #bounds: PipelineLimits
  readonly #clientId: string
  readonly #transport: Transport
  readonly #reader: ResponseReader
  #queued: Array<Slot> = []
  /** The in-flight requests by correlation id, in the order in which they were sent. */
  #sent = new Map<number, Slot>()
  #correlationId = 0
  #isFull = false
  /** The queue of SASL requests. It is defined only during authentication. */
  #login: Array<Slot> | undefined
  /** Waits for the response to a bare SASL token. */
  #bare: Deferred.Deferred<Buffer, ClientError> | undefined
  #fault: ClientError | undefined
  readonly #onFault = new Set<(fault: ClientError) => void>()
  /** The number of responses received. */
  #responseCount = 0
  readonly #nowMs: () => number
  /**
   * When the current silence began: the arrival of the last response, or the sending of a request while none was in
   * flight, whichever is later.
   */
  #silentSinceMs = 0

  constructor(options: {
    readonly transport: Transport
    readonly peer: string
    readonly clientId: string
    readonly bounds: PipelineLimits
    /** Returns monotonic time. */
    readonly nowMs: () => number
  }) {
    const { transport } = options
    this.peer = options.peer
    this.#clientId = options.clientId
    this.#bounds = options.bounds
    this.#transport = transport
    this.#nowMs = options.nowMs
    this.#reader = new ResponseReader({
      frameBytesMax: options.bounds.responseBytesMax,
      onFrame: (frame) => this.#decoded(frame),
      onInvalid: (bytes) => this.fail("Malformed", `a response has the invalid length ${bytes}`)
    })
    transport.onData((chunk) => this.#reader.push(chunk))
    transport.onDrain(() => {
      this.#isFull = false
      this.#send()
    })
    transport.onClose((why) =>
      why === undefined ? this.fail("Closed", "the connection ended") : this.fail("Denied", why)
    )
  }

  /** See `Connection.fault`. */
  get fault(): ClientError | undefined {
    return this.#fault
  }

  /** Holds back all other requests until `loginEnded` is called. */
  loginBegan(): void {
    this.#login ??= []
  }

  loginEnded(): void {
    this.#login = undefined
    this.#send()
  }

  /**
   * Sends a frame that contains only a SASL token, for brokers without SaslAuthenticate. No other request may be in
   * flight.
   */
  sendBare(token: Buffer): Deferred.Deferred<Buffer, ClientError> {
    assert(this.#sent.size === 0 && this.#bare === undefined, "a bare token is sent alone")
    const response = Deferred.makeUnsafe<Buffer, ClientError>()
    if (this.#fault !== undefined) {
      Deferred.doneUnsafe(response, Effect.fail(this.#fault))
      return response
    }
    const prefix = Buffer.alloc(LENGTH_PREFIX_BYTES)
    prefix.writeInt32BE(token.length)
    this.#bare = response
    this.#reader.frameBytesMin = 0
    this.#isFull = this.#transport.write([prefix, token], IGNORE) === "full"
    return response
  }

  /**
   * Encodes and queues a request. Throws ProtocolError if the body cannot be encoded. For `isLogin`, see `loginBegan`.
   */
  enqueue(api: Api, version: number, body: unknown, expects: Slot["expects"], isLogin = false): Slot | ClientError {
    if (this.#fault !== undefined) return this.errorOf("Closed", "definite", `${api.name} v${version}`, this.#fault)
    if (this.#queued.length >= this.#bounds.requestsQueued) {
      const cause = `${this.#queued.length} requests are already queued`
      return this.errorOf("Overloaded", "definite", `${api.name} v${version}`, cause)
    }
    const correlationId = this.#correlationId
    const encoded = encodeRequest({ api, version, correlationId, clientId: this.#clientId, body: body as never })
    const frameBytes = encoded.byteLength - LENGTH_PREFIX_BYTES
    if (frameBytes > this.#bounds.requestBytesMax) {
      const problem = `a frame of ${frameBytes} bytes; at most ${this.#bounds.requestBytesMax} are sent`
      const message = `${api.name}Request`
      throw new ProtocolError({ reason: "unencodable", message, version, field: "", offset: -1, problem })
    }
    this.#correlationId = (correlationId + 1) & 0x7fffffff
    const response = Deferred.makeUnsafe<unknown, ClientError>()
    const slot: Slot = {
      api,
      version,
      correlationId,
      encoded,
      response,
      expects,
      state: "queued",
      wasSent: false,
      responseCountBefore: this.#responseCount
    }
    const queue = isLogin && this.#login !== undefined ? this.#login : this.#queued
    queue.push(slot)
    this.#send()
    return slot
  }

  /** Drops a queued request. If the request was already sent, its response is dropped instead. */
  abandon(slot: Slot): void {
    if (slot.state === "queued") this.#queued = this.#queued.filter((queued) => queued !== slot)
    slot.state = "abandoned"
  }

  /**
   * Whether the connection is stuck. Call it when a request has timed out. The connection is stuck if no response has
   * arrived since the request was queued, and all earlier requests have been abandoned. If responses may arrive in any
   * order, the earlier requests do not matter.
   *
   * After a short timeout, the server may merely be busy. A caller with a short timeout can therefore also require that
   * the connection has been silent for at least `silentMs`.
   */
  isStuckAt(slot: Slot, silentMs = 0): boolean {
    if (this.#responseCount !== slot.responseCountBefore) return false
    if (this.#nowMs() - this.#silentSinceMs < silentMs) return false
    if (this.#bounds.responseOrder === "any") return true
    for (const before of this.#sent.values()) {
      if (before === slot) return true
      if (before.state !== "abandoned") return false
    }
    return true
  }

  /** See `Connection.onFault`. */
  onFault(listener: (fault: ClientError) => void): () => void {
    if (this.#fault !== undefined) listener(this.#fault)
    else this.#onFault.add(listener)
    return () => void this.#onFault.delete(listener)
  }

  /**
   * Ends the connection. The oldest in-flight request fails with `reason`, and all other requests fail with `Closed`.
   * Calls after the first are ignored.
   */
  fail(reason: ClientError["reason"], cause: unknown): void {
    if (this.#fault !== undefined) return
    const fault = this.errorOf(reason, "definite", "connection", cause)
    this.#fault = fault
    this.#reader.stop()
    const [sent, queued] = [[...this.#sent.values()], [...(this.#login ?? []), ...this.#queued]]
    this.#sent = new Map()
    this.#login = undefined
    this.#queued = []
    // The caller may repeat its requests elsewhere, so the unanswered ones should not take effect later.
    if (sent.length > 0) this.#transport.abort?.()
    this.#transport.destroy()
    const failSlot = (slot: Slot, slotReason: ClientError["reason"], outcome: ClientError["outcome"], why: unknown) =>
      this.#complete(slot, Effect.fail(this.errorOf(slotReason, outcome, nameOf(slot), why)))
    if (sent.length > 0) failSlot(sent.shift()!, reason, "indefinite", cause)
    for (const slot of sent) failSlot(slot, "Closed", "indefinite", fault)
    for (const slot of queued) failSlot(slot, "Closed", "definite", fault)
    if (this.#bare !== undefined) Deferred.doneUnsafe(this.#bare, Effect.fail(fault))
    const listeners = [...this.#onFault]
    this.#onFault.clear()
    for (const listener of listeners) listener(fault)
  }

  #send(): void {
    while (!this.#isFull && this.#sent.size < this.#bounds.requestsInFlight) {
      const slot = (this.#login ?? this.#queued).shift()
      if (slot === undefined) return
      slot.state = "sent"
      slot.wasSent = true
      if (this.#sent.size === 0) this.#silentSinceMs = this.#nowMs()
      if (slot.expects !== "nothing") this.#sent.set(slot.correlationId, slot)
      this.#isFull = this.#transport.write(slot.encoded!.chunks, IGNORE) === "full"
      slot.encoded = undefined
      if (slot.expects === "nothing") this.#complete(slot, Effect.void)
    }
  }

  #decoded(frame: Buffer): void {
    const bare = this.#bare
    if (bare !== undefined) {
      this.#bare = undefined
      this.#reader.frameBytesMin = FRAME_BYTES_MIN
      return void Deferred.doneUnsafe(bare, Effect.succeed(frame))
    }
    const [next] = this.#sent.values()
    if (next === undefined) return this.fail("Malformed", "a response arrived without a request")
    let slot = next
    let body: unknown
    try {
      const correlationId = decodeCorrelationId(frame)
      const matching = this.#bounds.responseOrder === "any" ? this.#sent.get(correlationId) : next
      if (matching?.correlationId !== correlationId) {
        const problem = `a response has the correlation id ${correlationId} instead of ${next.correlationId}`
        return this.fail("Malformed", problem)
      }
      slot = matching
      body = slot.expects === "frame" ? frame : decodeResponse({ api: slot.api, version: slot.version, frame }).body
    } catch (cause) {
      return this.fail("Malformed", cause)
    }
    this.#sent.delete(slot.correlationId)
    this.#responseCount++
    this.#silentSinceMs = this.#nowMs()
    this.#complete(slot, Effect.succeed(body))
    this.#send()
  }

  #complete(slot: Slot, decoded: Effect.Effect<unknown, ClientError>): void {
    if (slot.state === "abandoned") return
    assert(slot.state !== "done", "a request is completed once")
    slot.state = "done"
    Deferred.doneUnsafe(slot.response, decoded)
  }

  errorOf(
    reason: ClientError["reason"],
    outcome: ClientError["outcome"],
    operation: string,
    cause: unknown
  ): ClientError {
    return new ClientError({ reason, outcome, peer: this.peer, operation, cause })
  }
}

const nameOf = ({ api, version }: Slot): string => `${api.name} v${version}`

/** A response contains at least its correlation id. */
const FRAME_BYTES_MIN = 4

interface ResponseReaderOptions {
  readonly frameBytesMax: number
  readonly onFrame: (frame: Buffer) => void
  readonly onInvalid: (announcedBytes: number) => void
}

/**
 * Splits a byte stream into response frames.
 *
 * A frame that lies within one chunk is a view of that chunk. A frame that spans chunks is joined only once it is
 * complete, so a wrong length prefix cannot cause a large allocation. The `onFrame` callback owns each frame. An
 * invalid length stops the reader.
 */
export class ResponseReader {
  /**
   * The minimum frame length. The caller lowers it to read the bare SASL tokens of old brokers, because a token may be
   * empty.
   */
  frameBytesMin = FRAME_BYTES_MIN
  readonly #options: ResponseReaderOptions
  #chunks: Array<Buffer> = []
  #bytes = 0
  #isDead = false

  constructor(options: ResponseReaderOptions) {
    this.#options = options
  }

  push(chunk: Buffer): void {
    if (this.#isDead || chunk.length === 0) return
    this.#chunks.push(chunk)
    this.#bytes += chunk.length
    while (!this.#isDead && this.#takeFrame());
  }

  /** Ignores all further bytes. */
  stop(): void {
    this.#isDead = true
    this.#chunks = []
    this.#bytes = 0
  }

  #takeFrame(): boolean {
    if (this.#bytes < LENGTH_PREFIX_BYTES) return false
    if (this.#chunks[0]!.length < LENGTH_PREFIX_BYTES) this.#join()
    const length = this.#chunks[0]!.readInt32BE(0)
    if (length < this.frameBytesMin || length > this.#options.frameBytesMax) {
      this.stop()
      this.#options.onInvalid(length)
      return false
    }
    const end = LENGTH_PREFIX_BYTES + length
    if (this.#bytes < end) return false
    if (this.#chunks[0]!.length < end) this.#join()
    const first = this.#chunks[0]!
    this.#bytes -= end
    if (first.length === end) this.#chunks.shift()
    else this.#chunks[0] = first.subarray(end)
    this.#options.onFrame(first.subarray(LENGTH_PREFIX_BYTES, end))
    return true
  }

  /** Called once for each frame that spans chunks. */
  #join(): void {
    this.#chunks = [Buffer.concat(this.#chunks)]
  }
}
