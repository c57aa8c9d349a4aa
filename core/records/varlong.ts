/** Encodes the 64-bit numbers in a record [pure]. */

/** Writes a zigzag varlong, and returns the index after it. A value beyond 64 bits wraps around, as in Kafka. */
export const writeVarlong = (bytes: Buffer, value: bigint, start: number): number => {
  const signed = BigInt.asIntN(64, value)
  let at = start
  let rest = (signed << 1n) ^ (signed >> 63n)
  for (; rest >= 0x80n; rest >>= 7n) bytes[at++] = Number(rest & 0x7fn) | 0x80
  bytes[at] = Number(rest)
  return at + 1
}
