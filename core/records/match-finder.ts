/**
 * Finds repeated bytes for the encoders that compaction uses [pure].
 *
 * Each region compacts independently and must produce identical objects, on every CPU and in every release. No library
 * guarantees that, so Meridian has a small encoder for each codec. The output of this file and of those encoders is a
 * stored format. Tests pin it, and any change needs a new format level.
 */

/** The bytes from `literalsAt` to `at` have no match. The next `length` bytes repeat those `distance` bytes earlier. */
export type MatchVisitor = (literalsAt: number, at: number, distance: number, length: number) => void

export const MATCH_BYTES_MIN = 4
const HASH_BITS = 12
/** LZ4 requires a block's last 5 bytes to be literals, and forbids a match that starts in its last 12 bytes. */
const LAST_LITERALS = 5
const LAST_WITHOUT_MATCH = 12

/**
 * For each hash of four bytes, the last offset in the block at which it was seen. All calls share this table, because
 * they are synchronous.
 */
const seenAt = new Uint16Array(1 << HASH_BITS)

/** Greedily uses the first match found, in a block of at most 64 KiB. Returns the start of the remaining literals. */
export const findMatches = (block: Buffer, visit: MatchVisitor): number => {
  seenAt.fill(0)
  let literalsAt = 0
  for (let at = 1; at < block.length - LAST_WITHOUT_MATCH;) {
    const word = block.readInt32LE(at)
    const hash = Math.imul(word, 0x9e3779b1) >>> (32 - HASH_BITS)
    const earlier = seenAt[hash]!
    seenAt[hash] = at
    if (block.readInt32LE(earlier) !== word) {
      // Skip ahead in growing steps over bytes that do not compress.
      at += 1 + ((at - literalsAt) >>> 6)
      continue
    }
    let length = MATCH_BYTES_MIN
    while (at + length < block.length - LAST_LITERALS && block[earlier + length] === block[at + length]) length++
    visit(literalsAt, at, at - earlier, length)
    literalsAt = at += length
  }
  return literalsAt
}
