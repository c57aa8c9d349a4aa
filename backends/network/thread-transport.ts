/**
 * The main thread's side of a TLS connection that runs on a worker thread (connection-messages.ts).
 *
 * Invariants:
 * - The channel retains each pooled buffer until the thread reports that it is done with it, or has exited. A lost
 *   thread closes the connection at once, and can then touch only memory that nobody else may use.
 * - The thread may see the end of the stream while the connection is paused. As with a socket, the owner learns of it
 *   only after `resume`, so it still processes the requests that the client sent before it closed.
 */
import { closeSync, openSync } from "node:fs"
import type { Socket } from "node:net"
import { devNull } from "node:os"
import { MessageChannel, type MessagePort, type Transferable } from "node:worker_threads"
import { assert } from "#core/model/assert.ts"
import { bufferPool, isShared } from "#core/model/memory/buffer-pool.ts"
import { bytesOf, copyChunks } from "#core/model/memory/copy-bytes.ts"
import type { AcceptedTransport, ByteSink, Handshake, ServerTls } from "#core/ports/network.ts"
import type { ThreadPool } from "../threads/thread-pool.ts"
import type { Channel, WorkerThread } from "../threads/worker-thread.ts"
import { copyToSink } from "./accepted-transport.ts"
import {
  CONNECTION_SERVICE,
  type ConnectionRequest,
  type FromConnection,
  type Received,
  type ToConnection
} from "./connection-messages.ts"
import { networkLimits } from "./limits.ts"

type Done = Parameters<Handshake>[0]

/**
 * Returns a transport whose handshake moves the socket to a thread. If that is not possible, the connection stays on the
 * main thread, and `local` serves it.
 */
export const withThreadHandshake = (
  local: AcceptedTransport & { readonly handshake: Handshake },
  { socket, tls, pool }: { readonly socket: Socket; readonly tls: ServerTls; readonly pool: ThreadPool }
): AcceptedTransport => {
  let current: AcceptedTransport = local
  const closeListeners: Array<(why?: string) => void> = []
  const followClose = (transport: AcceptedTransport): void =>
    transport.onClose((why) => {
      // The local socket also closes when it moves.
      if (transport === current) for (const listener of closeListeners) listener(why)
    })
  followClose(local)
  return {
    ...local,
    handshake: (done) => {
      const thread = pool.pick(CONNECTION_SERVICE, "foreground", { canWait: true })
      const port = thread && postSocket(socket)
      if (thread === undefined || port === undefined) return local.handshake(done)
      const request = { ...tls, identity: tls.identity(), port }
      current = new ThreadConnection(thread, request, local.peer, done).transport
      followClose(current)
    },
    onClose: (listener) => void closeListeners.push(listener),
    pause: () => current.pause(),
    resume: () => current.resume(),
    destroy: () => current.destroy()
  }
}

/**
 * Moves a socket that has not read anything into a new port, from which another thread can receive it. The socket is not
 * sent to that thread directly, because a failure would lose the messages of the thread's other channels.
 *
 * Returns undefined if the socket cannot move, because it has closed or the process has no file descriptor left.
 */
export const postSocket = (socket: Socket): MessagePort | undefined => {
  const { port1, port2 } = new MessageChannel()
  try {
    // The transfer duplicates the descriptor. If that fails, Node reports no error, and never closes the connection.
    closeSync(openSync(devNull, "r"))
    port1.postMessage(socket, [socket as unknown as Transferable])
    return port2
  } catch {
    return undefined
  } finally {
    port1.close()
  }
}

interface Write {
  readonly release: () => void
  readonly taken: () => void
}

class ThreadConnection {
  readonly transport: AcceptedTransport
  readonly #channel: Channel<ToConnection>
  readonly #writes: Array<Write> = []
  readonly #drainListeners: Array<() => void> = []
  readonly #closeListeners: Array<(why?: string) => void> = []
  #done: Done | undefined
  /** Undefined before `readInto` and after `destroy`. */
  #sink: ByteSink | undefined
  /** The part of the lent buffer that the thread has not reported as filled. */
  #target: { rest: Buffer; readonly release: () => void } | undefined
  #isReplyDue = false
  #isPaused = false
  #isDestroyed = false
  #writtenBytes = 0
  #sentBytes = 0
  #isFull = false
  /** Set when the channel has ended. */
  #end: { readonly loss: string | undefined } | undefined

