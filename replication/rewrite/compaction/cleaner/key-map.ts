/**
 * Maps each key in an offset range of one partition to its latest offset [pure]. Memory is bounded, at 16 bytes per
 * slot.
 *
 * The map identifies a key by a 96-bit digest, as Kafka does by MD5. If two keys had the same digest, compaction would
 * lose a record. The hash is therefore keyed (HalfSipHash-1-3 with one extra output word) with a seed that is chosen
 * after the records were written, so a client cannot choose keys that collide. If each pass covers a billion
 * records, a random collision is expected once in 10^13 passes.
 *
 * Invariant: lookup results, and the point at which the map becomes full, do not depend on the seed. Agents can
 * therefore use different seeds.
 */
import { assert } from "#core/model/assert.ts"

export const SEED_BYTES = 8

/** A slot holds three digest words and then `offset - fromOffset + 1`. In an empty slot, the last word is 0. */
const SLOT_WORDS = 4
const AT_OFFSET = 3
const OFFSET_SPAN_MAX = 0xffff_fffe
/** At this load factor, linear probing examines 13 slots for a missing key. At 0.9 it would examine 50. */
const LOAD_MAX = 0.8

export class KeyMap {
  readonly fromOffset: number
  readonly #keysMax: number
  readonly #slotCount: number
  readonly #slots: Int32Array
  readonly #seed: readonly [number, number]
  /** The digest of the most recently hashed key. */
  readonly #digest = new Int32Array(3)
  #keyCount = 0

  constructor(options: { readonly fromOffset: number; readonly keysMax: number; readonly seed: Buffer }) {
    assert(
      options.keysMax > 0 && options.seed.length === SEED_BYTES,
      "a key map needs a positive capacity and a full seed"
    )
    this.fromOffset = options.fromOffset
    this.#keysMax = options.keysMax
    this.#slotCount = Math.ceil(options.keysMax / LOAD_MAX) + 1
    this.#slots = new Int32Array(this.#slotCount * SLOT_WORDS)
    this.#seed = [options.seed.readInt32LE(0), options.seed.readInt32LE(4)]
  }

  get keyCount(): number {
    return this.#keyCount
  }

  /**
   * Records the offset of the key `bytes[start, end)`. Offsets must be added in ascending order. Returns false, and
   * changes nothing, if the map is full.
   */
  put(bytes: Buffer, start: number, end: number, offset: number): boolean {
    if (offset - this.fromOffset > OFFSET_SPAN_MAX) return false
    const at = this.#find(bytes, start, end)
    const slots = this.#slots
    if (slots[at + AT_OFFSET] === 0) {
      if (this.#keyCount === this.#keysMax) return false
      this.#keyCount += 1
      slots[at] = this.#digest[0]!
      slots[at + 1] = this.#digest[1]!
      slots[at + 2] = this.#digest[2]!
    }
    slots[at + AT_OFFSET] = offset - this.fromOffset + 1
    return true
  }

  /** Returns the latest offset of the key, or -1 if the key is not in the map. */
  latestOffset(bytes: Buffer, start: number, end: number): number {
    const stored = this.#slots[this.#find(bytes, start, end) + AT_OFFSET]! >>> 0
    return stored === 0 ? -1 : this.fromOffset + stored - 1
  }

  /** Returns the key's slot, or the empty slot that the key would occupy. At least one slot is always empty. */
  #find(bytes: Buffer, start: number, end: number): number {
    this.#hash(bytes, start, end)
    const slots = this.#slots
    const first = this.#digest[0]!
    const second = this.#digest[1]!
    const third = this.#digest[2]!
    for (let at = ((first >>> 1) % this.#slotCount) * SLOT_WORDS; ; at += SLOT_WORDS) {
      if (at === slots.length) at = 0
      if (slots[at + AT_OFFSET] === 0) return at
      if (slots[at] === first && slots[at + 1] === second && slots[at + 2] === third) return at
    }
  }

  /**
   * Runs one round per word of the key (the last word includes the key's length), then three rounds per digest word.
   */
  #hash(bytes: Buffer, start: number, end: number): void {
    let v0 = this.#seed[0]
    let v1 = this.#seed[1] ^ 0xee
    let v2 = this.#seed[0] ^ 0x6c796765
    let v3 = this.#seed[1] ^ 0x74656462
    const words = ((end - start) >>> 2) + 1
    for (let round = 0; round < words + 9; round++) {
      const at = start + round * 4
      let word = 0
      if (round < words - 1) {
        word = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
      } else if (round === words - 1) {
        word = (end - start) << 24
        for (let rest = at; rest < end; rest++) word |= bytes[rest]! << (8 * (rest - at))
      } else if (round === words) v2 ^= 0xee
      else if ((round - words) % 3 === 0) v1 ^= 0xdd
      v3 ^= word
      v0 = (v0 + v1) | 0
      v1 = rotate(v1, 5) ^ v0
      v0 = rotate(v0, 16)
      v2 = (v2 + v3) | 0
      v3 = rotate(v3, 8) ^ v2
      v0 = (v0 + v3) | 0
      v3 = rotate(v3, 7) ^ v0
      v2 = (v2 + v1) | 0
      v1 = rotate(v1, 13) ^ v2
      v2 = rotate(v2, 16)
      v0 ^= word
      if (round >= words && (round - words) % 3 === 2) this.#digest[(round - words - 2) / 3] = v1 ^ v3
    }
  }
}

const rotate = (value: number, bits: number): number => (value << bits) | (value >>> (32 - bits))
