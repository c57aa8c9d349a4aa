/** Collects the output of a batch's records in memory that is reused, so that a record needs no allocation [pure]. */

/** Below this size, a loop is faster than a call into Node. */
const SHORT_BYTES = 32

export class LineBuffer {
  #bytes = Buffer.alloc(0)
  #length = 0

  add(source: Buffer, start = 0, end = source.length): void {
    const target = this.#reserve(end - start)
    if (end - start >= SHORT_BYTES) this.#length += source.copy(target, this.#length, start, end)
    else for (let at = start; at < end; at++) target[this.#length++] = source[at]!
  }

  addText(text: string): void {
    this.#length += this.#reserve(Buffer.byteLength(text)).write(text, this.#length)
  }

  /** Empties the buffer. The result is valid until the next addition. */
  take(): Buffer {
    const taken = this.#bytes.subarray(0, this.#length)
    this.#length = 0
    return taken
  }

  #reserve(bytes: number): Buffer {
    const needed = this.#length + bytes
    if (needed > this.#bytes.length) this.#bytes = Buffer.concat([this.#bytes], 2 * needed)
    return this.#bytes
  }
}

/** Works like `bytes.subarray(start, end).includes(byte)`, but is faster for a short range. */
export const hasByte = (bytes: Buffer, start: number, end: number, byte: number): boolean => {
  if (end - start >= SHORT_BYTES) return bytes.subarray(start, end).includes(byte)
  for (let at = start; at < end; at++) if (bytes[at] === byte) return true
  return false
}
