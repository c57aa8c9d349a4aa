/**
 * Decompresses LZ4 frames in JavaScript [pure]. The native decoder allocates whatever size a frame claims, and cannot
 * write into the scratch buffer, which makes it several times slower.
 *
 * A frame need not state its size. One pass checks the frame and counts its bytes, and copies them as long as the
 * scratch buffer has room. Only a frame that did not fit is decompressed again, after the buffer has grown.
 *
 * Frames that Kafka's Java classes reject (dependent blocks, reserved bits, other magics) are rejected here too, because
 * a batch that a Java consumer cannot read must not be stored. As in Java, the content checksum and any bytes after the
 * end mark are ignored, since the batch has its own CRC.
 *
 *     magic 0x184D2204 LE · FLG · BD · [content size 8] · header checksum 1 · blocks · end mark 0 · [content checksum 4]
 *     block: size u32 LE (bit 31: stored uncompressed) · bytes · [block checksum 4]
 *     bytes of a compressed block: sequences of
 *       token (literals << 4 | match - 4) · [more literals] · literals · distance u16 LE · [more match]
 *
 * A length of 15 in either half of the token continues in bytes of 255, followed by one smaller byte. The last sequence
 * has only literals.
 */
import { copyInto } from "#core/model/memory/copy-bytes.ts"
import { RecordError } from "./record-error.ts"
import { copyLiterals, copyMatch, type ScratchBuffer, wordsOf } from "./scratch-buffer.ts"
import { xxhash32 } from "./xxhash32.ts"

const MAGIC = 0x184d2204
const AT_FLAGS = 4
const AT_DESCRIPTOR = 5
const HEADER_BYTES_MIN = 7
const FLAG_RESERVED = 0x03
const FLAG_CONTENT_CHECKSUM = 0x04
const FLAG_CONTENT_SIZE = 0x08
const FLAG_BLOCK_CHECKSUM = 0x10
const FLAG_BLOCKS_INDEPENDENT = 0x20
const DESCRIPTOR_RESERVED = 0x8f
const STORED_BIT = 0x80000000
const MATCH_BYTES_MIN = 4

/** Whether the header checksum is verified. In messages of format 0, that checksum is always wrong. */
export type Lz4Header = "checked" | "unchecked"

/**
 * Decompresses the frame and returns a view of `output`. Throws RecordError if the frame is invalid or
 * decompresses to more than `bytesMax`.
 */
export const decompressLz4Frame = (
  frame: Buffer,
  output: ScratchBuffer,
  bytesMax: number,
  header: Lz4Header
): Buffer => {
  const blocksAt = checkHeader(frame, header)
  const size = decompressBlocks(frame, blocksAt, output)
  if (size > bytesMax) throw new RecordError("too-large", `lz4 frame holds ${size} bytes, limit ${bytesMax}`)
  if (size > output.capacity) {
    output.reserve(size, 0, bytesMax)
    decompressBlocks(frame, blocksAt, output)
  }
  return output.bytes.subarray(0, size)
}

/** Returns the offset of the first block. */
const checkHeader = (frame: Buffer, header: Lz4Header): number => {
  if (frame.length < HEADER_BYTES_MIN) throw corrupt("ends within its header")
  if (frame.readUInt32LE(0) !== MAGIC) throw corrupt("has another magic")
  const flags = frame[AT_FLAGS]!
  const descriptor = frame[AT_DESCRIPTOR]!
  if ((flags & FLAG_RESERVED) !== 0 || (descriptor & DESCRIPTOR_RESERVED) !== 0) throw corrupt("has reserved bits set")
  if (flags >> 6 !== 1) throw corrupt(`has version ${flags >> 6}`)
  if ((flags & FLAG_BLOCKS_INDEPENDENT) === 0) throw corrupt("has dependent blocks, which Kafka does not support")
  if (descriptor >> 4 < 4) throw corrupt(`has block size id ${descriptor >> 4}`)
  const blocksAt = (flags & FLAG_CONTENT_SIZE) === 0 ? HEADER_BYTES_MIN : HEADER_BYTES_MIN + 8
  if (frame.length < blocksAt) throw corrupt("ends within its header")
  if (header === "unchecked") return blocksAt
  const checksum = (xxhash32(frame, AT_FLAGS, blocksAt - 1) >>> 8) & 0xff
  if (frame[blocksAt - 1] !== checksum) throw corrupt("has a wrong header checksum")
  return blocksAt
}

