/**
 * The memory into which a thread decompresses batches, one after the other [pure].
 *
 * A fresh buffer for each batch costs more than the decompression: the kernel must clear its pages, and V8 counts it as
 * heap growth and collects garbage more often.
 *
 * The buffer still contains earlier batches, which may belong to other clients. A decoder must therefore write every
 * byte of the length that it reports, and may copy only from bytes that it has written.
 *
 * `copyLiterals` and `copyMatch` are the two copies that LZ4 and Snappy consist of. Most of them are shorter than 50
 * bytes, so a call of memcpy would cost more than the copy.
 *
 * Both functions copy whole words, and may write up to `SLACK_BYTES` beyond the requested length. The next copy
 * overwrites those bytes. The caller must have checked the ranges. V8's optimized code copies a 64-bit word without
 * creating a BigInt.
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

/** Copies bytes of the input to the output. */
export const copyLiterals = (
  input: DataView,
  inputBytes: number,
  at: number,
  output: DataView,
  out: number,
  length: number
): void => {
  if (at + length + SLACK_BYTES <= inputBytes) copyWords(input, at, output, out, length)
  else copyBytes(input, at, output, out, length)
}

/** Repeats the output that starts `distance` bytes before `out`. If the length exceeds the distance, it repeats itself. */
export const copyMatch = (output: DataView, out: number, distance: number, length: number): void => {
  if (distance >= 8) copyWords(output, out - distance, output, out, length)
  else repeatPattern(output, out, distance, length)
}

/** A word cannot be copied onto itself. After the first word, a multiple of the distance reaches far enough back. */
const repeatPattern = (output: DataView, out: number, distance: number, length: number): void => {
  copyBytes(output, out - distance, output, out, 8)
  const period = distance * Math.ceil(8 / distance)
  if (length > 8) copyWords(output, out + 8 - period, output, out + 8, length - 8)
}

const copyWords = (source: DataView, from: number, target: DataView, to: number, length: number): void => {
  let done = 0
  do {
    target.setBigInt64(to + done, source.getBigInt64(from + done, true), true)
    target.setBigInt64(to + done + 8, source.getBigInt64(from + done + 8, true), true)
    done += 16
  } while (done < length)
}

const copyBytes = (source: DataView, from: number, target: DataView, to: number, length: number): void => {
  for (let done = 0; done < length; done++) target.setUint8(to + done, source.getUint8(from + done))
}