  constructor(thread: WorkerThread, request: ConnectionRequest, peer: string, done: Done) {
    this.#done = done
    this.#channel = thread.open<ToConnection, FromConnection>(
      { service: CONNECTION_SERVICE, body: request, transfer: [request.port] },
      {
        onMessage: (message) => this.#onMessage(message),
        onEnd: (loss) => {
          // If the thread was lost before the request was posted, the socket is still in the port.
          request.port.close()
          this.#onEnd(loss)
        }
      }
    )
    this.transport = {
      peer,
      readInto: (sink) => void (this.#sink = sink),
      onClose: (listener) => void this.#closeListeners.push(listener),
      onDrain: (listener) => void this.#drainListeners.push(listener),
      write: (chunks, taken) => this.#write(chunks, taken),
      unsentBytes: () => this.#unsentBytes(),
      pause: () => void (this.#isPaused = true),
      resume: () => this.#resume(),
      halfClose: () => this.#channel.send({ kind: "halfClose" })(),
      destroy: () => this.#destroy()
    }
  }

  #onMessage(message: FromConnection): void {
    switch (message.kind) {
      case "secured":
        if (this.#isDestroyed) return this.#finishHandshake({ problem: undefined })
        return this.#finishHandshake(message.tls ? { ...this.transport, tls: message.tls } : this.transport)
      case "failed":
        return this.#finishHandshake({ problem: message.problem })
      case "received":
        return this.#receive(message)
      case "sent":
        this.#sentBytes = message.sentBytes
        if (message.isTaken) this.#completeWrite()
    }
  }

  #finishHandshake(outcome: Parameters<Done>[0]): void {
    const done = this.#done
    this.#done = undefined
    done?.(outcome)
  }

  #receive({ filledBytes, copied, isWaiting }: Received): void {
    if (filledBytes > 0) this.#receiveFilled(filledBytes)
    if (copied !== undefined) {
      copyToSink(copied, () => this.#sink)
      // This frees the memory now. Otherwise it would add up until it causes a full garbage collection.
      copied.buffer.transfer(0)
    }
    this.#isReplyDue = isWaiting
    this.#reply()
  }

  #receiveFilled(bytes: number): void {
    if (this.#sink === undefined) return
    const target = this.#target!
    const { buffer, byteOffset } = this.#sink.nextBuffer()
    const isSame = buffer === target.rest.buffer && byteOffset === target.rest.byteOffset
    assert(isSame, "a sink must keep a pooled buffer until it is full")
    target.rest = target.rest.subarray(bytes)
    if (target.rest.length === 0) {
      target.release()
      this.#target = undefined
    }
    this.#sink.received(bytes)
  }

  #reply(): void {
    if (!this.#isReplyDue || this.#isPaused || this.#sink === undefined) return
    this.#isReplyDue = false
    const rest = this.#sink.nextBuffer()
    if (isShared(rest)) this.#target = { rest, release: this.#channel.send({ kind: "read", target: rest }) }
    else this.#channel.send({ kind: "read", target: undefined })()
  }

  #resume(): void {
    this.#isPaused = false
    // The owner may resume from within the sink, which must not be called re-entrantly.
    queueMicrotask(() => this.#reply())
    this.#notifyClosed()
  }

  #write(chunks: ReadonlyArray<Uint8Array>, taken: () => void): "more" | "full" {
    if (this.#end !== undefined) {
      queueMicrotask(taken)
      return "more"
    }
    this.#writes.push({ release: sendChunks(this.#channel, chunks), taken })
    this.#writtenBytes += bytesOf(chunks)
    this.#isFull ||= this.#writtenBytes - this.#sentBytes >= networkLimits.unsentBytesFull
    return this.#isFull ? "full" : "more"
  }

  #completeWrite(): void {
    const { release, taken } = this.#writes.shift()!
    release()
    taken()
    if (!this.#isFull || this.#writes.length > 0) return
    this.#isFull = false
    for (const listener of this.#drainListeners) listener()
  }

  /** The thread reports progress within a write only on request, so each call returns the result of the previous one. */
  #unsentBytes(): number {
    if (this.#writes.length === 0) return 0
    this.#channel.send({ kind: "reportSent" })()
    return this.#writtenBytes - this.#sentBytes
  }

  #destroy(): void {
    if (this.#isDestroyed) return
    this.#isDestroyed = true
    this.#sink = undefined
    this.#channel.close()
    this.#notifyClosed()
  }

  #onEnd(loss: string | undefined): void {
    this.#end = { loss }
    this.#isReplyDue = false
    this.#finishHandshake({ problem: loss })
    // The chunks are not released here, because a lost thread may still read them.
    while (this.#writes.length > 0) this.#writes.shift()!.taken()
    if (this.#isFull && loss === undefined) for (const listener of this.#drainListeners) listener()
    this.#notifyClosed()
  }

  #notifyClosed(): void {
    const end = this.#end
    if (end === undefined) return
    setImmediate(() => {
      if (this.#isPaused && !this.#isDestroyed && end.loss === undefined) return
      for (const listener of this.#closeListeners.splice(0)) listener(end.loss)
    })
  }
}

/**
 * Sends a write, and returns the function that releases its buffers. The chunks that are not in shared memory, such as
 * the headers in a response, are copied into one buffer, because each buffer that moves to a thread is expensive.
 */
const sendChunks = (channel: Channel<ToConnection>, chunks: ReadonlyArray<Uint8Array>): (() => void) => {
  const copy = copyChunks(
    chunks.filter((chunk) => !isShared(chunk)),
    (bytes) => bufferPool.allocate(bytes)
  )
  let at = 0
  const portable = chunks.map((chunk) => (isShared(chunk) ? chunk : copy.subarray(at, (at += chunk.length))))
  const transfer = isShared(copy) ? [] : [copy.buffer as ArrayBuffer]
  const release = channel.send({ kind: "write", chunks: portable }, transfer)
  bufferPool.release(copy)
  return release
}
