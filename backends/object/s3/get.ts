/**
 * Reads whole objects, ranges and object sizes from S3.
 *
 * The size is read with a GET of one byte, not with HEAD. An object must be reported as missing only if its bucket
 * exists. A response to HEAD has no body, so a missing key, a missing bucket, a wrong region and a wrong secret would
 * all look the same. The GET has the same price as a HEAD and needs the same permission.
 *
 * Every response is verified. The range and size that the store reports must match the request, and the number of bytes
 * must match both. A whole object must also match the CRC-32C that the store keeps with it. A connection that closes in
 * the middle of a body is a network error, not corruption.
 */
import { GetObjectCommand, type GetObjectCommandOutput, type S3Client } from "@aws-sdk/client-s3"
import { type ByteRange, type ObjectBytes } from "#core/ports/object-store.ts"
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import { rangeHeader, resolveRange } from "#backends/object/bytes.ts"
import type { BucketCall } from "#backends/object/http/call.ts"
import { computeDigest } from "#backends/object/http/digest.ts"
import { S3Fault } from "./client.ts"
import type { Download, SendOptions } from "./request-handler.ts"

interface ReadObject {
  readonly client: S3Client
  readonly bucket: string
  /** The full key, including the prefix. */
  readonly key: string
  readonly call: BucketCall
}

export const getObject = async (
  read: ReadObject,
  range: ByteRange | undefined,
  into?: Buffer
): Promise<ObjectBytes> => {
  const { client, bucket, key, call } = read
  const options: SendOptions = { abortSignal: call.signal, download: { call, into } }
  const response = await client.send(
    new GetObjectCommand({ Bucket: bucket, Key: key, ...(range === undefined ? {} : { Range: rangeHeader(range) }) }),
    options
  )
  const { bytes } = response.Body as unknown as Download
  const named = CONTENT_RANGE.exec(response.ContentRange ?? "")
  if (named === null || range === undefined) return await verifyWhole(response, bytes, range, call)
  const [first, last, objectBytes] = [Number(named[1]), Number(named[2]), Number(named[3])]
  const part = resolveRange(range, objectBytes)
  if (part === undefined || first !== part.offset || last !== part.offset + part.length - 1) {
    throw new S3Fault("Truncated", `the store returned "${response.ContentRange}" for the range ${rangeHeader(range)}`)
  }
  if (bytes.length !== part.length) {
    throw new S3Fault("Truncated", `the store sent ${bytes.length} bytes instead of ${part.length}`)
  }
  return { bytes, objectBytes }
}

/** Returns the size of the object in bytes. */
export const getSize = async (read: ReadObject): Promise<number> => {
  try {
    return (await getObject(read, { offset: 0, length: 1 })).objectBytes
  } catch (error) {
    // Only an empty object has no first byte.
    if (isEmpty(error)) return 0
    throw error
  }
}

const isEmpty = (error: unknown): boolean =>
  error instanceof Error &&
  (error.name === "InvalidRange" ||
    (error as { readonly $metadata?: { readonly httpStatusCode?: number } }).$metadata?.httpStatusCode === 416 ||
    (error instanceof S3Fault && error.code === "InvalidRange"))

const CONTENT_RANGE = /^bytes (\d+)-(\d+)\/(\d+)$/

/**
 * Verifies a response that contains the whole object. A store may also send such a response to a range request, if it does
 * not support ranges or if the range covers the whole object.
 */
const verifyWhole = async (
  response: GetObjectCommandOutput,
  bytes: Buffer,
  range: ByteRange | undefined,
  call: BucketCall
): Promise<ObjectBytes> => {
  const objectBytes = response.ContentLength
  if (objectBytes === undefined) throw new S3Fault("Truncated", "the store did not report the object's size")
  const part = resolveRange(range, objectBytes)
  if (part === undefined) throw new S3Fault("InvalidRange", `the object has ${objectBytes} bytes`)
  await verifyChecksum(response, bytes, call)
  if (part.length === objectBytes) return { bytes, objectBytes }
  return { bytes: copyChunks([bytes.subarray(part.offset, part.offset + part.length)]), objectBytes }
}

/**
 * Verifies the object's CRC-32C. A multipart object is skipped, because it has only a checksum of its parts' checksums.
 */
const verifyChecksum = async (response: GetObjectCommandOutput, bytes: Buffer, call: BucketCall): Promise<void> => {
  const kept = response.ChecksumCRC32C
  if (kept === undefined || response.ChecksumType === "COMPOSITE" || kept.includes("-")) return
  const found = await computeDigest("crc32c", [bytes], call)
  if (found !== kept)
    throw new S3Fault("ChecksumMismatch", `the received data has CRC-32C ${found}, but the store has ${kept}`)
}
