/**
 * Synchronous compression and decompression of whole buffers with Kafka's codecs [pure].
 *
 * Decompression never returns more than the caller's limit, and never allocates more than twice that limit plus 4 MiB,
 * whatever the input claims. Invalid input throws RecordError.
 *
 * These functions block the event loop. Decompression takes 0.4 to 1 ms per MiB of output, and gzip compression up to
 * 30 ms. A few KiB can expand to many MiB, so the main thread reads other programs' batches `withinAllowance`.
 */
import zlib from "node:zlib"
import { assertCount } from "#core/model/assert.ts"
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import { CODEC_GZIP, CODEC_LZ4, CODEC_NONE, CODEC_SNAPPY, CODEC_ZSTD } from "./codec-id.ts"
import { recordLimits } from "./limits.ts"
import { decompressLz4Frame, type Lz4Header } from "./lz4-frame.ts"
import { loadNativeModule } from "./native-module.ts"
import { RecordError, tooLarge } from "./record-error.ts"
import { ScratchBuffer } from "./scratch-buffer.ts"
import { compressSnappy, decompressSnappy, type SnappyBlocks } from "./snappy-frame.ts"
import { decompressZlib } from "./zlib-decoder.ts"

interface Lz4Frames {
  readonly compressFrameSync: (bytes: Buffer) => Buffer
}

/**
 * Returns the input itself for `none`. `level` applies to gzip and zstd. Throws RecordError only for an unsupported
 * codec.
 */
export const compress = (codec: number, bytes: Buffer, level?: number): Buffer => {
  switch (codec) {
    case CODEC_NONE:
      return bytes
    case CODEC_GZIP:
      return zlib.gzipSync(bytes, level === undefined ? {} : { level })
    case CODEC_SNAPPY:
      return compressSnappy(loadEncoder<SnappyBlocks>("snappy", "snappy"), bytes)
    case CODEC_LZ4:
      return loadEncoder<Lz4Frames>("lz4-napi", "lz4").compressFrameSync(bytes)
    case CODEC_ZSTD:
      return zlib.zstdCompressSync(
        bytes,
        level === undefined ? {} : { params: { [zlib.constants.ZSTD_c_compressionLevel]: level } }
      )
    default:
      throw unknownCodec(codec)
  }
}

export const TOO_EXPENSIVE = Symbol("too expensive")

/** The bytes that this thread may still decompress. It is negative once a decompression has exceeded it. */
let allowance = Infinity

/** Returns the result of `compute`, unless it needs to decompress more than `bytes` in total. */
export const withinAllowance = <A>(bytes: number, compute: () => A): A | typeof TOO_EXPENSIVE => {
  allowance = Math.floor(bytes)
  try {
    const result = compute()
    return allowance < 0 ? TOO_EXPENSIVE : result
  } catch (error) {
    if (allowance < 0) return TOO_EXPENSIVE
    throw error
  } finally {
    allowance = Infinity
  }
}

export const allowanceLeft = (): number => allowance

/** Returns an allowance that keeps the work in proportion to the size of a batch. */
export const allowanceOf = (batchBytes: number): number =>
  Math.max(batchBytes * recordLimits.expansionMax, recordLimits.expansionBytesMin)

/** Returns a new buffer, or the input itself for `none`. Throws RecordError if the result would exceed `bytesMax`. */
export const decompress = (codec: number, bytes: Buffer, bytesMax: number, lz4Header?: Lz4Header): Buffer => {
  const plain = decompressToScratch(codec, bytes, bytesMax, lz4Header)
  return codec === CODEC_NONE ? plain : copyChunks([plain], (size) => Buffer.allocUnsafe(size))
}

/** Works like `decompress`, but avoids garbage. The next decompression on this thread overwrites the result. */
export const decompressToScratch = (
  codec: number,
  bytes: Buffer,
  bytesMax: number,
  lz4Header: Lz4Header = "checked"
): Buffer => {
  assertCount(bytesMax, "bytesMax")
  const scratch = keptScratch?.deref() ?? keepNewScratch()
  const allowed = Math.max(0, Math.min(bytesMax, allowance))
  try {
    const plain = decompressWith(scratch, codec, bytes, allowed, lz4Header)
    if (plain.length > allowed) throw tooLarge(allowed)
    allowance -= plain.length
    return plain
  } catch (cause) {
    // Even corrupt data may have produced that many bytes, and the error may depend on the limit.
    if (allowed < bytesMax) allowance = -1
    if (cause instanceof RecordError) throw cause
    throw new RecordError("corrupt-compression", `cannot decompress: ${(cause as Error).message}`)
  } finally {
    // The fields are replaced, because a weak reference keeps its target alive until the current task ends.
    if (scratch.capacity > recordLimits.scratchBytesMax) Object.assign(scratch, new ScratchBuffer())
  }
}

/** The reference is weak, so that the garbage collector frees the memory of a thread that has stopped using it. */
let keptScratch: WeakRef<ScratchBuffer> | undefined

const keepNewScratch = (): ScratchBuffer => {
  const scratch = new ScratchBuffer()
  keptScratch = new WeakRef(scratch)
  return scratch
}

const decompressWith = (
  scratch: ScratchBuffer,
  codec: number,
  bytes: Buffer,
  bytesMax: number,
  lz4Header: Lz4Header
): Buffer => {
  switch (codec) {
    case CODEC_NONE:
      return bytes
    case CODEC_GZIP:
      return decompressZlib("gzip", bytes, scratch, bytesMax)
    case CODEC_SNAPPY:
      return decompressSnappy(bytes, scratch, bytesMax)
    case CODEC_LZ4:
      return decompressLz4Frame(bytes, scratch, bytesMax, lz4Header)
    case CODEC_ZSTD:
      return decompressZlib("zstd", bytes, scratch, bytesMax)
    default:
      throw unknownCodec(codec)
  }
}

/** Encoders are loaded on first use, because most agents and threads never compress. */
const loadEncoder = <Module>(name: string, codec: string): Module => {
  const module = loadNativeModule<Module>(name)
  if (module === undefined) throw new RecordError("unsupported-codec", `${codec} is not available on this machine`)
  return module
}

const unknownCodec = (codec: number): RecordError => new RecordError("unsupported-codec", `unknown codec ${codec}`)
