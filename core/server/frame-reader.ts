/**
 * Splits a byte stream into request frames [pure].
 *
 * The transport fills the buffer that `nextBuffer` returns, so most of a large frame goes straight to its own
 * buffer. Between frames, all readers share one buffer, so an idle connection uses no memory. Bytes are copied
 * out of the shared buffer before the next read.
 *
 * A client that announces 100 MiB and sends ten bytes costs little. `admit` is called only once the first 16 KiB
 * (`serverLimits.requestBytesFirst`) or the whole frame have arrived. If it returns false, the reader stops until
 * `resume`. A pooled frame then gets its full size at once, because pages that are never written cost nothing. Any
 * other frame grows with the bytes that arrive, because a large allocation would start a garbage collection.
 *
 * Before authentication, a frame may be a bare SASL token of any length. Such a frame is admitted only when it is
 * complete, so that unauthenticated clients hold none of the shared request budget. The reader then stops until
 * `proceed` is called, because the outcome of that frame determines which frames may follow.
 */
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { MiB } from "#core/model/byte-units.ts"
import { copyInto } from "#core/model/memory/copy-bytes.ts"
import { assert } from "#core/model/assert.ts"
import { serverLimits } from "./limits.ts"

interface FrameReaderOptions {
  /** The maximum frame size. It may change, so the reader reads this property again for each frame. */
  readonly frameBytesMax: number
  /**
   * Returns whether the client has yet to authenticate. It is called for each frame. If it is omitted, no
   * authentication is required.
   */
  readonly isBeforeLogin?: () => boolean
  /** Returns whether the frame that was just admitted gets its buffer from `bufferPool`. */
  readonly isPooled: () => boolean
  /**
   * Requests `bytes` of memory for the next frame. `head` has at least its first FRAME_BYTES_MIN bytes, and is valid
   * only during the call. If this returns false, the reader waits for `resume`.
   */
  readonly admit: (bytes: number, head: Buffer) => boolean
  /** Receives a complete frame without its length prefix. The receiver must release it. */
  readonly onFrame: (frame: Buffer) => void
  /** Called if the length prefix is invalid. The reader then stops permanently. */
  readonly onInvalid: (announcedBytes: number) => void
}

/** The smallest frame that can be a request, with an API key, a version and a correlation id. */
export const FRAME_BYTES_MIN = 8
/** The first size of a buffer that grows. */
const GROWING_BYTES_MIN = 2 * MiB

const EMPTY = Buffer.alloc(0)
/**
 * Reads between frames go into this buffer. Small requests fit into it, and only the start of a large request is copied
 * out of it.
 */
const SHARED = Buffer.allocUnsafeSlow(64 * 1024)

export class FrameReader {
  readonly #options: FrameReaderOptions
  /** The unconsumed bytes: the start of a frame, or the bytes after a frame that was not admitted. */
  #rest: Buffer = EMPTY
  /** The length of the current frame, or -1 between frames. */
  #frameBytes = -1
  #gathered: Buffer = EMPTY
  #gatheredBytes = 0
  #frameNumber = 0
  #readsInto: "shared" | "frame" = "shared"
  #state: "reading" | "waiting" | "stopped" | "dead" = "reading"

  constructor(options: FrameReaderOptions) {
    this.#options = options
  }

  /** The memory admitted for an incomplete frame. The owner must release it when the stream ends. */
  get admittedBytes(): number {
    return this.#frameBytes >= 0 && this.#state !== "waiting" ? this.#frameBytes : 0
  }

  get isWithinFrame(): boolean {
    return this.#frameBytes >= 0 || this.#rest.length > 0
  }

  /** The number of frames so far. Together with `gatheredBytes`, it shows the progress of the current frame. */
  get frameNumber(): number {
    return this.#frameNumber
  }

  get gatheredBytes(): number {
    return this.#gatheredBytes
  }

  get isWaiting(): boolean {
    return this.#state === "waiting"
  }

  get isStopped(): boolean {
    return this.#state === "stopped"
  }

  /**
   * The number of bytes that `admit` refused, which the owner must reserve before it calls `resume`. It is -1 if the
   * reader is not waiting.
   */
  get waitingBytes(): number {
    return this.#state === "waiting" ? this.#frameBytes : -1
  }

  /** The buffer to read the next bytes into. */
  nextBuffer(): Buffer {
    if (this.#gatheredBytes === 0 || this.#state !== "reading") {
      this.#readsInto = "shared"
      return SHARED
    }
    this.#readsInto = "frame"
    this.#grow(Math.min(this.#gatheredBytes + 1, this.#frameBytes))
    return this.#gathered.subarray(this.#gatheredBytes)
  }

