/**
 * Decompresses gzip and zstd with Node's own codecs [pure].
 *
 * Node's synchronous functions create a stream, a native context and output chunks for each call, which costs as much
 * as the decompression. `ZlibDecoder` keeps one stream, and makes its native handle write into the scratch buffer. The
 * handle is private in Node. If a future version changes it, `decompressOnce` is used instead, and
 * test/unit/records/zlib-decoder.test.ts fails.
 */
import zlib from "node:zlib"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { RecordError, tooLarge } from "./record-error.ts"
import { type ScratchBuffer } from "./scratch-buffer.ts"
import { zstdFrameBytes } from "./zstd-frame.ts"

export type ZlibFormat = "gzip" | "zstd"

interface Handle {
  reset(): void
  writeSync(
    flush: number,
    input: Buffer,
    at: number,
    bytes: number,
    output: Buffer,
    outputAt: number,
    room: number
  ): void
}

type Stream = (zlib.Gunzip | zlib.ZstdDecompress) & {
  readonly _handle?: Partial<Handle> | null
  /** After a write, the unused bytes of the output and the unread bytes of the input. */
  readonly _writeState?: unknown
}

const FORMATS = {
  gzip: { open: () => zlib.createGunzip(), finish: zlib.constants.Z_FINISH },
  zstd: { open: () => zlib.createZstdDecompress(), finish: zlib.constants.ZSTD_e_end }
} as const

export class ZlibDecoder {
  readonly #format: ZlibFormat
  #stream: Stream | undefined

  constructor(format: ZlibFormat) {
    this.#format = format
  }

  /** Returns a view of `output`, or a new buffer. If `bytesMax` is 0, the result may still have one byte. */
  decompress(bytes: Buffer, output: ScratchBuffer, bytesMax: number): Buffer {
    // The stream reports an error twice: at once in `errored`, and later as an event.
    const stream = (this.#stream ??= FORMATS[this.#format].open().on("error", () => {}))
    if (!hasHandle(stream)) return decompressOnce(this.#format, bytes, bytesMax)
    try {
      if (this.#format === "gzip") stream._handle.reset()
      // A zstd context is not reset between batches, because Node would allocate it and its window again. It therefore
      // gets only whole frames, so that one client's input cannot leave it in the middle of a frame.
      let size = 0
      const bounds = { room: chunkBytesFor(bytes), bytesMax }
      for (const part of this.#format === "gzip" ? [bytes] : framesOf(bytes))
        size = this.#write(stream, part, output, size, bounds)
      return output.bytes.subarray(0, size)
    } catch (error) {
      this.#stream = undefined
      stream.destroy()
      throw error
    }
  }

  /** Appends to the `size` bytes of the output, and returns its new size. */
  #write(
    stream: StreamWithHandle,
    bytes: Buffer,
    output: ScratchBuffer,
    size: number,
    { room, bytesMax }: Record<"room" | "bytesMax", number>
  ): number {
    const state = stream._writeState
    let unread = bytes.length
    do {
      output.reserve(size + room, size, bytesMax + room)
      stream._handle.writeSync(
        FORMATS[this.#format].finish,
        bytes,
        bytes.length - unread,
        unread,
        output.bytes,
        size,
        room
      )
      if (stream.errored !== null) throw stream.errored
      size += room - state[0]!
      unread = state[1]!
      if (size > bytesMax) throw tooLarge(bytesMax)
    } while (state[0] === 0)
    return size
  }
}

type StreamWithHandle = Stream & { readonly _handle: Handle; readonly _writeState: Uint32Array }

const hasHandle = (stream: Stream): stream is StreamWithHandle =>
  typeof stream._handle?.writeSync === "function" &&
  typeof stream._handle.reset === "function" &&
  stream._writeState instanceof Uint32Array

/** Decompresses with Node's public functions. If `bytesMax` is 0, the result may still have one byte. */
export const decompressOnce = (format: ZlibFormat, bytes: Buffer, bytesMax: number): Buffer => {
  try {
    return format === "gzip" ? zlib.gunzipSync(bytes, optionsFor(bytes, bytesMax)) : decompressFrames(bytes, bytesMax)
  } catch (cause) {
    throw (cause as NodeJS.ErrnoException).code === "ERR_BUFFER_TOO_LARGE" ? tooLarge(bytesMax) : cause
  }
}

/**
 * Reads all zstd frames, as Java does. Node gets one whole frame at a time, because some of its versions silently accept
 * an incomplete frame, or stop after the first frame.
 */
const decompressFrames = (bytes: Buffer, bytesMax: number): Buffer => {
  const parts: Array<Buffer> = []
  let total = 0
  for (const frame of framesOf(bytes)) {
    const part = zlib.zstdDecompressSync(frame, optionsFor(bytes, bytesMax - total))
    parts.push(part)
    total += part.length
    if (total > bytesMax) throw tooLarge(bytesMax)
  }
  return parts.length === 1 ? parts[0]! : Buffer.concat(parts, total)
}

const framesOf = (bytes: Buffer): ReadonlyArray<Buffer> => {
  const frames: Array<Buffer> = []
  for (let at = 0; at < bytes.length;) {
    const frameBytes = zstdFrameBytes(bytes.subarray(at))
    if (frameBytes === undefined) {
      throw new RecordError("corrupt-compression", `the zstd data has no complete frame at byte ${at}`)
    }
    frames.push(bytes.subarray(at, (at += frameBytes)))
  }
  return frames
}

/** zlib needs a limit of at least one byte. */
const optionsFor = (bytes: Buffer, bytesMax: number): { maxOutputLength: number; chunkSize: number } => ({
  maxOutputLength: Math.max(bytesMax, 1),
  chunkSize: chunkBytesFor(bytes)
})

/**
 * Returns the room that each step of the decompression gets. zstd omits some checks if a whole frame fits into that
 * room, so the room must not depend on the size that earlier batches have given the scratch buffer.
 */
const chunkBytesFor = (bytes: Buffer): number => Math.min(Math.max(bytes.length * 4, 16 * KiB), MiB)
