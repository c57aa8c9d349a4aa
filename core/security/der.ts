/** Reads DER (X.690), the encoding of certificates: elements and object identifiers [pure]. Tags have one byte. */

export const TAG = {
  utf8String: 0x0c,
  printableString: 0x13,
  t61String: 0x14,
  ia5String: 0x16,
  generalString: 0x1b,
  bmpString: 0x1e,
  /** The first context-specific tag of a field that holds elements. */
  explicit: 0xa0
} as const

/** A parsed element. Its buffers are views of the input. */
export interface DerElement {
  readonly tag: number
  readonly content: Buffer
  /** The element including its tag and length. */
  readonly whole: Buffer
}

/**
 * In the first byte of a length, this bit means that the other bits give the number of length bytes. In an OID, it
 * means that the number continues in the next byte.
 */
const MORE = 0x80

/** Parses consecutive elements. Throws a RangeError if the bytes are not valid DER. */
export const parseElements = (bytes: Buffer): ReadonlyArray<DerElement> => {
  const elements: Array<DerElement> = []
  for (let at = 0; at < bytes.length;) {
    const first = bytes.readUInt8(at + 1)
    const start = at + 2 + Math.max(0, first - MORE)
    const end = start + (first < MORE ? first : bytes.readUIntBE(at + 2, first - MORE))
    if (end > bytes.length) throw new RangeError("a DER element is longer than what holds it")
    elements.push({ tag: bytes[at]!, content: bytes.subarray(start, end), whole: bytes.subarray(at, end) })
    at = end
  }
  return elements
}

/** Returns an OID in dotted form. */
export const oidText = (content: Buffer): string => {
  const numbers: Array<bigint> = []
  let number = 0n
  for (const byte of content) {
    number = number * 128n + BigInt(byte % MORE)
    if (byte >= MORE) continue
    numbers.push(number)
    number = 0n
  }
  const [both = 0n, ...rest] = numbers
  const first = both < 80n ? both / 40n : 2n
  return [first, both - 40n * first, ...rest].join(".")
}
