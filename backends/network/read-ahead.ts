/**
 * Collects the bytes of one connection on a worker thread, and reports them to the main thread about once for each
 * frame (connection-messages.ts). Bytes go into the target that the main thread has lent. Without a target, they are
 * copied.
 *
 * Invariants:
 * - The socket is paused while the copies of the connection or of the whole thread are at their limit. It still
 *   delivers the rest of the current chunk, which is at most 64 KiB.
 * - A copy counts until the main thread replies, and a paused connection gets no reply. Only the first
 *   `unconfirmedBytesMax` after each reply are exempt, so that small requests need no reply.
 * - A connection that holds no copy can always read, so the clients that have used up the thread's limit block nobody.
 * - Unless the thread is waiting for a reply, it reports each byte within `progressMs`.
 */
import { copyInto } from "#core/model/memory/copy-bytes.ts"
import type { AcceptedTransport, ByteSink } from "#core/ports/network.ts"
import type { Received } from "./connection-messages.ts"
import { readAheadLimits } from "./limits.ts"

/** All connections of the thread read into this buffer while they have no target. */
const SCRATCH = Buffer.allocUnsafeSlow(64 * 1024)
const EMPTY = Buffer.alloc(0)

export interface ReadAheadOptions {
  readonly socket: Pick<AcceptedTransport, "pause" | "resume">
  /** The memory for the copies of all connections of the thread. */
  readonly total: { bytes: number }
  readonly report: (received: Received) => void
}

export class ReadAhead implements ByteSink {
  readonly #options: ReadAheadOptions
  readonly #frames = new FrameBoundaries()
  /** The part of the target that is still empty. */
  #target: Buffer = EMPTY
  #filledBytes = 0
  #copy = EMPTY
  #copiedBytes = 0
  /** The bytes that were reported since the last reply. */
  #unconfirmedBytes = 0
  /** The copied bytes in the report that is waiting for its reply, or undefined if there is no such report. */
  #waitingBytes: number | undefined
  /** Whether the main thread can act on the unreported bytes, because they complete a frame or the target. */
  #isComplete = false
  #isPaused = false
  #soon: NodeJS.Immediate | undefined
  #later: NodeJS.Timeout | undefined

  constructor(options: ReadAheadOptions) {
    this.#options = options
  }

  nextBuffer(): Buffer {
    return this.#target.length > 0 ? this.#target : SCRATCH
  }

