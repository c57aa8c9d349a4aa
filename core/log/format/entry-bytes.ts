/**
 * A writer and a reader for the varints, strings and ids in log entries, commands, results, index pages and checkpoints
 * [pure]. Both work in a single pass.
 *
 * The reader treats its input as untrusted. It never reads past the end or returns a partial field, and its errors name
 * the field and the byte offset. Numbers are unsigned LEB128 varints up to 2^53 - 1. `signed` stores the sign in the
 * lowest bit.
 *
 * Everything except a checkpoint is "sealed": the first byte is a version, and the last four are the big-endian CRC-32C
 * of all preceding bytes.
 */
import { isUtf8 } from "node:buffer"
import { assert, AssertionFailed } from "#core/model/assert.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { crc32c } from "#core/records/crc32c.ts"

/** The kind of data that is being decoded, for error messages. */
export type ByteSubject =
  | "log entry"
  | "command"
  | "command result"
  | "index page"
  | "checkpoint"
  | "segment list"
  | "index summary"
  | "remnant list"
  | "garbage collection task"
  | "archive object"

/** The bytes cannot be decoded, because they are truncated, damaged, or from a newer version. */
export class EntryError extends Error {
  override readonly name = "EntryError"
  readonly subject: ByteSubject
  /** The offset at which decoding stopped. */
  readonly byteOffset: number

  constructor(what: string, byteOffset: number, subject: ByteSubject) {
    super(`${subject}: ${what} at byte ${byteOffset}`)
    this.subject = subject
    this.byteOffset = byteOffset
  }
}

const VARINT_BYTES_MAX = 8
const UUID_BYTES = 16
export const CRC_BYTES = 4

/** Writes the checksum into the last four bytes, which the caller has reserved for it. */
export const seal = (bytes: Buffer): void => {
  const end = bytes.length - CRC_BYTES
  bytes.writeUInt32BE(crc32c(bytes.subarray(0, end)), end)
}

/**
 * Checks the version and the checksum, and returns a reader that is positioned after the version. Throws EntryError if
 * either is wrong.
 */
export const openSealed = (bytes: Uint8Array, subject: ByteSubject, versions: ReadonlyArray<number>): EntryReader => {
  const end = bytes.length - CRC_BYTES
  if (end < 1) throw new EntryError("truncated", bytes.length, subject)
  if (!versions.includes(bytes[0]!)) {
    throw new EntryError(`version ${bytes[0]} is unknown to this release`, 0, subject)
  }
  const expected = Buffer.from(bytes.buffer, bytes.byteOffset + end, CRC_BYTES).readUInt32BE(0)
  if (crc32c(bytes.subarray(0, end)) !== expected) throw new EntryError("the checksum does not match", end, subject)
  const reader = new EntryReader(bytes, end, subject)
  reader.u8("version")
  return reader
}

export class EntryWriter {
  private bytes: Buffer = Buffer.allocUnsafeSlow(512)
  /** The number of bytes written so far. */
  byteLength = 0

  /** Returns a view of the bytes written so far. The view is valid until the next write. */
  written(): Buffer {
    return this.bytes.subarray(0, this.byteLength)
  }

  /** Returns a copy of the bytes, followed by their checksum. */
  sealed(): Buffer {
    const bytes = Buffer.concat([this.written(), Buffer.alloc(CRC_BYTES)])
    seal(bytes)
    return bytes
  }

  u8(value: number): void {
    this.reserve(1)
    this.bytes[this.byteLength] = value
    this.byteLength += 1
  }

  u32(value: number): void {
    assert(value >>> 0 === value, "the value must be an unsigned 32-bit number")
    this.reserve(4)
    this.byteLength = this.bytes.writeUInt32BE(value, this.byteLength)
  }

  varint(value: number): void {
    // The message is built only on failure, because this is a hot path.
    if (!Number.isSafeInteger(value) || value < 0)
      throw new AssertionFailed(`a varint must be a whole number >= 0, got ${value}`)
    this.reserve(VARINT_BYTES_MAX)
    let rest = value
    while (rest > 0x7fffffff) {
      this.bytes[this.byteLength] = (rest % 128) | 0x80
      this.byteLength += 1
      rest = Math.floor(rest / 128)
    }
    while (rest > 0x7f) {
      this.bytes[this.byteLength] = (rest & 0x7f) | 0x80
      this.byteLength += 1
      rest >>>= 7
    }
    this.bytes[this.byteLength] = rest
    this.byteLength += 1
  }

  /** Writes a signed number, whose absolute value must be at most 2^52. */
  signed(value: number): void {
    this.varint(value < 0 ? -value * 2 - 1 : value * 2)
  }

  uuid(value: Uuid): void {
    this.reserve(UUID_BYTES)
    assert(this.bytes.write(value, this.byteLength, UUID_BYTES, "hex") === UUID_BYTES, "a UUID must have 32 hex digits")
    this.byteLength += UUID_BYTES
  }

