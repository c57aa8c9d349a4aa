/** Makes accepted sockets, with or without TLS, read directly into buffers that their owner provides. */
import * as net from "node:net"
import { MessageChannel, type MessagePort, type Transferable } from "node:worker_threads"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { copyInto } from "#core/model/memory/copy-bytes.ts"
import type { AcceptedTransport, ByteSink } from "#core/ports/network.ts"
import { makeBaseTransport } from "./socket-transport.ts"

/**
 * A placeholder buffer. It is needed because Node requests a read buffer before the connection's owner has set the sink
 * that provides the real buffers.
 */
const BEFORE_SINK = Buffer.allocUnsafeSlow(64 * 1024)

/**
 * Node cannot read from a socket into shared memory, such as the buffer pool. It reads into this buffer instead, and the
 * bytes are copied from here before any other code runs.
 */
const STAGING = Buffer.allocUnsafeSlow(256 * 1024)

/**
 * Directs the reads of one socket to its sink, which provides the buffers. Until a sink is set, the socket stays
 * paused, except during a `peek`.
 *
 * Node requests a buffer after each read, and keeps it for the next one. A TLS socket writes to that buffer even after
 * it has been paused or destroyed. The buffer is therefore retained until Node has another one, or the socket has closed.
 */
export class SinkReads {
  #sink: ByteSink | undefined
  #onFirst: ((first: Buffer) => void) | undefined
  #peeked: Buffer | undefined
  #isStopped = false
  #bufferInUse: Buffer = BEFORE_SINK

  /** The value for the `onread` option of a Node socket. */
  readonly onread = {
    buffer: (): Buffer => {
      const target = this.#use(this.#sink?.nextBuffer() ?? BEFORE_SINK)
      return target.buffer instanceof SharedArrayBuffer ? STAGING.subarray(0, target.length) : target
    },
    callback: (bytes: number, memory: Buffer): boolean => {
      if (memory === BEFORE_SINK) this.push(memory.subarray(0, bytes))
      else if (this.#sink !== undefined) {
        if (memory !== this.#bufferInUse) copyInto(this.#bufferInUse, 0, memory.subarray(0, bytes))
        this.#sink.received(bytes)
      }
      return true
    }
  }

  /**
   * Calls `onFirst` with the first bytes that arrive. The sink also gets those bytes once it is set. `onFirst` must
   * pause the socket.
   */
  peek(onFirst: (first: Buffer) => void): void {
    this.#onFirst = onFirst
  }

  into(sink: ByteSink): void {
    this.#sink = sink
    if (this.#peeked !== undefined) this.push(this.#peeked)
    this.#peeked = undefined
  }

  /** Discards all further bytes. The sink is not called again, so its owner may release its buffers. */
  stop(): void {
    this.#isStopped = true
    this.#sink = undefined
  }

  /** Must be called when the socket has closed. */
  close(): void {
    this.stop()
    this.#use(BEFORE_SINK)
  }

  /** Copies a chunk to the sink. It is used for bytes that were not read directly into the sink's buffer. */
  push(chunk: Buffer): void {
    if (this.#sink === undefined && !this.#isStopped) {
      this.#peeked = Buffer.from(chunk)
      return this.#onFirst?.(this.#peeked)
    }
    for (let at = 0; at < chunk.length && this.#sink !== undefined;) {
      const buffer = this.#sink.nextBuffer()
      const bytes = copyInto(buffer, 0, chunk.subarray(at, at + buffer.length))
      this.#sink.received(bytes)
      at += bytes
    }
  }

  #use(buffer: Buffer): Buffer {
    bufferPool.retain(buffer)
    bufferPool.release(this.#bufferInUse)
    this.#bufferInUse = buffer
    return buffer
  }
}

/**
 * Moves an accepted connection to a new socket that has the `onread` option.
 *
 * Node reads into the caller's buffer only if the socket was created with `onread`, and a server creates its sockets
 * without that option. So the connection's handle, which is a private field in Node, is moved to a second socket. If a
 * future version of Node removes that field, this function falls back to copying the received bytes, and
 * test/unit/network/tcp.test.ts fails.
 */
export const reopen = (accepted: net.Socket, reads: SinkReads): net.Socket => {
  const owner = accepted as unknown as { _handle: unknown }
  const handle = owner._handle
  let socket = accepted
  if (handle === null || handle === undefined) accepted.on("data", (chunk: Buffer) => reads.push(chunk))
  else {
    owner._handle = null
    const { onread } = reads
    socket = new net.Socket({ handle, onread, readable: true, writable: true } as unknown as net.SocketConstructorOpts)
  }
  // Resets and broken pipes are normal. Each of them is followed by "close".
  return socket.on("error", () => socket.destroy())
}

/**
 * Moves a socket that has not read anything into a new port, from which another thread can receive it. The socket is not
 * sent to that thread directly, because a failure would lose the messages of the thread's other channels.
 *
 * Returns undefined if this version of Node cannot transfer sockets, and the socket then remains usable. It also returns
 * undefined if the process has no file descriptor left for the transfer, and the connection is then closed.
 */
export const postSocket = (socket: net.Socket): MessagePort | undefined => {
  const handle = (socket as unknown as { _handle?: { readonly fd: number; close: () => void } | null })._handle
  const { port1, port2 } = new MessageChannel()
  try {
    port1.postMessage(socket, [socket as unknown as Transferable])
    if (handle === undefined || handle === null || handle.fd < 0) return port2
    // Node could not duplicate the descriptor. It reports no error, and destroys the socket without closing its handle.
    handle.close()
    return undefined
  } catch {
    return undefined
  } finally {
    port1.close()
  }
}

/**
 * Makes a TLS socket read into the sink's buffers.
 *
 * Node ignores `onread` for a TLS socket that wraps another socket. Node then allocates a buffer for each TLS record,
 * which costs more than the decryption. So this function sets the private fields that the option would set. If a future
 * version of Node removes those fields, this function falls back to copying the received bytes, and
 * test/unit/network/tls-server.slow.test.ts fails.
 */
export const readInPlace = (socket: net.Socket, reads: SinkReads): void => {
  const symbols = Object.getOwnPropertySymbols(socket)
  const [memory, next, callback] = ["kBuffer", "kBufferGen", "kBufferCb"].map((name) =>
    symbols.find(({ description }) => description === name)
  )
  const handle = (socket as unknown as { _handle?: { useUserBuffer?: (memory: Buffer) => void } })._handle
  if (memory === undefined || next === undefined || callback === undefined || handle?.useUserBuffer === undefined) {
    return void socket.on("data", (chunk: Buffer) => reads.push(chunk))
  }
  Object.assign(socket, { [memory]: BEFORE_SINK, [next]: reads.onread.buffer, [callback]: reads.onread.callback })
  handle.useUserBuffer(BEFORE_SINK)
}

export const makeAcceptedTransport = (socket: net.Socket, reads: SinkReads): AcceptedTransport => ({
  ...makeBaseTransport(socket),
  readInto: (sink) => {
    socket.prependOnceListener("close", () => reads.close())
    // The socket is resumed first, because the sink may pause it again when it gets the peeked bytes.
    socket.resume()
    reads.into(sink)
  },
  destroy: () => {
    reads.stop()
    socket.destroy()
  },
  halfClose: () => void socket.end(),
  // The handle's count is exact, whereas `writableLength` decreases only when a whole write has completed.
  unsentBytes: () =>
    (socket as unknown as { _handle?: { writeQueueSize?: number } | null })._handle?.writeQueueSize ??
    socket.writableLength
})
