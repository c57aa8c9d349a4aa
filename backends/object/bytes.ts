/**
 * Helpers for the bytes of objects: ranges and checksums [pure]. The worker threads of directory buckets load
 * this file too, so it imports no classes from the `ObjectStore` interface's module, which loads Effect.
 */
import type { ByteRange } from "#core/ports/object-store.ts"
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "./limits.ts"

/** Returns the buffer for the result of a get: the start of `into` if that is large enough, or else a new buffer. */
export const targetOf = (into: Buffer | undefined, length: number): Buffer =>
  into !== undefined && length <= into.length ? into.subarray(0, length) : Buffer.allocUnsafeSlow(length)

/**
 * Returns the part of an object that a range selects. Returns undefined if the range starts at or after the end of the
 * object. That is true of every range of an empty object.
 */
export const resolveRange = (
  range: ByteRange | undefined,
  objectBytes: number
): { readonly offset: number; readonly length: number } | undefined => {
  if (range === undefined) return { offset: 0, length: objectBytes }
  if (objectBytes === 0) return undefined
  if ("last" in range) {
    const length = Math.min(range.last, objectBytes)
    return { offset: objectBytes - length, length }
  }
  if (range.offset >= objectBytes) return undefined
  return { offset: range.offset, length: Math.min(range.length, objectBytes - range.offset) }
}

export const lengthOf = (range: ByteRange): number => ("last" in range ? range.last : range.length)

/** Returns the size limit for the response to a get, which may be an error that is longer than the range. */
export const downloadBytesMaxOf = (rangeBytes: number = limits.objectBytesMax): number =>
  Math.max(Math.min(rangeBytes, limits.objectBytesMax), objectStoreLimits.cloudResponseBytesMax)

/**
 * Returns the value of the HTTP Range header. If the end is not a safe integer, it is beyond the end of any object and
 * is omitted.
 */
export const rangeHeader = (range: ByteRange): string => {
  if ("last" in range) return `bytes=-${range.last}`
  const last = range.offset + range.length - 1
  return Number.isSafeInteger(last) ? `bytes=${range.offset}-${last}` : `bytes=${range.offset}-`
}

/** Formats a CRC-32C as S3 and Google do: big-endian, in Base64. */
export const crcText = (crc: number): string => {
  const bytes = Buffer.allocUnsafe(4)
  bytes.writeUInt32BE(crc)
  return bytes.toString("base64")
}
