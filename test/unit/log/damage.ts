/** The tests that every format with a version byte and a trailing checksum must pass. */
import { assert, it } from "vitest"
import { EntryError } from "#core/log/format/entry-bytes.ts"
import { crc32c } from "#core/records/crc32c.ts"

/** Returns a copy with a matching checksum, so that the decoder reaches the damaged fields. */
export const resealed = (bytes: Uint8Array): Buffer => {
  const copy = Buffer.from(bytes)
  copy.writeUInt32BE(crc32c(copy.subarray(0, -4)), copy.length - 4)
  return copy
}

const flipped = (bytes: Uint8Array, at: number, mask: number): Uint8Array =>
  Uint8Array.from(bytes).with(at, bytes[at]! ^ mask)

/** `subject` is the name of the format in error messages. */
export const itRefusesDamage = (subject: string, bytes: Uint8Array, decode: (bytes: Uint8Array) => unknown): void => {
  const assertRefused = (damaged: Uint8Array, message = new RegExp(`^${subject}: `)): void =>
    assert.throws(() => decode(damaged), EntryError, message)

  it("truncation and trailing bytes are detected, even under a valid checksum", () => {
    for (let length = 0; length < bytes.length; length += 1) {
      assertRefused(bytes.subarray(0, length))
      if (length >= 5) assertRefused(resealed(bytes.subarray(0, length)))
    }
    assertRefused(resealed(Buffer.concat([bytes, Buffer.alloc(4)])), /left over/)
  })

  it("every flipped bit is detected", () => {
    for (let at = 0; at < bytes.length; at += 1) {
      const message = at === 0 ? /version \d+ is unknown|checksum does not match/ : /checksum does not match/
      for (let bit = 0; bit < 8; bit += 1) assertRefused(flipped(bytes, at, 1 << bit), message)
    }
  })

  it("a changed byte under a valid checksum causes no error other than EntryError", () => {
    let refused = 0
    for (let at = 1; at < bytes.length - 4; at += 1) {
      for (const mask of [0x01, 0x10, 0x55, 0x7f, 0x80, 0xaa, 0xc3, 0xff]) {
        try {
          decode(resealed(flipped(bytes, at, mask)))
        } catch (error) {
          assert.instanceOf(error, EntryError)
          assert.isAtMost(error.byteOffset, bytes.length)
          refused += 1
        }
      }
    }
    assert.isAbove(refused, bytes.length)
  })
}
