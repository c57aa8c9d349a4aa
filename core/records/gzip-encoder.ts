/**
 * A gzip encoder with a fixed output (match-finder.ts) [pure]. It writes one deflate block with the predefined Huffman
 * codes (RFC 1951 and 1952).
 */
import { crc32 } from "node:zlib"
import { BitWriter } from "./bit-writer.ts"
import { findMatches, MATCH_BYTES_MIN } from "./match-finder.ts"

/** The magic, the method deflate, no flags, no time, and an unknown operating system. */
const HEADER = Buffer.from([0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff])
const WINDOW_BYTES = 32 * 1024
/** The longest match that needs no special symbol. */
const MATCH_BYTES_MAX = 257
const LAST_BLOCK_WITH_FIXED_CODES = 0b011
const END_OF_BLOCK = 256

/** Huffman codes are stored most significant bit first. */
const reversed = (code: number, bits: number): number =>
  parseInt(code.toString(2).padStart(bits, "0").split("").toReversed().join(""), 2)

const codesFrom = (first: number, length: number, bits: number): ReadonlyArray<{ code: number; bits: number }> =>
  Array.from({ length }, (_, index) => ({ code: reversed(first + index, bits), bits }))

const SYMBOLS = [codesFrom(0x30, 144, 8), codesFrom(0x190, 112, 9), codesFrom(0, 24, 7), codesFrom(0xc0, 8, 8)].flat()
const DISTANCES = codesFrom(0, 30, 5)

export const encodeGzip = (plain: Buffer): Buffer => {
  // No byte needs more than 9 bits.
  const frame = Buffer.allocUnsafe(Math.ceil((plain.length * 9) / 8) + 32)
  const writer = new BitWriter(frame, HEADER.copy(frame))
  writer.write(LAST_BLOCK_WITH_FIXED_CODES, 3)
  for (let start = 0; start < plain.length; start += WINDOW_BYTES) {
    const block = plain.subarray(start, start + WINDOW_BYTES)
    const restAt = findMatches(block, (literalsAt, at, distance, length) => {
      for (let index = literalsAt; index < at; index++) writeSymbol(writer, block[index]!)
      for (let rest = length; rest > 0;) {
        const part = rest <= MATCH_BYTES_MAX ? rest : Math.min(MATCH_BYTES_MAX, rest - MATCH_BYTES_MIN)
        writeMatch(writer, distance - 1, part - 3)
        rest -= part
      }
    })
    for (let index = restAt; index < block.length; index++) writeSymbol(writer, block[index]!)
  }
  writeSymbol(writer, END_OF_BLOCK)
  return frame.subarray(0, frame.writeUInt32LE(plain.length, frame.writeUInt32LE(crc32(plain), writer.finish())))
}

const writeSymbol = (writer: BitWriter, symbol: number): void =>
  writer.write(SYMBOLS[symbol]!.code, SYMBOLS[symbol]!.bits)

/** Both values count from their minimum. A code stands for a value's highest bits, and the other bits follow it. */
const writeMatch = (writer: BitWriter, distance: number, length: number): void => {
  const lengthBits = Math.max(0, 29 - Math.clz32(length))
  writeSymbol(writer, END_OF_BLOCK + 1 + 4 * lengthBits + (length >> lengthBits))
  writer.write(length % (1 << lengthBits), lengthBits)
  const distanceBits = Math.max(0, 30 - Math.clz32(distance))
  writer.write(DISTANCES[2 * distanceBits + (distance >> distanceBits)]!.code, 5)
  writer.write(distance % (1 << distanceBits), distanceBits)
}