/** Checks all blocks and returns their uncompressed size. The output is complete only if it has room for that size. */
const decompressBlocks = (frame: Buffer, blocksAt: number, output: ScratchBuffer): number => {
  const flags = frame[AT_FLAGS]!
  const blockBytesMax = 1 << (2 * (frame[AT_DESCRIPTOR]! >> 4) + 8)
  const checksumBytes = (flags & FLAG_BLOCK_CHECKSUM) === 0 ? 0 : 4
  let at = blocksAt
  let total = 0
  for (;;) {
    if (frame.length - at < 4) throw corrupt("ends without its end mark")
    const word = frame.readUInt32LE(at)
    const size = word % STORED_BIT
    const start = at + 4
    const end = start + size
    if (size === 0) {
      const isCut = (flags & FLAG_CONTENT_CHECKSUM) !== 0 && frame.length - start < 4
      if (isCut) throw corrupt("ends without its checksum")
      return total
    }
    if (size > blockBytesMax) throw corrupt(`has a block of ${size} bytes, more than its ${blockBytesMax}`)
    if (end + checksumBytes > frame.length) throw corrupt("ends within a block")
    const isCorrupt = checksumBytes > 0 && frame.readUInt32LE(end) !== xxhash32(frame, start, end)
    if (isCorrupt) throw corrupt("has a wrong block checksum")
    const block = frame.subarray(start, end)
    const bytes = word >= STORED_BIT ? copyStoredBlock(block, output, total) : decompressBlock(block, output, total)
    if (bytes > blockBytesMax) throw corrupt(`decompresses a block to ${bytes} bytes, more than its ${blockBytesMax}`)
    total += bytes
    at = end + checksumBytes
  }
}

const copyStoredBlock = (block: Buffer, output: ScratchBuffer, outputAt: number): number => {
  if (outputAt + block.length <= output.capacity) copyInto(output.bytes, outputAt, block)
  return block.length
}

/** Returns the uncompressed size of a block. Throws if a sequence reaches outside the block. */
const decompressBlock = (block: Buffer, { words, capacity }: ScratchBuffer, outputAt: number): number => {
  const input = wordsOf(block)
  const end = block.length
  let at = 0
  let out = outputAt
  for (;;) {
    if (at >= end) throw corrupt("has a block that ends within a sequence")
    const token = input.getUint8(at++)
    let literals = token >> 4
    if (literals === 15) {
      let more = 255
      while (more === 255 && at < end) literals += more = input.getUint8(at++)
    }
    const rest = end - at - literals
    if (rest < 2 && rest !== 0) throw corrupt("has a block that ends within a sequence")
    if (out + literals <= capacity) copyLiterals(input, end, at, words, out, literals)
    at += literals
    out += literals
    if (rest === 0) return out - outputAt
    const distance = input.getUint16(at, true)
    if (distance === 0 || distance > out - outputAt) throw corrupt("copies bytes from before its block")
    at += 2
    let match = (token & 15) + MATCH_BYTES_MIN
    if (match === 15 + MATCH_BYTES_MIN) {
      let more = 255
      while (more === 255 && at < end) match += more = input.getUint8(at++)
    }
    if (out + match <= capacity) copyMatch(words, out, distance, match)
    out += match
  }
}

const corrupt = (what: string): RecordError => new RecordError("corrupt-compression", `lz4 frame ${what}`)
