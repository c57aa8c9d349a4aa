/** Compares combined CRCs with the CRC of the joined bytes. */
import { assert, it } from "vitest"
import { combineCrc32c } from "#core/records/crc32c-combine.ts"
import { crc32c } from "#core/records/crc32c.ts"

const bytes = Buffer.alloc(2 ** 24 + 1_000, "The pattern has a length of 41 characters")

it.each([0, 1, 255, 256, 257, 65_536, 70_001, 2 ** 24 + 3])("appends a part of %i bytes", (length) => {
  for (const at of [0, 1, 61]) {
    const [first, second] = [bytes.subarray(0, at), bytes.subarray(at, at + length)]
    assert.equal(combineCrc32c(crc32c(first), crc32c(second), length), crc32c(bytes.subarray(0, at + length)))
  }
})
