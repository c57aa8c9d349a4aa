/**
 * Joins the body of a put into one buffer and computes its checksum, as the SDK requires.
 *
 * The buckets of a quorum get the same chunks at the same time, and share one joined body (lent-bodies.ts). A single
 * chunk is used without copying.
 *
 * Large bodies are joined in recycled buffers. Allocating memory costs ten times as much as the copy, because the
 * kernel clears each page on first access. `objectStoreLimits.joinedBytesKept` limits the memory that is retained for
 * reuse.
 *
 * If a store responds before it has received the whole body, the connection may continue to send from a buffer that
 * another put has reused. That is harmless: the store has already rejected the request, and a store that verifies the
 * checksum would not accept the bytes.
 */
import { crc32c } from "#core/records/crc32c.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { bytesOf } from "#core/model/copy-bytes.ts"
import { crcText } from "#backends/object/bytes.ts"
import { LentBodies } from "#backends/object/lent-bodies.ts"

interface JoinedBody {
  readonly bytes: Buffer
  /** The CRC-32C of the body, big-endian, in Base64. */
  readonly crc32c: string
  /** Must be called once, when the put has ended. The bytes must not be read after that. */
  readonly release: () => void
}

interface Joined {
  readonly bytes: Buffer
  readonly crc32c: string
  /**
   * The buffer to recycle. Undefined if the body is too small to be worth recycling, or if it is a single chunk that
   * was not copied.
   */
  readonly memory: Buffer | undefined
}

/** Bodies below this size use fresh memory. */
const KEPT_BYTES_MIN = 256 * 1024

/** The buffers that are available for reuse, oldest first. */
const free: Array<Buffer> = []
let freeBytes = 0

export const joinBody = (chunks: ReadonlyArray<Uint8Array>): JoinedBody => {
  const { body, release } = lent.borrow(chunks)
  return { bytes: body.bytes, crc32c: body.crc32c, release }
}

const join = (chunks: ReadonlyArray<Uint8Array>): Joined => {
  const [only] = chunks
  if (only !== undefined && chunks.length === 1) {
    return withChecksum(Buffer.from(only.buffer, only.byteOffset, only.byteLength), undefined)
  }
  const length = bytesOf(chunks)
  const memory = length < KEPT_BYTES_MIN ? undefined : takeMemory(length)
  const bytes = memory === undefined ? Buffer.allocUnsafeSlow(length) : memory.subarray(0, length)
  let at = 0
  for (const chunk of chunks) {
    bytes.set(chunk, at)
    at += chunk.length
  }
  return withChecksum(bytes, memory)
}

const withChecksum = (bytes: Buffer, memory: Buffer | undefined): Joined => ({
  bytes,
  crc32c: crcText(crc32c(bytes)),
  memory
})

const keep = ({ memory }: Joined): void => {
  if (memory === undefined || memory.length > objectStoreLimits.joinedBytesKept) return
  free.push(memory)
  freeBytes += memory.length
  while (freeBytes > objectStoreLimits.joinedBytesKept) freeBytes -= free.shift()!.length
}

/** Returns a recycled buffer that fits without much waste, or allocates one with room for slightly longer bodies. */
const takeMemory = (length: number): Buffer => {
  const index = free.findIndex((memory) => memory.length >= length && memory.length <= 2 * length)
  if (index < 0) return Buffer.allocUnsafeSlow(length + (length >> 3))
  const [memory] = free.splice(index, 1)
  freeBytes -= memory!.length
  return memory!
}

const lent = new LentBodies(join, keep)
