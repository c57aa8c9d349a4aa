/**
 * Copies bytes that may be in shared memory (buffer-pool.ts) [pure].
 *
 * If one side is shared and the two sides are not aligned alike, `Buffer.copy`, `Buffer.concat`, `Buffer.from` and
 * `TypedArray.set` copy one byte at a time, which is six times slower. `Buffer.fill` always calls memcpy.
 */
import { assert } from "../assert.ts"
import { bufferPool } from "./buffer-pool.ts"

/** Below this size, the call of `fill` costs more than it saves. */
const FILL_BYTES_MIN = 512

/** Copies the source to `target` at `at`, and returns the index after it. The two ranges must not overlap. */
export const copyInto = (target: Buffer, at: number, source: Uint8Array): number => {
  const end = at + source.length
  assert(end <= target.length, "the target must have room for the source")
  bufferPool.checkNotReleased(source)
  bufferPool.checkNotReleased(target)
  if (source.length < FILL_BYTES_MIN) target.set(source, at)
  else target.fill(source, at, end)
  return end
}

export const bytesOf = (chunks: ReadonlyArray<Uint8Array>): number => {
  let bytes = 0
  for (const chunk of chunks) bytes += chunk.length
  return bytes
}

/** Joins the chunks in a buffer from `allocate`. By default, the result keeps no other memory alive. */
export const copyChunks = (
  chunks: ReadonlyArray<Uint8Array>,
  allocate: (bytes: number) => Buffer = (bytes) => Buffer.allocUnsafeSlow(bytes)
): Buffer => {
  const copy = allocate(bytesOf(chunks))
  let at = 0
  for (const chunk of chunks) at = copyInto(copy, at, chunk)
  return copy
}

/** Replaces views that follow each other in the same memory by one view. No bytes are copied. */
export const joinAdjacent = (views: ReadonlyArray<Buffer>): Array<Buffer> => {
  const joined: Array<Buffer> = []
  for (let next = 0; next < views.length;) {
    const { buffer, byteOffset } = views[next]!
    let end = byteOffset
    while (views[next]?.buffer === buffer && views[next]!.byteOffset === end) end += views[next++]!.length
    joined.push(Buffer.from(buffer, byteOffset, end - byteOffset))
  }
  return joined
}
