/**
 * The memory into which a thread decompresses batches, one after the other [pure].
 *
 * A fresh buffer for each batch costs more than the decompression: the kernel must clear its pages, and V8 counts it as
 * heap growth and collects garbage more often.
 *
 * The buffer still contains earlier batches, which may belong to other clients. A decoder must therefore write every
 * byte of the length that it reports, and may copy only from bytes that it has written.
 */
import { copyInto } from "#core/model/memory/copy-bytes.ts"

/** The buffer is this much longer than its capacity, so that a copy in whole words may write beyond its last byte. */
export const SLACK_BYTES = 16

export class ScratchBuffer {
  bytes: Buffer = Buffer.allocUnsafeSlow(SLACK_BYTES)
  words: DataView = wordsOf(this.bytes)
  capacity = 0

  /**
   * Makes room for `bytes` in total, and preserves the first `keptBytes`. The capacity at least doubles when it grows,
   * but not beyond `bytesMax`.
   */
  reserve(bytes: number, keptBytes: number, bytesMax: number): void {
    if (bytes <= this.capacity) return
    const capacity = Math.max(bytes, Math.min(2 * this.capacity, bytesMax))
    const grown = Buffer.allocUnsafeSlow(capacity + SLACK_BYTES)
    copyInto(grown, 0, this.bytes.subarray(0, keptBytes))
    this.bytes = grown
    this.words = wordsOf(grown)
    this.capacity = capacity
  }
}

export const wordsOf = (bytes: Buffer): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
