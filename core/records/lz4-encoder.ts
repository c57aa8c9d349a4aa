/** An LZ4 frame encoder with a fixed output (match-finder.ts) [pure]. lz4-frame.ts describes the frame format. */
import { findMatches, MATCH_BYTES_MIN } from "./match-finder.ts"
import { xxhash32 } from "./xxhash32.ts"

const BLOCK_BYTES = 64 * 1024
const STORED_BIT = 0x80000000
/** The magic, version 1 with independent blocks, a block size of 64 KiB, and a placeholder for the checksum. */
const HEADER = Buffer.from([0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0])
HEADER[6] = (xxhash32(HEADER, 4, 6) >>> 8) & 0xff

export const encodeLz4Frame = (plain: Buffer): Buffer => {
  const blockCount = Math.ceil(plain.length / BLOCK_BYTES)
  // Leave room to compress a block before falling back to storing it. Literals need one extra byte per 255.
  const frame = Buffer.allocUnsafe(HEADER.length + plain.length + blockCount * 4 + Math.ceil(BLOCK_BYTES / 255) + 20)
  let at = HEADER.copy(frame)
  for (let start = 0; start < plain.length; start += BLOCK_BYTES) {
    const block = plain.subarray(start, start + BLOCK_BYTES)
    const size = encodeBlock(block, frame, at + 4) - at - 4
    const isStored = size >= block.length
    frame.writeUInt32LE(isStored ? STORED_BIT + block.length : size, at)
    at += 4 + (isStored ? block.copy(frame, at + 4) : size)
  }
  return frame.subarray(0, frame.writeUInt32LE(0, at))
}

/** Returns the end offset in `frame`. */
const encodeBlock = (block: Buffer, frame: Buffer, frameAt: number): number => {
  let out = frameAt
  const restAt = findMatches(block, (literalsAt, at, distance, length) => {
    const tokenAt = out
    out = frame.writeUInt16LE(distance, writeLiterals(block, literalsAt, at, frame, out))
    frame[tokenAt]! |= Math.min(length - MATCH_BYTES_MIN, 15)
    out = writeRest(length - MATCH_BYTES_MIN, frame, out)
  })
  return writeLiterals(block, restAt, block.length, frame, out)
}

/** Writes a token without a match, followed by block[start, end). */
const writeLiterals = (block: Buffer, start: number, end: number, frame: Buffer, frameAt: number): number => {
  frame[frameAt] = Math.min(end - start, 15) << 4
  let out = writeRest(end - start, frame, frameAt + 1)
  for (let at = start; at < end; at++) frame[out++] = block[at]!
  return out
}

/** Writes the part of a length that does not fit into the four bits that the token has for it. */
const writeRest = (length: number, frame: Buffer, frameAt: number): number => {
  let out = frameAt
  for (let rest = length - 15; rest >= 0; rest -= 255) frame[out++] = Math.min(rest, 255)
  return out
}
