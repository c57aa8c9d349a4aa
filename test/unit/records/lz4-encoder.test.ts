/**
 * Goal: other decoders read the frames of our LZ4 encoder, and its bytes never change.
 * Method: random inputs through our decoder and the native one; a pinned digest.
 */
import { createHash } from "node:crypto"
import { decompressFrameSync } from "lz4-napi"
import { assert, describe, it } from "vitest"
import { encodeLz4Frame } from "#core/records/lz4-encoder.ts"
import { CODEC_LZ4 } from "#core/records/codec-id.ts"
import { decompress } from "#core/records/compression.ts"
import { scaled, testSeed } from "../../support/random-runs.ts"
import { type Prng, streamOf } from "../../simulation/engine/prng.ts"

/** Noise, runs of one byte and repetitions, of all lengths. */
const inputOf = (random: Prng, length: number): Buffer => {
  const bytes = Buffer.alloc(length)
  const noise = random.next()
  for (let at = 0; at < length;) {
    const end = Math.min(length, at + Math.ceil(random.magnitude(1, 2_000)))
    const distance = at === 0 || random.chance(noise) ? 0 : random.pick([1, random.whole(1, at)])
    for (; at < end; at++) bytes[at] = distance === 0 ? random.below(256) : bytes[at - distance]!
  }
  return bytes
}

describe("the LZ4 encoder", () => {
  it("writes what decoders read back, at every length around the format's bounds", () => {
    const seed = testSeed()
    const random = streamOf(seed, "lz4")
    const drawn = Array.from({ length: scaled(40) }, () => Math.ceil(random.magnitude(20, 200_000)))
    for (const length of [...Array(40).keys(), 65_535, 65_536, 65_537, 131_072, ...drawn]) {
      for (const plain of [inputOf(random, length), Buffer.alloc(length)]) {
        const frame = encodeLz4Frame(plain)
        assert.isTrue(decompress(CODEC_LZ4, frame, length).equals(plain), `${length} bytes, seed ${seed}`)
        assert.isTrue(decompressFrameSync(frame).equals(plain), `${length} bytes, seed ${seed}`)
      }
    }
  })

  it("writes the same bytes as every earlier release", () => {
    const lines = Array.from({ length: 9_000 }, (_, index) => `{"id":${(index * 7919) % 1013},"state":"s${index % 7}"}`)
    const plain = Buffer.from(lines.join("\n"))
    const frame = encodeLz4Frame(plain)
    assert.isBelow(frame.length, plain.length / 2)
    assert.strictEqual(
      createHash("sha256").update(frame).digest("hex").slice(0, 32),
      "b7d24a782580a656756ebfcb548b3c07"
    )
  })
})
