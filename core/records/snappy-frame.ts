/**
 * Snappy as Kafka's clients write it [pure]. Java clients wrap 32 KiB blocks in the framing of xerial's snappy-java,
 * and other clients write one raw block. This file reads both forms, and writes the Java form because all clients can
 * read it.
 *
 *     xerial: 0x82 "SNAPPY" 0x00 · version i32 · lowest readable version i32 · blocks: length i32 BE · raw block
 *     raw block: uncompressed length (varint, little-endian groups of seven bits) · elements
 *     element: a tag byte, whose two low bits are the kind, and whose six high bits are n
 *       0: n + 1 literals follow. If n is 60 to 63, the next 1 to 4 bytes (LE) replace n
 *       1: a match of (n & 7) + 4 bytes, at the distance (n >> 3) * 256 + the next byte
 *       2, 3: a match of n + 1 bytes, at the distance in the next 2 or 4 bytes (LE)
 *
 * The native module only compresses. Its decoder allocates a buffer for each block, and in an agent the page faults and
 * garbage collections for those buffers cost more than the native code saves.
 */
import { RecordError } from "./record-error.ts"
import { copyLiterals, copyMatch, type ScratchBuffer, wordsOf } from "./scratch-buffer.ts"

const XERIAL_MAGIC = Buffer.from([0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0x00])
const XERIAL_HEADER_BYTES = 16
const XERIAL_VERSION = 1
const XERIAL_BLOCK_BYTES = 32 * 1024
/**
 * The highest possible compression ratio. The densest Snappy element is a copy that expands 3 bytes to 64. A block that
 * declares a higher ratio is rejected before anything is allocated.
 */
const EXPANSION_MAX = 22
const UNCOMPRESSED_BYTES_MAX = 2 ** 32 - 1
/** The kinds of elements. The fourth kind is a match with a distance of four bytes. */
const LITERALS = 0
const NEAR_MATCH = 1
export const MATCH = 2
export const SHORT_LITERALS_MAX = 60

export interface SnappyBlocks {
  readonly compressSync: (bytes: Buffer, options: typeof OPTIONS) => Buffer
}

/**
 * The output is copied into V8's memory, because buffers in the module's own memory are six times slower (143 against
 * 905 MB/s).
 */
const OPTIONS = { copyOutputData: true }

export const compressSnappy = (native: SnappyBlocks, bytes: Buffer): Buffer => {
  const header = Buffer.alloc(XERIAL_HEADER_BYTES)
  XERIAL_MAGIC.copy(header)
  header.writeInt32BE(XERIAL_VERSION, 8)
  header.writeInt32BE(XERIAL_VERSION, 12)
  const parts: Array<Buffer> = [header]
  for (let at = 0; at < bytes.length; at += XERIAL_BLOCK_BYTES) {
    const block = native.compressSync(bytes.subarray(at, at + XERIAL_BLOCK_BYTES), OPTIONS)
    const length = Buffer.alloc(4)
    length.writeInt32BE(block.length)
    parts.push(length, block)
  }
  return Buffer.concat(parts)
}

/**
 * Returns a view of `output`. Throws RecordError if the input is neither xerial nor
 * raw Snappy, or if it decompresses to more than `bytesMax`.
 */
export const decompressSnappy = (bytes: Buffer, output: ScratchBuffer, bytesMax: number): Buffer => {
  const size = isXerial(bytes, 0)
    ? decompressXerial(bytes, output, bytesMax)
    : decompressBlock(bytes, output, 0, bytesMax)
  return output.bytes.subarray(0, size)
}

const decompressXerial = (bytes: Buffer, output: ScratchBuffer, bytesMax: number): number => {
  let total = 0
  let at = XERIAL_HEADER_BYTES
  while (at < bytes.length) {
    // Streams that were appended to each other repeat the header between blocks.
    if (isXerial(bytes, at)) {
      at += XERIAL_HEADER_BYTES
      continue
    }
    if (bytes.length - at < 4) throw corrupt("ends within a block length")
    const length = bytes.readInt32BE(at)
    const start = at + 4
    if (length < 0 || length > bytes.length - start) throw corrupt(`states a block of ${length} bytes at ${at}`)
    total = decompressBlock(bytes.subarray(start, start + length), output, total, bytesMax)
    at = start + length
  }
  return total
}

const isXerial = (bytes: Buffer, at: number): boolean =>
  bytes.length - at >= XERIAL_HEADER_BYTES && XERIAL_MAGIC.every((byte, index) => bytes[at + index] === byte)

/** Appends a raw block to the output, and returns the new size of the output. */
const decompressBlock = (block: Buffer, output: ScratchBuffer, outputAt: number, bytesMax: number): number => {
  const claimed = claimedBytes(block)
  if (claimed > block.length * EXPANSION_MAX) throw corrupt(`claims ${claimed} bytes in ${block.length}`)
  const bytesLeft = bytesMax - outputAt
  if (claimed > bytesLeft) throw new RecordError("too-large", `snappy block holds ${claimed} bytes, limit ${bytesLeft}`)
  const outputEnd = outputAt + claimed
  output.reserve(outputEnd, outputAt, bytesMax)
  const elements = block.subarray(block.findIndex((byte) => byte < 0x80) + 1)
  decodeElements(elements, output.words, outputAt, outputEnd)
  return outputEnd
}

/** Fills output[outputAt, outputEnd). Throws unless the elements produce exactly that many bytes. */
const decodeElements = (elements: Buffer, output: DataView, outputAt: number, outputEnd: number): void => {
  const input = wordsOf(elements)
  const end = elements.length
  let at = 0
  let out = outputAt
  while (at < end) {
    const tag = input.getUint8(at++)
    const kind = tag & 3
    let length = (tag >> 2) + 1
    if (kind === LITERALS) {
      if (length > SHORT_LITERALS_MAX) {
        const lengthBytes = length - SHORT_LITERALS_MAX
        if (lengthBytes > end - at) throw corrupt("ends within an element")
        length = elements.readUIntLE(at, lengthBytes) + 1
        at += lengthBytes
      }
      if (length > end - at) throw corrupt("ends within an element")
      if (length > outputEnd - out) throw corrupt("has more bytes than it claims")
      copyLiterals(input, end, at, output, out, length)
      at += length
    } else {
      const distanceBytes = 1 << (kind - 1)
      if (distanceBytes > end - at) throw corrupt("ends within an element")
      let distance: number
      if (kind === NEAR_MATCH) {
        length = ((tag >> 2) & 7) + 4
        distance = ((tag >> 5) << 8) | input.getUint8(at)
      } else {
        distance = kind === MATCH ? input.getUint16(at, true) : input.getInt32(at, true)
      }
      if (distance <= 0 || distance > out - outputAt) throw corrupt("copies bytes from before its block")
      if (length > outputEnd - out) throw corrupt("has more bytes than it claims")
      copyMatch(output, out, distance, length)
      at += distanceBytes
    }
    out += length
  }
  if (out < outputEnd) throw corrupt("has fewer bytes than it claims")
}

const claimedBytes = (block: Buffer): number => {
  let claimed = 0
  for (let at = 0; at < 5 && at < block.length; at++) {
    const byte = block[at]!
    claimed += (byte & 0x7f) * 2 ** (7 * at)
    if (byte < 0x80) {
      if (claimed > UNCOMPRESSED_BYTES_MAX) break
      return claimed
    }
  }
  throw corrupt("has no valid length")
}

const corrupt = (what: string): RecordError => new RecordError("corrupt-compression", `snappy data ${what}`)
