/**
 * Writes to a TLS socket one slice at a time, and closes the socket cleanly.
 *
 * Node joins the chunks of a write, encrypts them all at once, and keeps the result until the peer has read it. Without
 * slices, a large response would be in memory three times, outside any memory limit, and would block all other clients
 * while it is encrypted.
 *
 * A short response, such as an authentication failure, may be written just before the connection closes. Without TLS,
 * that response reaches the kernel immediately. With TLS, it may wait for the next iteration of the event loop, so the
 * socket is closed only after the response has been written. The peer then gets a `close_notify` alert, because some
 * clients report an error if that alert is missing.
 */
import type { TLSSocket } from "node:tls"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { ChunkCursor } from "#backends/chunk-cursor.ts"
import type { AcceptedTransport } from "#core/ports/network.ts"
import { makeAcceptedTransport, type SinkReads } from "./accepted-socket.ts"
import { networkLimits } from "./limits.ts"

interface Write {
  /** The bytes that are not in a slice yet. */
  readonly body: ChunkCursor
  readonly release: () => void
  readonly taken: () => void
}

export const makeTlsTransport = (socket: TLSSocket, reads: SinkReads): AcceptedTransport => {
  const transport = makeAcceptedTransport(socket, reads)
  /** The pending writes. The caller keeps this queue short by waiting for `onDrain`. */
  const writes: Array<Write> = []
  const drainListeners: Array<() => void> = []
  let unsentBytes = 0
  let isWriting = false
  let isFull = false
  let isEnding = false
  const writeSlice = (): void => {
    const { chunks, bytes, finished } = takeSlice(writes)
    isWriting = true
    transport.write(chunks, () => {
      unsentBytes -= bytes
      for (const { release, taken } of finished) {
        release()
        taken()
      }
      if (writes.length > 0) return writeSlice()
      isWriting = false
      if (isEnding) return socket.destroySoon()
      if (!isFull) return
      isFull = false
      for (const listener of drainListeners) listener()
    })
  }
  return {
    ...transport,
    write: (chunks, taken) => {
      const body = new ChunkCursor(chunks)
      writes.push({ body, release: bufferPool.hold(chunks), taken })
      unsentBytes += body.bytesLeft
      if (!isWriting) writeSlice()
      isFull ||= unsentBytes >= networkLimits.tlsUnsentBytesFull
      return isFull ? "full" : "more"
    },
    destroy: () => {
      if (isEnding || isFull || socket.destroyed) return transport.destroy()
      isEnding = true
      reads.stop()
      socket.pause()
      const deadline = setTimeout(transport.destroy, networkLimits.tlsEndMs)
      socket.once("close", () => clearTimeout(deadline))
      if (!isWriting) socket.destroySoon()
    },
    onDrain: (listener) => void drainListeners.push(listener),
    unsentBytes: () => unsentBytes
  }
}

/** Takes the next slice from the queue, and removes the writes that it completes. */
const takeSlice = (writes: Array<Write>) => {
  const chunks: Array<Uint8Array> = []
  const finished: Array<Write> = []
  let bytes = 0
  while (writes.length > 0 && bytes < networkLimits.tlsSliceBytes) {
    const { body } = writes[0]!
    const room = networkLimits.tlsSliceBytes - bytes
    // `peek` omits empty chunks. During an empty write, Node would call the read callback re-entrantly.
    body.peek(room, chunks)
    bytes += body.skip(room)
    if (body.bytesLeft === 0) finished.push(writes.shift()!)
  }
  return { chunks, bytes, finished }
}
