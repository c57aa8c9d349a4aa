/** Writes bits to a buffer, least significant bit first, as deflate and zstd require [pure]. */
export class BitWriter {
  readonly #bytes: Buffer
  #at: number
  #pending = 0
  #pendingBits = 0

  constructor(bytes: Buffer, at: number) {
    this.#bytes = bytes
    this.#at = at
  }

  /** The value must fit in `bits`, which is at most 24. */
  write(value: number, bits: number): void {
    this.#pending |= value << this.#pendingBits
    for (this.#pendingBits += bits; this.#pendingBits >= 8; this.#pendingBits -= 8) {
      this.#bytes[this.#at++] = this.#pending & 0xff
      this.#pending >>>= 8
    }
  }

  /** Fills the last byte with zeros, and returns the end offset. */
  finish(): number {
    this.write(0, 7)
    return this.#at
  }
}