  /** Reports how many bytes were written to the start of the last `nextBuffer`. */
  received(bytes: number): void {
    if (this.#readsInto === "shared") return this.push(SHARED.subarray(0, bytes))
    this.#readsInto = "shared"
    this.#gatheredBytes += bytes
    assert(this.#gatheredBytes <= this.#frameBytes, "a read ends with the frame at the latest")
    if (this.#gatheredBytes === this.#frameBytes) {
      this.#end(this.#gathered)
      this.#read()
    }
  }

  /** Consumes a chunk, and copies the bytes that it must keep. */
  push(chunk: Buffer): void {
    if (this.#state === "dead") return
    if (this.#state !== "reading") {
      this.#rest = Buffer.concat([this.#rest, chunk])
      return
    }
    this.#rest = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
    this.#read()
    // Copy the unconsumed bytes, because they must outlive the chunk.
    if (this.#rest.length > 0) this.#rest = Buffer.from(this.#rest)
  }

  /** Continues after the memory that `admit` refused has been reserved. */
  resume(): void {
    if (this.#state !== "waiting") return
    this.#state = "reading"
    this.#read()
  }

  /** Continues after the response to a frame that was read before authentication. */
  proceed(): void {
    if (this.#state !== "stopped") return
    this.#state = "reading"
    this.#read()
  }

  /** Stops permanently, and releases an incomplete frame. Nothing may write to the last `nextBuffer` afterwards. */
  close(): void {
    this.#state = "dead"
    bufferPool.release(this.#gathered)
    this.#gathered = EMPTY
  }

  /**
   * Stops permanently and frees the unconsumed bytes at once. If they were left to the garbage collector, tens of
   * megabytes of them could accumulate. This method must not be called from one of the reader's callbacks.
   */
  discard(): void {
    const { buffer, length } = this.#rest
    this.#rest = EMPTY
    this.#state = "dead"
    // Free only a buffer that has its own allocation. A small buffer is a slice of Node's shared pool, which other code
    // uses too.
    const isOwn = length > 0 && length === buffer.byteLength && buffer !== SHARED.buffer
    if (isOwn && buffer instanceof ArrayBuffer) buffer.transfer(0)
  }

  #read(): void {
    while (this.#state === "reading") {
      if (this.#frameBytes < 0) {
        if (!this.#begin()) return
      } else if (!this.#continue()) return
    }
  }

  /** Reads a length prefix. Returns false if there is nothing more to do for now. */
  #begin(): boolean {
    if (this.#rest.length < 4) return false
    const bytes = this.#rest.readInt32BE(0)
    const isBeforeLogin = this.#options.isBeforeLogin?.() === true
    if (bytes < (isBeforeLogin ? 1 : FRAME_BYTES_MIN) || bytes > this.#options.frameBytesMax) {
      this.#state = "dead"
      this.#rest = EMPTY
      this.#options.onInvalid(bytes)
      return false
    }
    if (this.#rest.length - 4 < (isBeforeLogin ? bytes : Math.min(bytes, serverLimits.requestBytesFirst))) return false
    this.#rest = this.#rest.length === 4 ? EMPTY : this.#rest.subarray(4)
    this.#frameBytes = bytes
    this.#frameNumber++
    // The state changes first, because the owner may call `resume` from within `admit`.
    this.#state = "waiting"
    if (this.#options.admit(bytes, this.#rest)) this.#state = "reading"
    return this.#state === "reading"
  }

  #continue(): boolean {
    if (this.#rest.length === 0) return false
    const taken = Math.min(this.#rest.length, this.#frameBytes - this.#gatheredBytes)
    this.#grow(this.#gatheredBytes + taken)
    this.#gatheredBytes = copyInto(this.#gathered, this.#gatheredBytes, this.#rest.subarray(0, taken))
    this.#rest = this.#rest.length === taken ? EMPTY : this.#rest.subarray(taken)
    if (this.#gatheredBytes < this.#frameBytes) return false
    this.#end(this.#gathered)
    return true
  }

  #grow(bytes: number): void {
    if (this.#gathered.length >= bytes) return
    if (this.#options.isPooled()) {
      this.#gathered = bufferPool.allocate(this.#frameBytes)
      return
    }
    const wanted = Math.max(GROWING_BYTES_MIN, 2 * this.#gathered.length, bytes)
    const larger = Buffer.allocUnsafe(Math.min(this.#frameBytes, wanted))
    this.#gathered.copy(larger, 0, 0, this.#gatheredBytes)
    this.#gathered = larger
  }

  #end(frame: Buffer): void {
    assert(frame.length === this.#frameBytes, "a frame has its announced length")
    this.#frameBytes = -1
    this.#gathered = EMPTY
    this.#gatheredBytes = 0
    if (this.#options.isBeforeLogin?.() === true) this.#state = "stopped"
    this.#options.onFrame(frame)
  }
}

/**
 * Recognises clients that speak TLS or HTTP on a Kafka port. The agent reads their first four bytes as an
 * invalid frame length. An error that showed only that number would not help anyone find the wrong setting.
 *
 * Returns a hint to append to the reason for closing the connection, or an empty string.
 */
export const foreignProtocol = (announcedBytes: number): string => {
  if (announcedBytes >>> 16 === TLS_HANDSHAKE) {
    return "; the client seems to use TLS, but this listener does not: set security.protocol=PLAINTEXT or SASL_PLAINTEXT in the client, or use the port of a TLS listener"
  }
  if (HTTP_METHODS.has(announcedBytes)) {
    return "; the client seems to use HTTP: /live, /ready and /metrics are on a separate port (--http-port)"
  }
  return ""
}

/** The handshake record type, followed by the major version that all TLS versions use. */
const TLS_HANDSHAKE = 0x1603

const HTTP_METHODS: ReadonlySet<number> = new Set(
  ["GET ", "HEAD", "POST", "PUT ", "OPTI"].map((method) => Buffer.from(method, "latin1").readInt32BE(0))
)
