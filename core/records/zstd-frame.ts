/**
 * Finds the end of a zstd frame without decompressing it (RFC 8878) [pure].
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
