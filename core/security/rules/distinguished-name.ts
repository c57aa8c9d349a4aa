/**
 * Formats the subject of a certificate as Java's X500Principal does (RFC 2253) [pure].
 *
 * Kafka's ACLs and mapping rules are written for that format. OpenSSL's differs: it has names for more attributes, such
 * as emailAddress, and it escapes different characters. So the text is built from the certificate's bytes, which are
 * encoded in DER (X.690) with tags of one byte.
 */

/** The first context-specific tag of a field that holds elements. */
const EXPLICIT_TAG = 0xa0
const BMP_STRING_TAG = 0x1e
/** The encodings of the other string types, by tag. */
const ENCODINGS: Readonly<Partial<Record<number, BufferEncoding>>> = {
  0x0c: "utf8", // UTF8String
  0x13: "latin1", // PrintableString
  0x14: "latin1", // T61String
  0x16: "latin1", // IA5String
  0x1b: "latin1" // GeneralString
}

/** A parsed element. Its buffers are views of the input. */
interface DerElement {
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
const parseElements = (bytes: Buffer): ReadonlyArray<DerElement> => {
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
const oidText = (content: Buffer): string => {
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

/** The attributes that are printed by name. Any other attribute is printed as its OID, with its value in hex. */
const KEYWORDS: ReadonlyMap<string, string> = new Map([
  ["2.5.4.3", "CN"],
  ["2.5.4.6", "C"],
  ["2.5.4.7", "L"],
  ["2.5.4.8", "ST"],
  ["2.5.4.9", "STREET"],
  ["2.5.4.10", "O"],
  ["2.5.4.11", "OU"],
  ["0.9.2342.19200300.100.1.1", "UID"],
  ["0.9.2342.19200300.100.1.25", "DC"]
])

/**
 * The index of the subject among a certificate's fields, not counting the optional version. Serial number, signature
 * algorithm, issuer and validity come before it.
 */
const SUBJECT_INDEX = 4

/** Returns the DER encoding of the subject. Throws if the input is not a DER certificate. */
export const subjectOf = (certificate: Buffer): Buffer => {
  const [signed] = parseElements(parseElements(certificate)[0]!.content)
  return parseElements(signed!.content).filter(({ tag }) => tag !== EXPLICIT_TAG)[SUBJECT_INDEX]!.whole
}

export const distinguishedName = (name: Buffer): string =>
  parseElements(parseElements(name)[0]!.content)
    .map(({ content }) => parseElements(content).map(attributeText).join("+"))
    .toReversed()
    .join(",")

const attributeText = ({ content }: DerElement): string => {
  const [type, value] = parseElements(content)
  const number = oidText(type!.content)
  const keyword = KEYWORDS.get(number)
  const text = keyword === undefined ? undefined : stringOf(value!)
  return `${keyword ?? number}=${text === undefined ? `#${value!.whole.toString("hex")}` : escaped(text)}`
}

/**
 * Decodes each string type in its own encoding. Java 17 instead reads T61String and BMPString as UTF-8, which can give
 * different users the same name.
 */
const stringOf = ({ tag, content }: DerElement): string | undefined => {
  if (tag === BMP_STRING_TAG) return Buffer.from(content).swap16().toString("utf16le")
  return ENCODINGS[tag] && content.toString(ENCODINGS[tag])
}

const escaped = (text: string): string =>
  text
    .replace(/[,=+<>#;"\\]/g, "\\$&")
    .replaceAll("\0", "\\00")
    .replace(/[ \r]+/g, (blanks, at: number, whole: string) =>
      at === 0 || at + blanks.length === whole.length ? blanks.replace(/[ \r]/g, "\\$&") : blanks
    )
