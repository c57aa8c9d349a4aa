/** A Snappy encoder with a fixed output (match-finder.ts) [pure]. snappy-frame.ts describes the format. */
import { findMatches } from "./match-finder.ts"
import { compressSnappy, MATCH, SHORT_LITERALS_MAX } from "./snappy-frame.ts"

const MATCH_BYTES_MAX = 64

export const encodeSnappy = (plain: Buffer): Buffer => compressSnappy({ compressSync: encodeBlock }, plain)

const encodeBlock = (block: Buffer): Buffer => {
  // Only long literals grow, by three bytes for more than 60.
  const bytes = Buffer.allocUnsafe(block.length + (block.length >> 4) + 8)
  let out = 0
  for (let rest = block.length; rest > 0; rest >>= 7) bytes[out++] = rest > 0x7f ? rest | 0x80 : rest
  const writeLiterals = (start: number, end: number): void => {
    const count = end - start
    if (count > SHORT_LITERALS_MAX)
      out = bytes.writeUIntLE(((count - 1) << 8) | ((SHORT_LITERALS_MAX + 1) << 2), out, 3)
    else if (count > 0) bytes[out++] = (count - 1) << 2
    for (let at = start; at < end; at++) bytes[out++] = block[at]!
  }
  const restAt = findMatches(block, (literalsAt, at, distance, length) => {
    writeLiterals(literalsAt, at)
    for (let rest = length; rest > 0; rest -= MATCH_BYTES_MAX) {
      out = bytes.writeUIntLE((distance << 8) | ((Math.min(rest, MATCH_BYTES_MAX) - 1) << 2) | MATCH, out, 3)
    }
  })
  writeLiterals(restAt, block.length)
  return bytes.subarray(0, out)
}