  received(bytes: number): void {
    const chunk = this.nextBuffer().subarray(0, bytes)
    if (this.#frames.advance(chunk)) this.#isComplete = true
    if (this.#target.length === 0) this.#store(chunk)
    else this.#markFilled(bytes)
    this.#update()
  }

  /** Handles the main thread's reply. */
  read(target: Buffer | undefined): void {
    this.#options.total.bytes -= this.#waitingBytes ?? 0
    this.#waitingBytes = undefined
    this.#unconfirmedBytes = 0
    if (target !== undefined) {
      this.#target = target
      this.#store(this.#takeCopy() ?? EMPTY)
    }
    this.#update()
  }

  /** Reports the last bytes. It must be called when the socket has closed. */
  close(): void {
    this.#options.total.bytes -= this.#waitingBytes ?? 0
    if (this.#filledBytes + this.#copiedBytes > 0) this.#report({ isWaiting: false })
  }

  /** Copies the chunk into the target, and keeps a copy of the bytes that do not fit. */
  #store(chunk: Buffer): void {
    const fitting = copyInto(this.#target, 0, chunk.subarray(0, this.#target.length))
    if (fitting > 0) this.#markFilled(fitting)
    const rest = chunk.subarray(fitting)
    if (this.#copiedBytes + rest.length > this.#copy.length) this.#grow(this.#copiedBytes + rest.length)
    this.#copiedBytes += rest.copy(this.#copy, this.#copiedBytes)
  }

  /** Also makes room for the rest of a small frame, unless the thread is short of memory. */
  #grow(neededBytes: number): void {
    const { total } = this.#options
    const { missingBytes } = this.#frames
    const hasRoom = total.bytes < readAheadLimits.threadBytesMax
    const expectedBytes = hasRoom && missingBytes <= readAheadLimits.copiedFrameBytesMax ? missingBytes : 0
    const larger = Buffer.allocUnsafeSlow(Math.max(neededBytes + expectedBytes, 2 * this.#copy.length))
    this.#copy.copy(larger, 0, 0, this.#copiedBytes)
    total.bytes += larger.length - this.#copy.length
    this.#copy = larger
  }

  #markFilled(bytes: number): void {
    this.#filledBytes += bytes
    this.#target = bytes < this.#target.length ? this.#target.subarray(bytes) : EMPTY
    if (this.#target === EMPTY) this.#isComplete = true
  }

  #takeCopy(): Buffer<ArrayBuffer> | undefined {
    if (this.#copiedBytes === 0) return undefined
    const copy = this.#copy.subarray(0, this.#copiedBytes)
    this.#options.total.bytes -= this.#copy.length
    this.#copy = EMPTY
    this.#copiedBytes = 0
    return copy
  }

  #isFull(): boolean {
    const { connectionBytesMax, threadBytesMax, copiedFrameBytesMax, headBytes } = readAheadLimits
    const heldBytes = this.#copiedBytes + (this.#waitingBytes ?? 0)
    if (this.#options.total.bytes >= threadBytesMax) return heldBytes > 0
    return heldBytes >= (this.#frames.missingBytes > copiedFrameBytesMax ? headBytes : connectionBytesMax)
  }

  /** Pauses or resumes the socket, and schedules the next report. */
  #update(): void {
    const isFull = this.#isFull()
    if (isFull && !this.#isPaused) this.#options.socket.pause()
    if (!isFull && this.#isPaused) this.#options.socket.resume()
    this.#isPaused = isFull
    if (this.#waitingBytes !== undefined || this.#filledBytes + this.#copiedBytes === 0) return
    // An immediate runs after all reads of this iteration, so one report covers them.
    if (this.#isComplete || isFull) this.#soon ??= setImmediate(this.#flush)
    else this.#later ??= setTimeout(this.#flush, readAheadLimits.progressMs)
  }

  readonly #flush = (): void => {
    this.#unconfirmedBytes += this.#filledBytes + this.#copiedBytes
    const isWaiting = this.#target === EMPTY && this.#unconfirmedBytes >= readAheadLimits.unconfirmedBytesMax
    if (isWaiting) {
      this.#waitingBytes = this.#copiedBytes
      this.#options.total.bytes += this.#copiedBytes
    }
    this.#report({ isWaiting })
    this.#update()
  }

  #report({ isWaiting }: Pick<Received, "isWaiting">): void {
    clearImmediate(this.#soon)
    clearTimeout(this.#later)
    this.#soon = this.#later = undefined
    this.#options.report({ kind: "received", filledBytes: this.#filledBytes, copied: this.#takeCopy(), isWaiting })
    this.#filledBytes = 0
    this.#isComplete = false
  }
}

const PREFIX_BYTES = 4

/**
 * Finds the ends of frames in a byte stream, where each frame starts with its length in four bytes. It only
 * decides when to wake the main thread, which validates the lengths (core/server/frame-reader.ts).
 */
class FrameBoundaries {
  #prefix = 0
  #prefixBytes = 0
  #missingBytes = 0

  /** The number of bytes that the current frame still needs. It is 0 until the frame's length is known. */
  get missingBytes(): number {
    return this.#missingBytes
  }

  /** Skips the next bytes of the stream, and returns whether a frame ends in them. */
  advance(bytes: Uint8Array): boolean {
    let hasEnd = false
    for (let at = 0; at < bytes.length;) {
      if (this.#missingBytes > 0) {
        const skipped = Math.min(this.#missingBytes, bytes.length - at)
        this.#missingBytes -= skipped
        at += skipped
      } else {
        this.#prefix = (this.#prefix << 8) | bytes[at++]!
        if (++this.#prefixBytes < PREFIX_BYTES) continue
        this.#missingBytes = this.#prefix >>> 0
        this.#prefixBytes = 0
      }
      hasEnd ||= this.#missingBytes === 0
    }
    return hasEnd
  }
}
