/**
 * Finds the ends of frames in a byte stream, where each frame starts with its length in four bytes [pure]. It only
 * decides when to wake the main thread, which validates the lengths (core/server/frame-reader.ts).
 */
const PREFIX_BYTES = 4

export class FrameBoundaries {
  #prefix = 0
  #prefixBytes = 0
  #missingBytes = 0

  /** The number of bytes that the current frame still needs. It is 0 until the frame's length is known. */
  get missingBytes(): number {
    return this.#missingBytes
  }

  /** Skips the next bytes of the stream, and returns whether a frame ends in them. */
  advance(bytes: Uint8Array): boolean {
    let hasEnd = false
    for (let at = 0; at < bytes.length;) {
      if (this.#missingBytes > 0) {
        const skipped = Math.min(this.#missingBytes, bytes.length - at)
        this.#missingBytes -= skipped
        at += skipped
      } else {
        this.#prefix = (this.#prefix << 8) | bytes[at++]!
        if (++this.#prefixBytes < PREFIX_BYTES) continue
        this.#missingBytes = this.#prefix >>> 0
        this.#prefixBytes = 0
      }
      hasEnd ||= this.#missingBytes === 0
    }
    return hasEnd
  }
}
