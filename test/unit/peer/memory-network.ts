/**
 * In-memory `Network` and `Connector` services, for faults that real sockets cannot produce on demand: connection
 * attempts that are refused or hang, withheld responses, full sockets, and disconnects at a chosen moment. Metrics are
 * discarded, and log events are collected.
 *
 * Bytes arrive in order, in a later turn of the event loop than their write, and not while the receiver is paused.
 */
import { Effect, Layer } from "effect"
import { ConnectError, Connector } from "#core/ports/connector.ts"
import { type AcceptedTransport, type ByteSink, Network, type Transport } from "#core/ports/network.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { unpublishedMetrics } from "../../fakes/stand-in-layers.ts"

export class MemoryNetwork {
  /** The connections, in the order in which they were opened. */
  readonly pairs: Array<MemoryPair> = []
  /** Attempts to connect so far. */
  attempts = 0
  /** The outcome of connection attempts. With "hang", they never complete. */
  mode: "connect" | "hang" | ConnectError["reason"] = "connect"
  readonly logs = new LogCollector()
  readonly #listeners = new Map<number, (transport: AcceptedTransport) => void>()
  #port = 1_000

  readonly layer = Layer.mergeAll(
    unpublishedMetrics,
    this.logs.layer,
    Layer.succeed(
      Network,
      Network.of({
        listen: ({ port, onConnection }) =>
          Effect.acquireRelease(
            Effect.sync(() => {
              const taken = port === 0 ? this.#port++ : port
              this.#listeners.set(taken, onConnection)
              return taken
            }),
            (taken) => Effect.sync(() => void this.#listeners.delete(taken))
          )
      })
    ),
    Layer.succeed(
      Connector,
      Connector.of({
        connect: ({ host, port }) =>
          Effect.suspend(() => {
            this.attempts++
            if (this.mode === "hang") return Effect.never
            const onConnection = this.#listeners.get(port)
            const reason = this.mode === "connect" ? "Refused" : this.mode
            if (this.mode !== "connect" || onConnection === undefined) {
              return Effect.fail(new ConnectError({ reason, host, port, cause: `as the test says: ${reason}` }))
            }
            return Effect.acquireRelease(
              Effect.sync(() => {
                const pair = new MemoryPair(`memory:${this.pairs.length}`)
                this.pairs.push(pair)
                onConnection(pair.server)
                return pair.client
              }),
              (client) => Effect.sync(() => client.destroy())
            )
          })
      })
    )
  )

  get last(): MemoryPair {
    return this.pairs.at(-1)!
  }
}

/** Both ends of one connection. */
export class MemoryPair {
  readonly client: Transport
  readonly server: AcceptedTransport
  isClosed = false
  /** The server has paused reading. */
  isPaused = false
  readonly #toServer = new Direction()
  readonly #toClient = new Direction()
  readonly #closeListeners: Array<() => void> = []

  constructor(peer: string) {
    let drainClient = (): void => {}
    let drainServer = (): void => {}
    const common = {
      peer,
      onClose: (listener: () => void) => void this.#closeListeners.push(listener),
      destroy: () => this.end()
    }
    this.client = {
      ...common,
      onData: (listener) => this.#toClient.attach(listener),
      onDrain: (listener) => (drainClient = listener),
      write: (chunks, taken) => this.#toServer.write(chunks, taken),
      pause: () => {},
      resume: () => {}
    }
    this.server = {
      ...common,
      readInto: (sink) => this.#toServer.attach((chunk) => this.#give(sink, chunk)),
      onDrain: (listener) => (drainServer = listener),
      write: (chunks, taken) => this.#toClient.write(chunks, taken),
      unsentBytes: () => 0,
      pause: () => {
        this.isPaused = true
        this.#toServer.isHeld = true
      },
      resume: () => {
        this.isPaused = false
        this.#toServer.isHeld = false
        this.#toServer.deliver()
      }
    }
    this.#toServer.onDrain = () => drainClient()
    this.#toClient.onDrain = () => drainServer()
  }

  /** Withholds the server's bytes from the client while `isHeld` is true. */
  holdAnswers(isHeld: boolean): void {
    this.#toClient.isHeld = isHeld
    if (!isHeld) this.#toClient.deliver()
  }

  /** Makes the client's socket report that it is full. It still accepts all writes. */
  fillClientSocket(isFull: boolean): void {
    this.#toServer.isFull = isFull
    if (!isFull) this.#toServer.onDrain()
  }

  /** Closes the connection, and notifies both ends. */
  end(): void {
    if (this.isClosed) return
    this.isClosed = true
    this.#toServer.stop()
    this.#toClient.stop()
    for (const listener of this.#closeListeners) listener()
  }

  #give(sink: ByteSink, chunk: Buffer): void {
    for (let at = 0; at < chunk.length && !this.isClosed;) {
      const bytes = chunk.copy(sink.nextBuffer(), 0, at)
      sink.received(bytes)
      at += bytes
      if (this.isPaused) {
        this.#toServer.putBack(chunk.subarray(at))
        return
      }
    }
  }
}

class Direction {
  isHeld = false
  isFull = false
  onDrain: () => void = () => {}
  #chunks: Array<Buffer> = []
  #listener: ((chunk: Buffer) => void) | undefined
  #isScheduled = false
  #isStopped = false

  attach(listener: (chunk: Buffer) => void): void {
    this.#listener = listener
    this.deliver()
  }

  write(chunks: ReadonlyArray<Uint8Array>, taken: () => void): "more" | "full" {
    if (!this.#isStopped) this.#chunks.push(Buffer.concat(chunks))
    queueMicrotask(taken)
    this.deliver()
    return this.isFull ? "full" : "more"
  }

  putBack(chunk: Buffer): void {
    if (chunk.length > 0) this.#chunks.unshift(chunk)
  }

  deliver(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      while (this.#chunks.length > 0 && !this.isHeld && !this.#isStopped && this.#listener !== undefined) {
        this.#listener(this.#chunks.shift()!)
      }
    })
  }

  stop(): void {
    this.#isStopped = true
    this.#chunks = []
  }
}

/** Waits until all bytes in flight have arrived, and the fibers that they woke have run. */
export const confirmed: Effect.Effect<void> = Effect.promise(async () => {
  for (let turn = 0; turn < 20; turn++) await new Promise<void>((resolve) => setImmediate(resolve))
})
