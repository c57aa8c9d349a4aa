/**
 * Goal: other decoders read the frames of our encoders, and their bytes never change.
 * Method: random inputs through our decoder and the native one; a pinned digest.
 */
import { createHash } from "node:crypto"
import { gunzipSync, zstdDecompressSync } from "node:zlib"
import { decompressFrameSync } from "lz4-napi"
import { uncompressSync } from "snappy"
import { assert, describe, it } from "vitest"
import { encodeLz4Frame } from "#core/records/lz4-encoder.ts"
import { encodeGzip } from "#core/records/gzip-encoder.ts"
import { encodeSnappy } from "#core/records/snappy-encoder.ts"
import { encodeZstd } from "#core/records/zstd-encoder.ts"
import { CODEC_BY_NAME } from "#core/records/codec-id.ts"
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

const decodeXerial = (frame: Buffer): Buffer => {
  const blocks = []
  for (let at = 16; at < frame.length; at += 4 + frame.readInt32BE(at)) {
    blocks.push(uncompressSync(frame.subarray(at + 4, at + 4 + frame.readInt32BE(at))))
  }
  return Buffer.concat(blocks)
}

describe.each([
  ["lz4", encodeLz4Frame, decompressFrameSync, "b7d24a782580a656756ebfcb548b3c07"],
  ["gzip", encodeGzip, gunzipSync, "3b86d33b27c84ee5638b4f98e0292245"],
  ["snappy", encodeSnappy, decodeXerial, "bcc4d9fa01b651923f11cadffce47cae"],
  ["zstd", encodeZstd, zstdDecompressSync, "b0ee12b716334c55493efe9198c353b8"]
] as const)("the %s encoder", (name, encode, decode, digest) => {
  it("writes what decoders read back, at every length around the format's bounds", () => {
    const seed = testSeed()
    const random = streamOf(seed, name)
    const drawn = Array.from({ length: scaled(40) }, () => Math.ceil(random.magnitude(20, 200_000)))
    for (const length of [...Array(40).keys(), 32_768, 32_769, 65_535, 65_536, 65_537, 131_072, ...drawn]) {
      for (const plain of [inputOf(random, length), Buffer.alloc(length)]) {
        const frame = encode(plain)
        assert.isTrue(decompress(CODEC_BY_NAME[name], frame, length).equals(plain), `${length} bytes, seed ${seed}`)
        assert.isTrue(decode(frame).equals(plain), `${length} bytes, seed ${seed}`)
      }
    }
  })

  it("writes the same bytes as every earlier release", () => {
    const lines = Array.from({ length: 9_000 }, (_, index) => `{"id":${(index * 7919) % 1013},"state":"s${index % 7}"}`)
    const plain = Buffer.from(lines.join("\n"))
    const frame = encode(plain)
    assert.isTrue(decode(frame).equals(plain))
    assert.isBelow(frame.length, plain.length / 2)
    assert.strictEqual(createHash("sha256").update(frame).digest("hex").slice(0, 32), digest)
  })
})
