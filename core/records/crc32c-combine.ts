/**
 * Derives the CRC-32C of joined bytes from the CRCs of their parts, without reading the bytes [pure].
 *
 * A CRC is the remainder of a polynomial division over GF(2). Appending n bytes multiplies the first part's polynomial
 * by x^(8n), so crc(a + b) = crc(a) * x^(8 * |b|) + crc(b), modulo the generator. As in the CRC itself, bit 31 is the
 * coefficient of x^0.
 */
import * as batchHeader from "./batch-header.ts"
import { crc32c } from "./crc32c.ts"

const REVERSED_POLYNOMIAL = 0x82f63b78
const ONE = 1 << 31
const X_TO_THE_8 = 1 << 23

/** Returns the CRC of a + b, given the CRC of a, and the CRC and the length of b. The length must be below 2^32. */
export const combineCrc32c = (first: number, second: number, secondBytes: number): number => {
  let shifted = first
  for (let rest = secondBytes, table = 0; rest !== 0; rest >>>= 8, table += 256) {
    if ((rest & 0xff) !== 0) shifted = multiply(shifted, POWERS[table + (rest & 0xff)]!)
  }
  return (shifted ^ second) >>> 0
}

const multiply = (left: number, right: number): number => {
  let product = 0
  for (let bits = left | 0, term = right | 0; bits !== 0; bits <<= 1) {
    product ^= term & (bits >> 31)
    term = (term >>> 1) ^ (REVERSED_POLYNOMIAL & -(term & 1))
  }
  return product
}

/** Builds one table for each byte of a length. Entry d of table k is x^(8 * d * 256^k). */
const buildPowers = (): Int32Array => {
  const powers = new Int32Array(4 * 256)
  for (let table = 0, step = X_TO_THE_8; table < powers.length; table += 256) {
    powers[table] = ONE
    for (let digit = 1; digit < 256; digit++) powers[table + digit] = multiply(powers[table + digit - 1]!, step)
    step = multiply(powers[table + 255]!, step)
  }
  return powers
}

const POWERS = buildPowers()

/**
 * Returns the CRC-32C of all bytes of consecutive batches, whose own CRCs must have been verified. It reads only the
 * first 21 bytes of each batch, which the batch's CRC does not cover.
 */
export const deriveCrcOfBatches = (batches: Buffer): number => {
  let crc = 0
  batchHeader.walkBatches(batches, (at, length) => {
    const uncovered = crc32c(batches.subarray(at, at + batchHeader.AT_ATTRIBUTES), crc)
    crc = combineCrc32c(uncovered, batchHeader.crc(batches, at), length - batchHeader.AT_ATTRIBUTES)
  })
  return crc
}
