/** Reads a list of chunks in slices of a limited size, without copying any bytes [pure]. */
import { bytesOf } from "#core/model/memory/copy-bytes.ts"

export class ChunkCursor {
  readonly #chunks: ReadonlyArray<Uint8Array>
  #bytesLeft: number
  /** The next byte is at `#offset` in the chunk at `#index`. */
  #index = 0
  #offset = 0

  constructor(chunks: ReadonlyArray<Uint8Array>) {
    this.#chunks = chunks
    this.#bytesLeft = bytesOf(chunks)
  }

  get bytesLeft(): number {
    return this.#bytesLeft
  }

  /** Appends views of the next `bytesMax` bytes to `slice`, and returns `slice`. No view is empty. */
  peek(bytesMax: number, slice: Array<Uint8Array> = []): Array<Uint8Array> {
    let room = bytesMax
    for (let index = this.#index, at = this.#offset; room > 0 && index < this.#chunks.length; index++, at = 0) {
      const chunk = this.#chunks[index]!
      const view = at === 0 && chunk.length <= room ? chunk : chunk.subarray(at, at + room)
      if (view.length > 0) slice.push(view)
      room -= view.length
    }
    return slice
  }

  /** Advances by `bytesMax` bytes or to the end, and returns the number of bytes that it has passed. */
  skip(bytesMax: number): number {
    const bytes = Math.min(bytesMax, this.#bytesLeft)
    this.#bytesLeft -= bytes
    this.#offset += bytes
    while (this.#offset >= (this.#chunks[this.#index]?.length ?? Infinity)) {
      this.#offset -= this.#chunks[this.#index++]!.length
    }
    return bytes
  }
}
