/**
 * Decompresses gzip and zstd with Node's own codecs [pure].
 *
 * Node allocates the output of each call in chunks. An output of one chunk is copied to the scratch buffer and freed at
 * once, because that costs less than its garbage collection.
 */
import zlib from "node:zlib"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { copyInto } from "#core/model/memory/copy-bytes.ts"
import { freeBytes } from "#core/model/memory/free-bytes.ts"
import { RecordError, tooLarge } from "./record-error.ts"
import { type ScratchBuffer } from "./scratch-buffer.ts"
import { zstdFrameBytes } from "./zstd-frame.ts"

export type ZlibFormat = "gzip" | "zstd"

/** Returns a view of `output`, or a new buffer. If `bytesMax` is 0, the result may still have one byte. */
export const decompressZlib = (format: ZlibFormat, bytes: Buffer, output: ScratchBuffer, bytesMax: number): Buffer => {
  // For Java, zstd data without a frame is empty. Node rejects it.
  if (format === "zstd" && bytes.length === 0) return Buffer.alloc(0)
  // zlib needs a limit of at least one byte.
  const options = { maxOutputLength: Math.max(bytesMax, 1), chunkSize: chunkBytesFor(bytes) }
  let plain: Buffer
  try {
    plain = format === "gzip" ? zlib.gunzipSync(bytes, options) : zlib.zstdDecompressSync(wholeFrames(bytes), options)
  } catch (cause) {
    throw (cause as NodeJS.ErrnoException).code === "ERR_BUFFER_TOO_LARGE" ? tooLarge(bytesMax) : cause
  }
  const { length, buffer } = plain
  if (buffer.byteLength !== options.chunkSize) return plain
  output.reserve(length, 0, bytesMax)
  copyInto(output.bytes, 0, plain)
  freeBytes(Buffer.from(buffer))
  return output.bytes.subarray(0, length)
}

/** Returns its argument if it consists of whole zstd frames. Node accepts some data that does not, but Java rejects it. */
const wholeFrames = (bytes: Buffer): Buffer => {
  for (let at = 0; at < bytes.length;) {
    const frameBytes = zstdFrameBytes(bytes.subarray(at))
    if (frameBytes === undefined) {
      throw new RecordError("corrupt-compression", `the zstd data has no complete frame at byte ${at}`)
    }
    at += frameBytes
  }
  return bytes
}

/**
 * Returns the size of Node's output chunks. Most batches fit into one, and unused pages cost nothing. A chunk is larger
 * than Node's pool of small buffers, so it shares its memory with nothing. zstd omits some checks if a whole frame fits
 * into a chunk, so the size must depend only on the input.
 */
const chunkBytesFor = (bytes: Buffer): number => Math.min(Math.max(bytes.length * 16, Buffer.poolSize + KiB), 4 * MiB)
