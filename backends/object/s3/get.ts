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
import { type Readable } from "node:stream"
import { GetObjectCommand, type GetObjectCommandOutput, type S3Client } from "@aws-sdk/client-s3"
import { limits } from "#core/model/limits.ts"
import { type ByteRange, type ObjectBytes } from "#core/ports/object-store.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { copyChunks } from "#core/model/copy-bytes.ts"
import { crcText, rangeHeader, resolveRange } from "#backends/object/bytes.ts"
import { S3Fault } from "./client.ts"

interface ReadObject {
  readonly client: S3Client
  readonly bucket: string
  /** The full key, including the prefix. */
  readonly key: string
  readonly signal: AbortSignal
}

export const getObject = async (read: ReadObject, range: ByteRange | undefined): Promise<ObjectBytes> => {
  const response = await send(read, range)
  const stream = response.Body as Readable
  try {
    return await readResponse(response, stream, range)
  } finally {
    // This does nothing after a complete response. After a partial one, it closes the connection, which cannot be
    // reused.
    stream.destroy()
  }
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

const send = async (read: ReadObject, range: ByteRange | undefined): Promise<GetObjectCommandOutput> =>
  await read.client.send(
    new GetObjectCommand({
      Bucket: read.bucket,
      Key: read.key,
      ...(range === undefined ? {} : { Range: rangeHeader(range) })
    }),
    { abortSignal: read.signal }
  )

const CONTENT_RANGE = /^bytes (\d+)-(\d+)\/(\d+)$/

const readResponse = async (
  response: GetObjectCommandOutput,
  stream: Readable,
  range: ByteRange | undefined
): Promise<ObjectBytes> => {
  const named = CONTENT_RANGE.exec(response.ContentRange ?? "")
  if (named === null || range === undefined) return await readWhole(response, stream, range)
  const [first, last, objectBytes] = [Number(named[1]), Number(named[2]), Number(named[3])]
  const part = resolveRange(range, objectBytes)
  if (part === undefined || first !== part.offset || last !== part.offset + part.length - 1) {
    throw new S3Fault("Truncated", `the store returned "${response.ContentRange}" for the range ${rangeHeader(range)}`)
  }
  if (part.length > limits.objectBytesMax) throw tooLarge(part.length)
  return { bytes: await readBody(stream, part.length, response.ContentLength), objectBytes }
}

/**
 * Reads a response that contains the whole object. A store may also send such a response to a range request, if it does
 * not support ranges or if the range covers the whole object.
 */
const readWhole = async (
  response: GetObjectCommandOutput,
  stream: Readable,
  range: ByteRange | undefined
): Promise<ObjectBytes> => {
  const objectBytes = response.ContentLength
  if (objectBytes === undefined) throw new S3Fault("Truncated", "the store did not report the object's size")
  const part = resolveRange(range, objectBytes)
  if (part === undefined) throw new S3Fault("InvalidRange", `the object has ${objectBytes} bytes`)
  if (objectBytes > limits.objectBytesMax) throw tooLarge(objectBytes)
  const bytes = await readBody(stream, objectBytes, objectBytes)
  verifyChecksum(response, bytes)
  if (part.length === objectBytes) return { bytes, objectBytes }
  return { bytes: copyChunks([bytes.subarray(part.offset, part.offset + part.length)]), objectBytes }
}

const tooLarge = (bytes: number): S3Fault =>
  new S3Fault(
    "TooLarge",
    `the response would have ${bytes} bytes, but the limit for one read is ${limits.objectBytesMax}`
  )

/** Reads the body into a buffer of its own. Each piece is copied once, from the socket's buffer into the result. */
const readBody = async (stream: Readable, length: number, promised: number | undefined): Promise<Buffer> => {
  if (promised !== undefined && promised !== length) {
    throw new S3Fault("Truncated", `the store announced ${promised} bytes instead of ${length}`)
  }
  return await new Promise((resolve, reject) => {
    const bytes = Buffer.allocUnsafeSlow(length)
    let at = 0
    stream.on("data", (piece: Buffer) => {
      if (at + piece.length > length) {
        reject(new S3Fault("Truncated", `the store sent more than the ${length} bytes that it announced`))
        return
      }
      bytes.set(piece, at)
      at += piece.length
    })
    stream.on("error", reject)
    stream.on("close", () =>
      reject(Object.assign(new Error("the connection closed in the middle of the body"), { code: "ECONNRESET" }))
    )
    stream.on("end", () => {
      if (at === length) resolve(bytes)
      else reject(new S3Fault("Truncated", `the store sent ${at} of ${length} bytes`))
    })
  })
}

/**
 * Verifies the object's CRC-32C. A multipart object is skipped, because it has only a checksum of its parts' checksums.
 */
const verifyChecksum = (response: GetObjectCommandOutput, bytes: Buffer): void => {
  const kept = response.ChecksumCRC32C
  if (kept === undefined || response.ChecksumType === "COMPOSITE" || kept.includes("-")) return
  const found = crcText(crc32c(bytes))
  if (found !== kept)
    throw new S3Fault("ChecksumMismatch", `the received data has CRC-32C ${found}, but the store has ${kept}`)
}
