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

/*
 * The format of a zstd frame (RFC 8878):
 *
 *     magic 0xFD2FB528 LE · descriptor · [window 1] · [dictionary id] · [content size] · blocks · [checksum 4]
 *     descriptor: bits 0-1 size of the dictionary id, 2 checksum, 5 no window, 6-7 size of the content size
 *     block: header u24 LE (bit 0: last, bits 1-2: type, the rest: size) · bytes
 *     skippable frame: magic 0x184D2A50 to 0x184D2A5F LE · size u32 LE · bytes
 */
const MAGIC = 0xfd2fb528
const SKIPPABLE_MAGIC = 0x184d2a50
const SKIPPABLE_HEADER_BYTES = 8
const AT_DESCRIPTOR = 4
const FLAG_CHECKSUM = 0x04
const FLAG_NO_WINDOW = 0x20
const DICTIONARY_ID_BYTES = [0, 1, 2, 4] as const
const CONTENT_SIZE_BYTES = [0, 2, 4, 8] as const
const BLOCK_HEADER_BYTES = 3
/** A block of this type has one byte, and its size is the number of repetitions. */
const BLOCK_REPEATED = 1

/** Returns the size of the first frame, or undefined if the bytes do not start with a whole frame. */
export const zstdFrameBytes = (bytes: Buffer): number | undefined => {
  const end = endOfDataFrame(bytes) ?? endOfSkippableFrame(bytes)
  return end !== undefined && end <= bytes.length ? end : undefined
}

const endOfSkippableFrame = (bytes: Buffer): number | undefined =>
  bytes.length >= SKIPPABLE_HEADER_BYTES && (bytes.readUInt32LE(0) & ~0xf) === SKIPPABLE_MAGIC
    ? SKIPPABLE_HEADER_BYTES + bytes.readUInt32LE(4)
    : undefined

const endOfDataFrame = (bytes: Buffer): number | undefined => {
  if (bytes.length <= AT_DESCRIPTOR || bytes.readUInt32LE(0) !== MAGIC) return undefined
  const descriptor = bytes[AT_DESCRIPTOR]!
  const contentSizeBytes = CONTENT_SIZE_BYTES[descriptor >> 6]!
  // A frame without a window always has a content size.
  const sizesBytes = (descriptor & FLAG_NO_WINDOW) === 0 ? 1 + contentSizeBytes : Math.max(contentSizeBytes, 1)
  const checksumBytes = (descriptor & FLAG_CHECKSUM) === 0 ? 0 : 4
  let at = AT_DESCRIPTOR + 1 + DICTIONARY_ID_BYTES[descriptor & 3]! + sizesBytes
  while (at + BLOCK_HEADER_BYTES <= bytes.length) {
    const header = bytes.readUIntLE(at, BLOCK_HEADER_BYTES)
    at += BLOCK_HEADER_BYTES + (((header >> 1) & 3) === BLOCK_REPEATED ? 1 : header >> 3)
    if ((header & 1) === 1) return at + checksumBytes
  }
  return undefined
}