  string(value: string): void {
    if (value === "") return this.varint(0)
    const byteLength = Buffer.byteLength(value)
    this.varint(byteLength)
    this.reserve(byteLength)
    this.bytes.write(value, this.byteLength, "utf8")
    this.byteLength += byteLength
  }

  /** Writes the length, followed by the bytes. */
  bytesOf(value: Uint8Array): void {
    this.varint(value.length)
    this.reserve(value.length)
    this.bytes.set(value, this.byteLength)
    this.byteLength += value.length
  }

  private reserve(count: number): void {
    const needed = this.byteLength + count
    if (needed <= this.bytes.length) return
    const grown = Buffer.allocUnsafeSlow(Math.max(needed, this.bytes.length * 2))
    this.bytes.copy(grown, 0, 0, this.byteLength)
    this.bytes = grown
  }
}

export class EntryReader {
  private readonly bytes: Buffer
  private readonly end: number
  private readonly subject: ByteSubject
  private at = 0

  /** Creates a reader that is limited to the first `end` bytes. */
  constructor(bytes: Uint8Array, end: number, subject: ByteSubject) {
    this.bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    this.end = end
    this.subject = subject
  }

  get isAtEnd(): boolean {
    return this.at === this.end
  }

  /** Asserts that nothing is left to read. */
  finish(): void {
    if (this.at !== this.end) this.fail(`${this.end - this.at} bytes are left over`)
  }

  fail(what: string): never {
    throw new EntryError(what, this.at, this.subject)
  }

  u8(field: string): number {
    this.need(1, field)
    const value = this.bytes[this.at]!
    this.at += 1
    return value
  }

  u32(field: string): number {
    this.need(4, field)
    const value = this.bytes.readUInt32BE(this.at)
    this.at += 4
    return value
  }

  varint(field: string): number {
    const first = this.at < this.end ? this.bytes[this.at]! : this.fail(`${field} is truncated`)
    this.at += 1
    if (first < 0x80) return first
    let value = first & 0x7f
    let scale = 128
    for (let count = 1; count < VARINT_BYTES_MAX; count += 1) {
      if (this.at >= this.end) this.fail(`${field} is truncated`)
      const byte = this.bytes[this.at]!
      this.at += 1
      value += (byte & 0x7f) * scale
      if (byte < 0x80) return value <= Number.MAX_SAFE_INTEGER ? value : this.fail(`${field} is above 2^53 - 1`)
      scale *= 128
    }
    return this.fail(`${field} is longer than ${VARINT_BYTES_MAX} bytes`)
  }

  signed(field: string): number {
    const value = this.varint(field)
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2
  }

  uuid(field: string): Uuid {
    this.need(UUID_BYTES, field)
    const value = this.bytes.toString("hex", this.at, this.at + UUID_BYTES)
    this.at += UUID_BYTES
    return value
  }

  string(field: string): string {
    const byteLength = this.varint(field)
    if (byteLength === 0) return ""
    this.need(byteLength, field)
    if (!isUtf8(this.bytes.subarray(this.at, this.at + byteLength))) this.fail(`${field} is not UTF-8`)
    const value = this.bytes.toString("utf8", this.at, this.at + byteLength)
    this.at += byteLength
    return value
  }

  /** Reads a byte that must be 0 or 1. */
  isSet(field: string): boolean {
    const flag = this.u8(field)
    return flag <= 1 ? flag === 1 : this.fail(`${field} must be 0 or 1, got ${flag}`)
  }

  /** Returns a copy of the bytes, because the input buffer may be released or reused. */
  bytesOf(field: string): Uint8Array {
    return new Uint8Array(this.viewOf(field))
  }

  /** Returns the bytes without a copy, so they keep the whole input buffer alive. */
  viewOf(field: string): Uint8Array {
    const byteLength = this.varint(field)
    this.need(byteLength, field)
    const view = new Uint8Array(this.bytes.buffer, this.bytes.byteOffset + this.at, byteLength)
    this.at += byteLength
    return view
  }

  /**
   * Reads the number of items in a list, each of which takes at least `bytesEach` bytes. A corrupt count fails here,
   * before any memory is allocated for it.
   */
  count(field: string, bytesEach: number): number {
    const count = this.varint(field)
    if (count * bytesEach > this.end - this.at) this.fail(`${field} of ${count} does not fit into the ${this.subject}`)
    return count
  }

  /** Reads a count, as `count` does, and then that many elements. */
  list<Value>(field: string, bytesEach: number, read: () => Value): Array<Value> {
    const values: Array<Value> = []
    for (let left = this.count(field, bytesEach); left > 0; left -= 1) values.push(read())
    return values
  }

  private need(count: number, field: string): void {
    if (this.at + count > this.end) this.fail(`${field} is truncated`)
  }
}

/** Returns undefined if `decode` finds that its bytes are damaged, or have an unknown format. */
export const unlessDamaged = <A>(decode: () => A): A | undefined => {
  try {
    return decode()
  } catch (error) {
    if (error instanceof EntryError) return undefined
    throw error
  }
}
