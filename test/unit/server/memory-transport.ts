/** A connection without a network: the test plays the peer. */
import { type AcceptedTransport, type ByteSink } from "#core/ports/network.ts"
import { int32 } from "../../support/big-endian.ts"

export class MemoryTransport implements AcceptedTransport {
  readonly peer = "test:1"
  readonly written: Array<Buffer> = []
  paused = false
  destroyed = false
  /** If true, the peer does not read: writes return "full", and their `taken` callbacks wait for `drain`. */
  stalled = false
  unsent = 0
  #sink: ByteSink = { nextBuffer: () => Buffer.alloc(1), received: () => {} }
  #close: () => void = () => {}
  #drain: () => void = () => {}
  #untaken: Array<() => void> = []

  unsentBytes(): number {
    return this.unsent
  }
  readInto(sink: ByteSink): void {
    this.#sink = sink
  }
  onClose(listener: () => void): void {
    this.#close = listener
  }
  onDrain(listener: () => void): void {
    this.#drain = listener
  }
  write(chunks: ReadonlyArray<Uint8Array>, taken: () => void): "more" | "full" {
    this.written.push(Buffer.concat(chunks))
    if (this.stalled) {
      this.#untaken.push(taken)
      return "full"
    }
    taken()
    return "more"
  }
  pause(): void {
    this.paused = true
  }
  resume(): void {
    this.paused = false
  }
  destroy(): void {
    if (this.destroyed) return
    this.destroyed = true
    for (const taken of this.#untaken.splice(0)) taken()
    this.#close()
  }

  /** Delivers bytes from the peer. Tests must not call this while paused, because a paused socket delivers nothing. */
  receive(chunk: Buffer): void {
    for (let at = 0; at < chunk.length && !this.destroyed;) {
      const bytes = chunk.copy(this.#sink.nextBuffer(), 0, at)
      this.#sink.received(bytes)
      at += bytes
    }
  }
  drain(): void {
    this.stalled = false
    for (const taken of this.#untaken.splice(0)) taken()
    this.#drain()
  }
  hangUp(): void {
    this.destroy()
  }
}

export const framed = (body: Buffer): Buffer => Buffer.concat([int32(body.length), body])
