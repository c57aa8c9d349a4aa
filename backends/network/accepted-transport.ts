/**
 * Adapts an accepted socket, with or without TLS, to `AcceptedTransport`. This file must not import Effect.
 *
 * Invariants:
 * - The socket gets one slice at a time. Node reports progress only when a whole write has completed, so a slow reader
 *   would otherwise look stalled. With TLS, Node also encrypts a whole write at once, so a large response would be in
 *   memory three times, outside any memory limit, and would block all other clients meanwhile.
 * - A response, such as an authentication failure, gets `lastBytesMs` if `destroy` follows at once. A TLS peer then also
 *   gets a `close_notify` alert, because some clients report an error if that alert is missing.
 * - A paused socket still completes one read. If it finds the end of the stream, it closes only after `resume`, so that
 *   its owner can process the requests that the client sent before it closed.
 */
import type { Socket } from "node:net"
import { ChunkCursor } from "#backends/chunk-cursor.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { copyInto } from "#core/model/memory/copy-bytes.ts"
import { freeBytes } from "#core/model/memory/free-bytes.ts"
import type { AcceptedTransport, ByteSink } from "#core/ports/network.ts"
import { networkLimits } from "./limits.ts"
import { makeBaseTransport } from "./socket-transport.ts"

interface Write {
  /** The bytes that are not in a slice yet. */
  readonly body: ChunkCursor
  readonly release: () => void
  readonly taken: () => void
}

/** `socket` must be paused. */
export const makeAcceptedTransport = (socket: Socket): AcceptedTransport => {
  const base = makeBaseTransport(socket)
  /** The pending writes. The caller keeps this queue short by waiting for `onDrain`. */
  const writes: Array<Write> = []
  const drainListeners: Array<() => void> = []
  let unsentBytes = 0
  let isWriting = false
  let isFull = false
  let isHalfClosed = false
  let isDestroyed = false

  const writeSlice = (): void => {
    const { chunks, bytes, finished } = takeSlice(writes)
    isWriting = true
    base.write(chunks, () => {
      unsentBytes -= bytes
      for (const { release, taken } of finished) {
        release()
        taken()
      }
      if (writes.length > 0) return writeSlice()
      isWriting = false
      if (isDestroyed) return socket.destroySoon()
      if (isHalfClosed) socket.end()
      if (!isFull) return
      isFull = false
      for (const listener of drainListeners) listener()
    })
  }
  const halfClose = (): void => {
    isHalfClosed = true
    if (!isWriting) socket.end()
  }
  const closeUnlessPaused = (): void => {
    if (!socket.isPaused()) halfClose()
  }

  return {
    ...base,
    readInto: (sink) => {
      socket.allowHalfOpen = true
      socket.on("data", (chunk: Buffer) => {
        copyToSink(chunk, () => (isDestroyed ? undefined : sink))
        freeBytes(chunk)
      })
      socket.once("end", closeUnlessPaused).resume()
    },
    resume: () => {
      socket.resume()
      // The owner may pause again as soon as it has looked at its next request.
      if (socket.readableEnded) setImmediate(closeUnlessPaused)
    },
    write: (chunks, taken) => {
      const body = new ChunkCursor(chunks)
      writes.push({ body, release: bufferPool.hold(chunks), taken })
      unsentBytes += body.bytesLeft
      if (!isWriting) writeSlice()
      isFull ||= unsentBytes >= networkLimits.unsentBytesFull
      return isFull ? "full" : "more"
    },
    onDrain: (listener) => void drainListeners.push(listener),
    unsentBytes: () => unsentBytes,
    halfClose,
    destroy: () => {
      const hasLastBytes = !isDestroyed && !socket.destroyed && (isWriting || "encrypted" in socket)
      isDestroyed = true
      if (!hasLastBytes) return base.destroy()
      socket.pause()
      const deadline = setTimeout(base.destroy, networkLimits.lastBytesMs)
      socket.once("close", () => clearTimeout(deadline))
      if (!isWriting) socket.destroySoon()
    }
  }
}

/** A sink may destroy its connection at any point in the chunk. `currentSink` must then return undefined. */
export const copyToSink = (chunk: Buffer, currentSink: () => ByteSink | undefined): void => {
  let at = 0
  for (let sink = currentSink(); sink !== undefined && at < chunk.length; sink = currentSink()) {
    const buffer = sink.nextBuffer()
    const bytes = copyInto(buffer, 0, chunk.subarray(at, at + buffer.length))
    sink.received(bytes)
    at += bytes
  }
}

/** Takes the next slice from the queue, and removes the writes that it completes. */
const takeSlice = (writes: Array<Write>): { chunks: Array<Uint8Array>; bytes: number; finished: Array<Write> } => {
  const chunks: Array<Uint8Array> = []
  const finished: Array<Write> = []
  let bytes = 0
  while (writes.length > 0 && bytes < networkLimits.sliceBytes) {
    const { body } = writes[0]!
    const room = networkLimits.sliceBytes - bytes
    // `peek` omits empty chunks. During an empty write to a TLS socket, Node would deliver received bytes re-entrantly.
    body.peek(room, chunks)
    bytes += body.skip(room)
    if (body.bytesLeft === 0) finished.push(writes.shift()!)
  }
  return { chunks, bytes, finished }
}
